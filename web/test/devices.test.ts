// The device list with its selection, and the page of one device.
import assert from 'node:assert/strict';
import type { Page, Route } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import { hasCommand } from './shown.ts';
import { assertAccessible, HOSTILE_NAME, test } from './support/index.ts';

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const tab = (page: Page, name: string) =>
  page.getByRole('navigation', { name: 'Parts of this page' }).getByRole('link', { name });

test('devices are filtered, and more than a batch are moved and deleted', async (world) => {
  const site = await world.site();
  const { tenantId, applicationId, deviceProfileId } = site;
  const kept = await site.device({ name: HOSTILE_NAME });
  for (const first of [0, 150]) {
    const devices = Array.from({ length: 150 }, (_, at) => ({
      device: { devEui: `f1ee7000000${10_000 + first + at}`, name: `meter ${first + at}` },
    }));
    await world.node.call('POST', '/api/v1/devices/import-many', {
      devices,
      applicationId,
      deviceProfileId,
    });
  }
  await world.node.call('POST', '/api/applications', { application: { name: 'hall', tenantId } });
  const page = await world.open('/devices?state=NEVER_SEEN', {
    user: await site.user('deviceAdmin'),
  });
  await page.getByText('1 device found').waitFor();
  await page.getByRole('link', { name: kept.name }).waitFor();

  await page.getByLabel('State').selectOption('No keys');
  await page.getByText('1–50 of 300').waitFor();
  // While the next page is on its way, the rows of the first cannot be chosen in its name.
  const held = new Promise<Route>((hold) => void page.route(/offset=50/, hold, { times: 1 }));
  await button(page, 'Next page').click();
  await page.getByText('51–100 of 300').waitFor();
  assert.ok(await page.getByLabel('Select all on this page').isDisabled());
  await (await held).continue();
  assert.match(page.url(), /state=NO_KEYS&page=2/);
  const selectAll = async () => {
    await page.getByLabel('Select all on this page').check();
    await button(page, 'Select all 300').click();
  };
  await selectAll();
  await button(page, 'Move').click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Application', { exact: true }).selectOption('hall');
  await dialog.getByText('300 devices will move').waitFor();
  await assertAccessible(page);
  await button(page, 'Move 300 devices').click();
  await page.getByText('300 devices moved').waitFor();
  await page.getByRole('cell', { name: 'hall' }).first().waitFor();

  await selectAll();
  await button(page, 'Delete').click();
  await dialog.getByLabel('Type “300” to confirm').fill('300');
  // One of them goes between the preview and the deletion.
  await world.node.call('DELETE', '/api/devices/f1ee700000010299');
  await button(page, 'Delete 300 devices').click();
  await dialog.getByText('299 devices deleted').waitFor();
  await dialog.getByText('There is no device `f1ee700000010299`').waitFor();
  await button(page, 'Done').click();
  await page.getByText('No device matches').waitFor();
  await button(page, 'Clear filters').click();
  await page.getByText('1 device', { exact: true }).waitFor();

  await page.getByLabel(`Select ${kept.devEui}`).check();
  await button(page, 'Delete').click();
  await hasCommand(dialog, `tern device delete ${kept.devEui}`);
  await button(page, 'Delete 1 device').click();
  await page.getByText('No devices yet').waitFor();
});

