// `node test/support/run.mjs [OPTION..] [FILE..]` runs the tests in one process, so that they share
// a cluster and a browser.
//   FILE       like `login` for test/login.test.ts, or a path below test/; by default all tests
//   --sources  take the page from its sources, and not from the binary
//   --name     only the tests whose name contains TEXT
//   --tier     only the tests of the `first` or of the `second` tier
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';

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

// One module imports all files, so that no test begins before all are declared.
const urls = (chosen.length > 0 ? chosen : all).map((file) =>
  pathToFileURL(join(web, 'test', file)),
);
const imports = urls.map((url) => `import ${JSON.stringify(url)};`).join('');
await import(`data:text/javascript,${encodeURIComponent(imports)}`);
