// How the binary serves the page: addresses, headers, size, and below a path of nginx.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { logInByClick, test, until } from './support/index.ts';
import { behindNginx } from './support/nginx.ts';

const FIRST_LOAD_BYTES_MAX = 300_000;
const GZIP = { 'accept-encoding': 'gzip' };

/** Unlike `fetch`, this neither decompresses nor follows a redirect. */
async function load(url: URL | string, headers = {}) {
  const [response] = (await once(get(url, { headers }), 'response')) as [IncomingMessage];
  return { status: response.statusCode, headers: response.headers, body: await buffer(response) };
}

function links(html: Buffer, base: string): URL[] {
  const found = html.toString().matchAll(/(?:src|href)="([^"]+)"/g);
  return [...found].map(([, link]) => new URL(link ?? '', base));
}

test('each address has the page, under a strict policy and with cached assets', async ({
  node,
}) => {
  for (const path of ['', 'admin/nodes/', 'db/cluster.html']) {
    const { status, headers, body } = await load(node.url + path);
    assert.deepEqual([status, headers['cache-control']], [200, 'no-cache'], path);
    const policy = String(headers['content-security-policy']);
    assert.match(policy, /^default-src 'none'; script-src 'self'; .*frame-ancestors 'none'/);
    assert.doesNotMatch(policy, /unsafe|http|\*/);
    assert.equal(links(body, node.url + path).length, 3);
    for (const link of links(body, node.url + path)) {
      const [plain, packed] = [await load(link), await load(link, GZIP)];
      assert.equal(plain.headers['cache-control'], 'public, max-age=31536000, immutable');
      assert.equal(plain.headers['x-content-type-options'], 'nosniff');
      assert.equal(packed.headers['content-encoding'], 'gzip');
      assert.ok(gunzipSync(packed.body).equals(plain.body), link.href);
    }
  }
  const { status, headers } = await load(`${node.url}admin/nodes`);
  assert.deepEqual([status, headers.location], [308, 'nodes/']);
  const missing = await load(`${node.url}assets/tern-OLD.js`);
  assert.deepEqual([missing.status, missing.headers['cache-control']], [404, 'no-store']);
});

test.firstTier('the first load has less than 300 kB', async (world) => {
  const page = await world.open('/');
  await page.getByRole('navigation', { name: 'Main' }).waitFor();
  const asked = await page.evaluate(() =>
    performance.getEntriesByType('resource').map((one) => one.name),
  );
  const linked = links((await load(world.node.url)).body, world.node.url).map((link) => link.href);
  const assets = new Set([...linked, ...asked.filter((url) => url.includes('/assets/'))]);
  let bytes = 0;
  for (const url of [world.node.url, ...assets]) bytes += (await load(url, GZIP)).body.length;
  console.log(`first load: ${bytes} bytes`);
  assert.ok(bytes > 10_000 && bytes < FIRST_LOAD_BYTES_MAX, `${bytes} bytes`);
});

test('the policy admits images from the origin of the tiles, and nothing else', async (world) => {
  const tiles = 'https://{s}.tiles.example.org/{z}/{x}/{y}.png';
  const policyOf = async (url: string) => (await load(url)).headers['content-security-policy'];
  const usual = String(await policyOf(world.node.url));
  const withTiles = await policyOf((await world.spare({ 'web.map_tiles': tiles })).url);
  assert.equal(withTiles, usual.replace('data:', 'data: https://*.tiles.example.org'));
});

test('the page works below a path of nginx', async (world) => {
  await behindNginx(world.node, async (root) => {
    const page = await world.open('/', { root, user: null });
    const strays: string[] = [];
    page.on('request', (request) => request.url().startsWith(root) || strays.push(request.url()));
    await logInByClick(page, world.cluster.admin);
    assert.deepEqual(
      new Set((await page.context().cookies()).map(({ path }) => path)),
      new Set(['/tern/']),
    );

    const site = await world.site();
    const [gateway, device] = [await site.gateway(), await site.activeDevice()];
    await page.getByRole('link', { name: 'Frames', exact: true }).click();
    const radio = world.radio([gateway], [device]);
    await until('a frame passes the proxy', async () => {
      await radio.send(device);
      return page.getByText(device.name).first().isVisible();
    });

    await page.goto(`${root}admin/nodes`);
    await page.getByText(world.node.name).first().waitFor();
    assert.equal(page.url(), `${root}admin/nodes/`);
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
    assert.deepEqual([strays, await page.context().cookies()], [[], []]);
  });
});