test.firstTier('a downlink is followed from the queue to its acknowledgement', async (world) => {
  const site = await world.site();
  const [gateway, device] = [await site.gateway(), await site.activeDevice()];
  const radio = world.radio([gateway], [device]);
  const page = await world.open(`/devices/${device.devEui}?tab=downlinks`);
  await page.getByLabel('Payload').fill('0x1 ff0');
  await button(page, 'Queue downlink').click();
  await page.getByRole('alert').getByText('whole bytes').waitFor();
  await page.getByLabel('Payload').fill('01-FF');
  await page.getByLabel('Port').fill('7');
  await page.getByLabel('Confirmed').check();
  await button(page, 'Queue downlink').click();
  const list = page.getByRole('list', { name: 'Downlinks' });
  await list.getByText('Queued', { exact: true }).waitFor();

  await radio.send(device, { hex: 'c0ffee' });
  assert.deepEqual(
    radio.delivered(device).map(({ fPort, hex }) => [fPort, hex]),
    [[7, '01ff']],
  );
  await list.getByText('The device can acknowledge it').waitFor();
  await radio.send(device);
  await list.getByText('Acknowledged', { exact: true }).waitFor();
  await list.getByText('01ff').waitFor();

  await tab(page, 'Overview').click();
  await page.getByText('Active', { exact: true }).waitFor();
  await page.getByRole('table', { name: 'Events' }).getByText('c0ffee').waitFor();
  await page.getByText(/^Last uplink: RSSI .71 dBm, SNR 9.5 dB$/).waitFor();
  await page.getByRole('img', { name: 'Signal of the last 2 uplinks' }).waitFor();
  await assertAccessible(page);
  await tab(page, 'Frames').click();
  await page.getByRole('list', { name: 'Frames' }).getByText('port 2: c0ffee').waitFor();
});

test('keys are read only when asked for, and an edit overwrites nothing', async (world) => {
  const site = await world.site();
  const device = await site.device();
  const path = `/api/devices/${device.devEui}`;
  const read = async () => (await world.node.call<Schema<'DeviceDetails'>>('GET', path)).device;
  const page = await world.open(`/devices/${device.devEui}`);
  const asked: string[] = [];
  page.on('request', (request) => asked.push(request.url()));
  await tab(page, 'Keys').click();
  await button(page, 'Activate with session keys').click();
  await page.getByLabel('DevAddr').fill('01 02 03 04');
  await page.getByLabel('NwkSKey').fill('11'.repeat(16));
  await page.getByLabel('AppSKey').fill('22'.repeat(16));
  await button(page, 'Activate').click();
  await button(page, 'Show session keys').waitFor();
  assert.deepEqual(
    asked.filter((url) => /\/(keys|activation)$/.test(url)),
    [],
  );
  assert.ok(!(await page.content()).includes(device.appKey));
  await button(page, 'Show root keys').click();
  await page.getByText(device.appKey).waitFor();
  await button(page, 'Show session keys').click();
  await page.getByText('22'.repeat(16)).waitFor();

  await button(page, 'Edit').click();
  await page.getByRole('dialog').getByLabel('Name', { exact: true }).fill(HOSTILE_NAME);
  await world.node.call('PUT', path, { device: { ...(await read()), description: 'theirs' } });
  await button(page, 'Save').click();
  await page.getByText('Somebody else has changed this meanwhile').waitFor();
  await button(page, 'Save').click();
  await page.getByRole('heading', { name: HOSTILE_NAME }).waitFor();
  assert.equal((await read()).description, 'theirs');

  await button(page, 'Delete').click();
  await button(page, 'Delete device').click();
  await page.getByRole('heading', { name: 'Devices', exact: true }).waitFor();
  await assert.rejects(read, /there is no device/);
});

test('a reader sees the MAC state, no button that changes, and no other tenant', async (world) => {
  const [site, other] = [await world.site(), await world.site()];
  const [device, foreign] = [await site.activeDevice(), await other.device()];
  const page = await world.open('/devices', { user: await site.user('reader'), isNarrow: true });
  await page.getByRole('link', { name: device.name }).waitFor();
  assert.equal(await page.getByRole('checkbox').count(), 0);
  await page.getByRole('link', { name: device.name }).click();
  await tab(page, 'MAC state').click();
  await page.getByText('DR0 on 869.525 MHz').waitFor();
  await tab(page, 'Downlinks').click();
  await page.getByText('No downlinks').waitFor();
  assert.equal(await page.getByRole('main').getByRole('button').count(), 0);
  assert.equal(await tab(page, 'Keys').count(), 0);

  await page.goto(`${world.node.url}#/devices/${foreign.devEui}`);
  await page.getByText('There is no device').waitFor();
});
