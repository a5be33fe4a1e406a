// `node test/support/run.mjs [OPTION..] [FILE..]` runs the tests in one process, so that they share
// a cluster and a browser. Node.js 18 cannot run TypeScript, so they are bundled.
//   FILE       like `login` for test/login.test.ts, or a path below test/; by default all tests
//   --sources  take the page from its sources, and not from the binary
//   --name     only the tests whose name contains TEXT
//   --tier     only the tests of the `first` or of the `second` tier
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';

const web = fileURLToPath(new URL('../..', import.meta.url));
const options = {
  sources: { type: 'boolean' },
  name: { type: 'string' },
  tier: { type: 'string' },
};
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const files = (await readdir(join(web, 'test'))).filter((file) => file.endsWith('.test.ts'));
// views.test.ts has the longest test, which must not be left to run last and alone.
const all = files.sort().reverse();
const chosen = positionals.map((file) => (file.endsWith('.ts') ? file : `${file}.test.ts`));

process.env.WEB_TEST_FOLDER = web;
process.env.WEB_TEST_BINARY ??= join(web, '../target/debug/tern');
process.env.WEB_TEST_NAME = values.name ?? '';
process.env.WEB_TEST_TIER = values.tier ?? '';
if (!['', 'first', 'second'].includes(process.env.WEB_TEST_TIER)) {
  throw new Error(`--tier is first or second, not ${values.tier}`);
}
if (values.sources) {
  const { bundle } = await import('../../bundle.mjs');
  globalThis.pageSources = await bundle({ minify: true });
}

// Packages are found from there.
const outfile = join(web, `node_modules/.cache/tests-${process.pid}.mjs`);
const imports = (chosen.length > 0 ? chosen : all).map((file) => `import './test/${file}';`);
await build({
  stdin: { contents: imports.join('\n'), resolveDir: web },
  outfile,
  bundle: true,
  packages: 'external',
  platform: 'node',
  format: 'esm',
  target: 'node18',
  sourcemap: 'inline',
});
process.setSourceMapsEnabled(true);
await import(pathToFileURL(outfile).href).finally(() => rm(outfile));
