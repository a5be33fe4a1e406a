// Decoded values: from an empty server to a webhook, their names, board, threshold and buttons.
import assert from 'node:assert/strict';
import type { Schema } from '../src/api/client.ts';
import { button, field, finish, follow, openDialog, runInstead } from './shown.ts';
import {
  assertAccessible,
  HOSTILE_NAME,
  logInByClick,
  newDevice,
  newGateway,
  test,
  until,
} from './support/index.ts';
import { scrollsSideways, settle } from './support/views.ts';
import { startWebhook } from './support/webhook.ts';

/** Cayenne LPP: 21.5 °C on channel 1. */
const WARM = '016700d7';

test.firstTier('the guide leads by click to a decoded value at a webhook', async (world) => {
  const hook = await startWebhook();
  const node = await world.spare({ region: '' });
  const page = await world.open('/', { node, user: null });
  await logInByClick(page, { email: 'admin', password: node.firstPassword });
  await field(page, 'Region').selectOption('EU868');
  await button(page, 'Save region').click();
  const [gateway, device] = [newGateway(), newDevice()];
  const radio = world.radio([[gateway, node]], [device]);
  await button(page, `Register ${gateway.gatewayId}`).click();
  await field(page, 'Text of the label').fill(`DevEUI ${device.devEui} AppKey ${device.appKey}`);
  await button(page, 'Add device').click();
  await page.getByText('Waiting for its join').waitFor();
  assert.ok(await radio.join(device));
  await radio.send(device, { hex: WARM });

  await field(page, 'Codec').selectOption({ label: 'Cayenne LPP' });
  await button(page, 'Save codec').click();
  await page.getByText('The values appear with the next uplink.').waitFor();
  await radio.send(device, { hex: WARM });
  await page.getByText('temperatureSensor_1: 21.5 °C').waitFor();
  const dialog = await openDialog(page, 'Add integration');
  await field(dialog, 'Name').fill('mine');
  await field(dialog, 'URL').fill(hook.url);
  await finish(dialog, 'Save');
  await assertAccessible(page);
  await radio.send(device, { hex: WARM });
  const { object } = await until('the webhook has it', () => hook.taken.find((one) => one.object));
  assert.deepEqual(object, { temperatureSensor: { 1: 21.5 } });
  await follow(page, 'Frames', 'banner');
  await page
    .getByText(/temperatureSensor_1.*21\.5 °C/)
    .first()
    .waitFor();
});

test('the guide offers a simulated device, and outlasts the death of its node', async (world) => {
  const node = await world.spare({ region: '' });
  const page = await world.open('/', { node });
  await field(page, 'Region').selectOption('US915');
  await node.kill();
  await page
    .getByText(/does not answer/)
    .first()
    .waitFor();
  await node.start();
  await button(page, 'Save region').click();
  await finish(await openDialog(page, 'Simulate a device'), 'Start');
  await page
    .getByText(/: 21\.\d °C/)
    .first()
    .waitFor();
  await assertAccessible(page);
  await finish(await openDialog(page, 'Remove it'), 'Remove');
  await page.getByText('You need its DevEUI').waitFor();
  const left = await node.call<Schema<'Summary'>>('GET', '/api/v1/summary');
  assert.deepEqual([left.devices.total, left.gateways.total], [0, 0]);
});

test('a value gets a name, a board, a threshold and a button', async (world) => {
  const site = await world.site();
  const tags = { latitude: '52,52', longitude: '13.405' };
  const [gateway, device] = [await site.gateway(), await site.activeDevice({ tags })];
  const path = `/api/device-profiles/${site.deviceProfileId}`;
  const { deviceProfile } = await world.node.call<Schema<'DeviceProfileDetails'>>('GET', path);
  const object = `{ t: -12.5, ${JSON.stringify(HOSTILE_NAME)}: ${JSON.stringify(HOSTILE_NAME)} }`;
  const payloadCodecScript = `function decodeUplink() { return { data: ${object} }; }`;
  await world.node.call('PUT', path, {
    deviceProfile: { ...deviceProfile, payloadCodecRuntime: 'JS', payloadCodecScript },
  });
  await world.radio([gateway], [device]).send(device, { hex: '01' });

  const page = await world.open(`/profiles/${site.deviceProfileId}`, {
    user: await site.user('admin'),
  });
  const measurement = await openDialog(page, 'Edit the measurement t');
  await field(measurement, 'Name').fill('Freezer');
  await field(measurement, 'Unit').fill('°C');
  await finish(measurement, 'Save');
  await follow(page, 'Devices', 'banner');
  await page.getByRole('columnheader', { name: 'Freezer' }).waitFor();
  await page.getByRole('cell', { name: '−12.5 °C' }).waitFor();

  await follow(page, 'Applications', 'banner');
  await follow(page, site.applicationName);
  await page.getByRole('region', { name: 'Map of the devices' }).waitFor();
  await page.getByRole('img', { name: /^Freezer by the/ }).waitFor();
  const threshold = await openDialog(page, 'Add threshold');
  await field(threshold, 'Above').fill('−15,0');
  await finish(threshold, 'Add threshold');
  await page.getByRole('cell', { name: 'above −15 °C' }).waitFor();
  await page.getByRole('img', { name: 'Out of range' }).waitFor();
  await assertAccessible(page);

  await follow(page, device.name);
  await page.getByRole('table', { name: 'Events' }).getByText('−12.5 °C').waitFor();
  await follow(page, 'Downlinks');
  await field(page, 'Payload').fill('c0 ff');
  const saving = await openDialog(page, 'Save as button');
  await field(saving, 'Label').fill('Defrost');
  await finish(saving, 'Save');
  await finish(await openDialog(page, 'Defrost'), 'Queue downlink');
  await runInstead(world.node, await openDialog(page, 'Defrost'), 'tern queue push');
  const queue = `/api/devices/${device.devEui}/queue`;
  const { result } = await world.node.call<Schema<'QueueItems'>>('GET', queue);
  assert.deepEqual(
    result.map((one) => one.data),
    ['wP8=', 'wP8='],
  );

  const user = await site.user('reader');
  const reader = await world.open(`/applications/${site.applicationId}`, { user });
  await reader.setViewportSize({ width: 360, height: 740 });
  await reader.getByText('above −15 °C').waitFor();
  await settle(reader);
  assert.equal(await reader.getByRole('button', { name: /threshold/ }).count(), 0);
  assert.equal(await scrollsSideways(reader), false);
});
