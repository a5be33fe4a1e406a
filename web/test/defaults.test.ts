// What the page chooses for its user: a graph's range, a gateway's protocol, keys and EUIs.
import assert from 'node:assert/strict';
import type { Schema } from '../src/api/client.ts';
import { button, field, follow } from './shown.ts';
import { pushFrame, test, until } from './support/index.ts';
import { uplink } from './support/uplink.ts';

test('a gateway opens on its protocol, and its graphs on a range with data', async (world) => {
  const site = await world.site();
  const [gateway, { session }] = [await site.gateway(), await site.activeDevice()];
  assert.ok(session);
  await pushFrame(world.node, gateway, uplink(session, 0, false).toString('hex'));
  const path = `/api/v1/history/gateways/${gateway.gatewayId}`;
  await until('the history has the frame', async () => {
    const { series } = await world.node.call<Schema<'Graph'>>('GET', `${path}?last=1h`);
    return series.some((one) => one.values.some(Boolean));
  });
  const page = await world.open(`/gateways/${gateway.gatewayId}?tab=connect`);
  const isChosen = (name: string) => page.getByRole('radio', { name, checked: true }).waitFor();
  await isChosen('Packet forwarder');
  await follow(page, 'Graphs');
  await isChosen('Hour');

  // Makes the frame 12 days old.
  await page.route(`**${path}?*`, async (route) => {
    const { search } = new URL(route.request().url());
    const json = await world.node.call<Schema<'Graph'>>('GET', path + search);
    for (const one of json.series) {
      one.values = one.values.map((_, at, all) => (json.resolution === 'day' && all[at + 12]) || 0);
    }
    await route.fulfill({ json });
  });
  await page.reload();
  await isChosen('Month');
  await page.getByRole('img', { name: 'Signal strength by the day' }).waitFor();
});

test('a device is added with a generated EUI and key', async (world) => {
  const site = await world.site();
  const page = await world.open('/devices/new', { user: await site.user('deviceAdmin') });
  await page.getByRole('option', { name: site.profileName }).waitFor({ state: 'attached' });
  await button(page, 'Generate DevEUI').click();
  await button(page, 'Generate AppKey').click();
  const devEui = await field(page, 'DevEUI').inputValue();
  const appKey = await field(page, 'AppKey').inputValue();
  assert.match(`${devEui} ${appKey}`, /^.2.{14} .{32}$/);
  await button(page, 'Add device').click();
  const keys = await until('it has keys', () =>
    world.node.call('GET', `/api/devices/${devEui}/keys`),
  );
  assert.ok(JSON.stringify(keys).includes(appKey));
});
