// `node dev.mjs [NODE_URL] [PORT]` serves the page from its sources, bundled anew at each load, and
// passes all other requests to a running node.
import { createServer, request } from 'node:http';
import { extname } from 'node:path';
import { bundle } from './bundle.mjs';

const node = new URL(process.argv[2] ?? 'http://127.0.0.1:8080');
const port = Number(process.argv[3] ?? 5173);
const TYPES = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript',
  '.txt': 'text/plain; charset=utf-8',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
};
let files = await bundle({ minify: false });

function forward(from, to) {
  const { method, headers, url: path } = from;
  const upstream = request(node, { method, headers, path }, (response) => {
    to.writeHead(response.statusCode, response.headers).flushHeaders();
    response.on('error', () => to.destroy()).pipe(to);
  });
  upstream.on('error', () => to.destroy());
  to.on('close', () => upstream.destroy());
  from.pipe(upstream);
}

const server = createServer(async (from, to) => {
  const path = from.url.split('?')[0].replace(/\/$/, '/index.html').slice(1);
  if (!files.has(path)) return forward(from, to);
  try {
    if (path.endsWith('.html')) files = await bundle({ minify: false });
    to.writeHead(200, { 'content-type': TYPES[extname(path)] }).end(files.get(path));
  } catch (error) {
    to.writeHead(500, { 'content-type': 'text/plain' }).end(error.message);
  }
});
server.listen(port, '127.0.0.1', () => {
  console.log(`http://127.0.0.1:${server.address().port}/ shows ${node.origin}`);
});
