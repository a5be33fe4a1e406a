// Watching frames: live, filtered and paused, the story of one, unknown senders, and the event log.
import assert from 'node:assert/strict';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import {
  assertAccessible,
  HOSTILE_NAME,
  newDevice,
  newGateway,
  pushFrame,
  test,
  testAlone,
} from './support/index.ts';

const reversed = (hex: string) => Buffer.from(hex, 'hex').reverse().toString('hex');
const lines = (page: Page) => page.getByRole('list', { name: 'Frames' }).getByRole('listitem');
/** An uplink from an address of another network. */
const foreign = (fCnt: number) =>
  `40fecaadde00${reversed(fCnt.toString(16).padStart(4, '0'))}00000000`;

test.firstTier(
  'a frame appears live on another node, and tells its story field by field',
  async (world) => {
    const [n1, n2, n3] = world.cluster.nodes;
    const site = await world.site();
    const [near, far] = [await site.gateway(), await site.gateway()];
    const device = await site.activeDevice({ name: HOSTILE_NAME });
    const page = await world.open('/frames', { node: n3, user: await site.user('reader') });
    await page.getByText('Waiting for the first frame').waitFor();
    const radio = world.radio(
      [
        [near, n1],
        [far, n2],
      ],
      [device],
    );
    await radio.send(device, { confirmed: true, fPort: 7, hex: 'c0ffee' });
    const line = lines(page).filter({ hasText: 'port 7: c0ffee' });
    assert.ok((await line.innerText()).includes(HOSTILE_NAME));
    await assertAccessible(page);

    await line.getByRole('button').click();
    const story = page.getByRole('dialog');
    const sent = radio.events.find((one) => one.event === 'transmitted')?.hex ?? 'no frame';
    for (const text of [sent, 'ConfirmedDataUp', device.session?.devAddr ?? 'no session']) {
      await story.getByText(text, { exact: true }).first().waitFor();
    }
    await story.getByText('The application gets c0ffee').waitFor();
    const receptions = await story.getByRole('table', { name: 'Receptions' }).innerText();
    assert.ok(receptions.includes(near.name) && receptions.includes(far.name), receptions);
    const requests = await story.getByRole('table', { name: 'Requests to gateways' }).innerText();
    assert.match(requests, /RX[12][\s\S]*\d ms[\s\S]*OK/);
    await assertAccessible(page);
    await story.getByRole('link', { name: 'Open as a page' }).click();
    await page.getByRole('heading', { name: /^Frame \d/ }).waitFor();
    await page.getByText('The application gets c0ffee').waitFor();
    const outsider = await (await world.site()).user('admin');
    const refused = await world.open(new URL(page.url()).hash.slice(1), { user: outsider });
    await refused
      .getByText(/^(Not found|There is no|No node)/)
      .first()
      .waitFor();
    assert.ok(!(await refused.content()).includes('c0ffee'));

    await page
      .getByRole('navigation', { name: 'Main' })
      .getByRole('link', { name: 'Events' })
      .click();
    await page.getByLabel('Kind').selectOption('up');
    const row = page.getByRole('row').filter({ hasText: 'c0ffee' });
    await row.getByRole('button', { name: /^JSON of event/ }).click();
    await page.getByRole('dialog').getByText('"data": "wP/u"').waitFor();
    await assertAccessible(page);
  },
);

test('on a phone the list is filtered and paused, and keeps the newest frames', async (world) => {
  const site = await world.site();
  const gateway = await site.gateway();
  const page = await world.open('/frames', { user: await site.user('reader'), isNarrow: true });
  await pushFrame(world.node, gateway, foreign(0));
  await lines(page).first().waitFor();
  await page.getByRole('button', { name: 'Pause' }).click();
  for (let fCnt = 1; fCnt <= 150; fCnt += 1) await pushFrame(world.node, gateway, foreign(fCnt));
  const { devEui, joinEui } = newDevice();
  await pushFrame(world.node, gateway, `00${reversed(joinEui)}${reversed(devEui)}010000000000`);
  await page.getByText('Paused, 151 new').waitFor();
  assert.equal(await lines(page).count(), 1);
  await page.getByRole('button', { name: 'Resume' }).click();
  await lines(page).filter({ hasText: devEui }).waitFor();
  assert.equal(await lines(page).count(), 100);
  assert.equal(await page.getByText(/^Register$/).count(), 0, 'a reader may not');

  await page.getByLabel('Kind').selectOption('join');
  await lines(page).nth(1).waitFor({ state: 'detached' });
  await lines(page).filter({ hasText: devEui }).waitFor();
  await page.getByLabel('Device or DevAddr').fill('DE AD CA FE');
  await page.getByText('No recent frame fits these filters').waitFor();
  await page.getByLabel('Kind').selectOption('uplink');
  await lines(page).nth(99).waitFor();
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
});

test('with one tenant, one click on a frame registers its gateway', async (world) => {
  const [node, stranger] = [await world.spare(), newGateway()];
  const page = await world.open('/frames', { node });
  await pushFrame(node, stranger, `00${'11'.repeat(16)}010000000000`);
  await lines(page)
    .getByRole('button', { name: `Register ${stranger.gatewayId}` })
    .click();
  await page.getByText(`Gateway ${stranger.gatewayId} is registered.`).waitFor();
  await node.call('GET', `/api/gateways/${stranger.gatewayId}`);
});

testAlone('an unknown gateway and device are registered from their frames', async (world) => {
  const site = await world.site();
  const gateway = await site.gateway();
  const [stranger, { devEui, joinEui, appKey }] = [newGateway(), newDevice()];
  const request = `00${reversed(joinEui)}${reversed(devEui)}010000000000`;
  const page = await world.open('/frames');
  await pushFrame(world.cluster.nodes[1], stranger, request);
  await pushFrame(world.cluster.nodes[2], gateway, request);
  const hasField = (value: string) =>
    page.waitForFunction(
      (value) => [...document.querySelectorAll('input')].some((input) => input.value === value),
      value,
    );
  await lines(page)
    .getByRole('link', { name: `Register ${stranger.gatewayId}` })
    .click();
  await hasField(stranger.gatewayId);
  await page.getByLabel('Show tenant').selectOption(site.tenantId);
  await page.getByRole('button', { name: 'Register gateway' }).click();
  await page.getByRole('heading', { name: stranger.gatewayId }).waitFor();
  await page.getByRole('banner').getByRole('link', { name: 'Frames' }).click();
  await lines(page)
    .getByRole('link', { name: `Register device ${devEui}` })
    .click();
  await hasField(devEui);
  await hasField(joinEui);
  await page.getByLabel('AppKey', { exact: true }).fill(appKey);
  await page.getByRole('button', { name: 'Add device' }).click();
  await page.getByRole('link', { name: 'Add another' }).waitFor();
  const { device } = await world.node.call<Schema<'DeviceDetails'>>(
    'GET',
    `/api/devices/${devEui}`,
  );
  assert.deepEqual([device.applicationId, device.joinEui], [site.applicationId, joinEui]);
});

testAlone('the list names a node that does not answer, until it answers again', async (world) => {
  const node = world.cluster.nodes[2];
  const page = await world.open('/frames');
  await page.getByText('Live', { exact: true }).waitFor();
  node.pause();
  const notice = page.getByText(/^No answer from n3@/);
  await notice.waitFor().finally(() => node.resume());
  await notice.waitFor({ state: 'detached' });
});
