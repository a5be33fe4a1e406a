// Actions that are repeated after a double click or a lost answer.
import assert from 'node:assert/strict';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import { newDevice, type Site, test, testAlone, type World } from './support/index.ts';

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const field = (page: Page, name: string) => page.getByLabel(name, { exact: true });

/** Clicks a button, and breaks the connection of its change. The node makes it if `arrives`. */
async function clickAndLose(page: Page, name: string, path: RegExp, arrives = true) {
  await page.route(path, async (route) => {
    const request = route.request();
    if (request.method() === 'GET' || request.postDataJSON()?.dryRun) return route.fallback();
    if (arrives) assert.ok((await route.fetch()).ok());
    await route.abort('connectionreset');
  });
  await button(page, name).click();
  await page.getByRole('alert').getByText('may or may not have been made').waitFor();
  await page.unroute(path);
}

function read(world: World, devEui: string) {
  return world.node.call<Schema<'DeviceDetails'>>('GET', `/api/devices/${devEui}`);
}

async function moveToHall(world: World, { tenantId }: Site, devEui: string) {
  const application = { name: 'hall', tenantId };
  const made = await world.node.call<{ id: string }>('POST', '/api/applications', { application });
  await world.node.run('device', 'move', devEui, '--application', made.id);
  return made.id;
}

test('a repeated click queues a downlink once, even if it has been sent', async (world) => {
  const site = await world.site();
  const [gateway, device] = [await site.gateway(), await site.activeDevice()];
  const path = `/api/devices/${device.devEui}/queue`;
  const queued = async () => (await world.node.call<Schema<'QueueItems'>>('GET', path)).totalCount;
  const page = await world.open(`/devices/${device.devEui}?tab=downlinks`);
  await field(page, 'Payload').fill('01');
  await clickAndLose(page, 'Queue downlink', /\/queue$/);
  await world.radio([gateway], [device]).send(device);
  await page.getByText('A gateway has sent it').waitFor();
  await button(page, 'Queue downlink').click();
  await button(page, 'Queue it once more').waitFor();
  await button(page, 'Queue downlink').click();
  await page.getByText('has been queued already').waitFor();
  assert.equal(await queued(), 0);
  await button(page, 'Queue it once more').dblclick({ delay: 150 });
  await page.getByText('It waits for an uplink').first().waitFor();
  assert.equal(await queued(), 1);
});

test('a repeated activation leaves the uplink counter', async (world) => {
  const site = await world.site();
  const session = { devAddr: '01fedcba', nwkSKey: '34'.repeat(16), appSKey: 'ef'.repeat(16) };
  const device = { ...newDevice(), session };
  const radio = world.radio([await site.gateway()], [device]);
  const path = `/api/devices/${device.devEui}/activation`;
  const page = await world.open(`/devices/new?devEui=${device.devEui}`, {
    user: await site.user('deviceAdmin'),
  });
  const { devAddr, nwkSKey, appSKey } = session;
  const label = `DevAddr ${devAddr}\nNwkSKey ${nwkSKey}\nAppSKey ${appSKey}`;
  await field(page, 'Text of the label').fill(label);
  await field(page, 'Device profile').getByText('abp').waitFor({ state: 'attached' });
  await clickAndLose(page, 'Add device', /\/activate$/);
  assert.ok((await radio.send(device, { confirmed: true })).acked);
  const counter = async () =>
    (await world.node.call<Schema<'ActivationDetails'>>('GET', path)).deviceActivation?.fCntUp;
  const before = await counter();
  await button(page, 'Add device').click();
  await page.getByRole('link', { name: 'Add another' }).waitFor();
  assert.ok(before);
  assert.equal(await counter(), before);
});

test('a repeated registration leaves the device of somebody else', async (world) => {
  const site = await world.site();
  const { devEui, appKey } = newDevice();
  const page = await world.open(`/devices/new?devEui=${devEui}`, {
    user: await site.user('deviceAdmin'),
  });
  await field(page, 'Name').fill('mine');
  await field(page, 'AppKey').fill(appKey);
  // The command has ids, because every tenant of the tests uses the same names.
  const place = `--application ${site.applicationId} --profile ${site.deviceProfileId}`;
  await page.getByText(place).waitFor({ state: 'attached' });
  await clickAndLose(page, 'Add device', /import-many$/, false);
  await site.device({ devEui, name: 'theirs' });
  await button(page, 'Add device').click();
  await page.getByRole('alert').getByText('is registered already. Your earlier').waitFor();
  assert.equal((await read(world, devEui)).device.name, 'theirs');
});

