// Puts nginx before a node, with the configuration that operators get: deploy/nginx-web.conf.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { until, WEB } from './env.ts';
import { reservePorts, type TernNode } from './node.ts';

/** Calls `use` with the address under which nginx has the node, like `http://127.0.0.1:9/tern/`. */
export async function behindNginx(node: TernNode, use: (root: string) => Promise<void>) {
  const { first, lock } = await reservePorts();
  const location = await readFile(join(WEB, '../deploy/nginx-web.conf'), 'utf8');
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'];
  const file = join(node.folder, 'nginx.conf');
  await writeFile(
    file,
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off;
      ${folders.map((name) => `${name}_temp_path ${name};`).join(' ')}
      server {
        listen 127.0.0.1:${first + 1};
        ${location.replace('http://127.0.0.1:8080/', node.url)}
      }
    }`,
  );
  const words = ['-p', node.folder, '-c', file, '-e', 'stderr'];
  const nginx = spawn('/usr/sbin/nginx', words, { stdio: 'inherit' });
  const ended = once(nginx, 'exit');
  try {
    const root = `http://127.0.0.1:${first + 1}/tern/`;
    await until('nginx answers', async () => (await fetch(`${root}health`)).ok);
    await use(root);
  } finally {
    nginx.kill();
    lock.close();
    await ended;
  }
}
