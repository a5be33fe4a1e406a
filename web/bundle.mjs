// Bundles the page into a map from path to content. All links are relative, so that the page also
// works below a proxy's sub-path.
import { readFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const here = fileURLToPath(new URL('.', import.meta.url));

/** The addresses that serve the page, with the way back to the root and the first view. */
const DOCUMENTS = [
  { path: 'index.html', root: './', start: '/' },
  { path: 'admin/nodes/index.html', root: '../../', start: '/admin/nodes' },
  { path: 'db/cluster.html', root: '../', start: '/db/cluster' },
];

/** The licences of the bundled packages ask that their notices go with every copy. */
async function licenses(inputs) {
  const folders = inputs.map((path) => path.match(/^.*node_modules\/(@[^/]+\/)?[^/]+/)?.[0]);
  const notices = [...new Set(folders.filter(Boolean))].sort().map(async (folder) => {
    const text = await readFile(join(here, folder, 'LICENSE'), 'utf8');
    return `== ${folder.split('node_modules/').at(-1)} ==\n\n${text.trim()}\n`;
  });
  return Buffer.from((await Promise.all(notices)).join('\n'));
}

export async function bundle({ minify }) {
  const { outputFiles, metafile } = await build({
    absWorkingDir: here,
    entryPoints: { tern: 'src/main.tsx', icon: 'src/icon.svg' },
    outdir: 'assets',
    entryNames: '[name]-[hash]',
    assetNames: '[name]-[hash]',
    loader: { '.svg': 'copy', '.png': 'dataurl' },
    bundle: true,
    splitting: true,
    format: 'esm',
    target: ['chrome111', 'firefox115', 'safari16.4'],
    sourcemap: minify ? false : 'inline',
    minify,
    write: false,
    metafile: true,
    logLevel: 'warning',
  });
  const files = new Map(outputFiles.map((file) => [relative(here, file.path), file.contents]));
  const asset = (name, ending) =>
    [...files.keys()].find((path) => path.startsWith(`assets/${name}-`) && path.endsWith(ending));
  const assets = {
    script: asset('tern', '.js'),
    style: asset('tern', '.css'),
    icon: asset('icon', '.svg'),
  };
  const template = await readFile(new URL('src/index.html', import.meta.url), 'utf8');
  for (const { path, ...place } of DOCUMENTS) {
    const values = { ...assets, ...place };
    files.set(path, Buffer.from(template.replace(/%(\w+)%/g, (_, name) => values[name])));
  }
  files.set('licenses.txt', await licenses(Object.keys(metafile.inputs)));
  return files;
}