test('a repeated deletion tells what is gone, and leaves a moved device', async (world) => {
  const site = await world.site();
  const { applicationId, deviceProfileId } = site;
  const devices = Array.from({ length: 60 }, () => ({ device: { devEui: newDevice().devEui } }));
  const body = { devices, applicationId, deviceProfileId };
  await world.node.call('POST', '/api/v1/devices/import-many', body);
  const moved = await site.device();
  const page = await world.open(`/devices?applicationId=${applicationId}`);
  await page.getByText('1–50 of 61').waitFor();
  await page.getByLabel('Select all on this page').check();
  await button(page, 'Select all 61').click();
  await button(page, 'Delete').click();
  await page.getByLabel('Type “61” to confirm').fill('61');
  const hall = await moveToHall(world, site, moved.devEui);
  await clickAndLose(page, 'Delete 61 devices', /delete-many$/);
  await button(page, 'Delete 61 devices').click();
  await page.getByText('60 gone already').waitFor();
  await page.getByText('It is in another application by now').waitFor();
  assert.equal((await read(world, moved.devEui)).device.applicationId, hall);
});

test('a repeated edit knows its own change', async (world) => {
  const site = await world.site();
  const { devEui } = await site.device();
  const page = await world.open(`/devices/${devEui}`);
  await button(page, 'Edit').click();
  await field(page, 'Name').fill('mine');
  await clickAndLose(page, 'Save', /ifUpdatedAt/);
  const hall = await moveToHall(world, site, devEui);
  await button(page, 'Save').click();
  await page.getByText('The device is saved').waitFor();
  const { device } = await read(world, devEui);
  assert.deepEqual([device.name, device.applicationId], ['mine', hall]);
});

test('an import of new devices leaves one that was added after its preview', async (world) => {
  const site = await world.site();
  const { devEui, appKey } = newDevice();
  const page = await world.open('/devices/import', { user: await site.user('deviceAdmin') });
  const buffer = Buffer.from(`dev_eui,app_key,name\n${devEui},${appKey},mine\n`);
  const file = { name: 'keys.csv', mimeType: 'text/csv', buffer };
  await page.locator('input[type=file]').setInputFiles(file);
  await button(page, 'Import 1 device').waitFor();
  await site.device({ devEui, name: 'theirs' });
  await button(page, 'Import 1 device').click();
  await page.getByText('0 devices imported').waitFor();
  assert.equal((await read(world, devEui)).device.name, 'theirs');
});

testAlone('one file is imported on two nodes at once', async (world) => {
  const { applicationId, deviceProfileId } = await world.site();
  const rows = Array.from({ length: 1_000 }, (_, at) => `f11e0000000${10_000 + at},meter`);
  const params = {
    defaultApplicationId: applicationId,
    defaultDeviceProfileId: deviceProfileId,
    allowKeyless: true,
  };
  const data = ['dev_eui,name', ...rows].join('\n');
  const { request } = await world.open('/account');
  const send = async ({ url }: { url: string }) => {
    const options = { params, data, headers: { 'X-Requested-With': 'tern' } };
    const lines = await (await request.post(`${url}api/v1/devices/import-file`, options)).text();
    return JSON.parse(lines.trim().split('\n').at(-1) ?? '').report as Schema<'FileImportReport'>;
  };
  const [one, other] = await Promise.all(world.cluster.nodes.slice(1).map(send));
  assert.deepEqual([one?.error, other?.error], ['', '']);
  assert.equal((one?.written ?? 0) + (other?.written ?? 0), rows.length);
});

testAlone('a logout on a node without a majority clears the page, and says so', async (world) => {
  const site = await world.site();
  const page = await world.open('/devices', { user: await site.user('reader') });
  await page.getByText('No devices yet').waitFor();
  await world.cluster.isolate(world.node);
  await page.getByText('majority').first().waitFor();
  await button(page, 'Log out').click();
  await page.getByText('logged out in this browser only').waitFor();
  assert.equal(await page.getByText('No devices yet').count(), 0);
});
