// The first page: from an empty server to a reading, and each problem with its remedy.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import {
  assertAccessible,
  type Device,
  HOSTILE_NAME,
  logInByClick,
  newDevice,
  newGateway,
  test,
  testAlone,
  until,
} from './support/index.ts';

function problem(page: Page, title: string | RegExp) {
  const heading = page.getByRole('heading', { name: title });
  return page
    .getByRole('list', { name: 'Problems' })
    .getByRole('listitem')
    .filter({ has: heading });
}

test.firstTier('an empty server leads from the first login to a reading by MQTT', async (world) => {
  const node = await world.spare();
  const page = await world.open('/', { node, user: null });
  await logInByClick(page, { email: 'admin', password: node.firstPassword });
  await page.getByRole('heading', { name: 'Welcome to Tern' }).waitFor();
  await page.getByRole('button', { name: 'Copy the forwarder’s settings' }).click();
  const copied = JSON.parse(await page.evaluate(() => navigator.clipboard.readText()));
  const [server_address, port] = ['127.0.0.1', node.ports.udp];
  assert.deepEqual(copied.gateway_conf, {
    server_address,
    serv_port_up: port,
    serv_port_down: port,
  });
  await assertAccessible(page);

  const [gateway, device] = [newGateway(), newDevice()];
  const radio = world.radio([[gateway, node]], [device]);
  await page.getByRole('button', { name: `Register ${gateway.gatewayId}` }).click();
  await page.getByText(`${gateway.gatewayId} is connected.`).waitFor();

  await page
    .getByLabel('Text of the label')
    .fill(`DevEUI ${device.devEui} AppKey ${device.appKey}`);
  await page.getByRole('button', { name: 'Add device' }).click();
  await page.getByText('Waiting for its join').waitFor();
  assert.ok(await radio.join(device));
  const sent = radio.send(device, { hex: 'c0ffee' });
  await page.getByText('c0ffee').waitFor();

  await page.getByRole('button', { name: 'Go on without values' }).click();
  await page.getByRole('button', { name: 'Create account' }).click();
  const command = await page.getByText(/^mosquitto_sub /).innerText();
  const subscriber = promisify(execFile)('sh', ['-c', `exec ${command} -C 1 -W 60`]);
  await until('the subscriber is connected', async () => {
    const routes = await node.call<Schema<'MqttRoutes'>>('GET', '/api/v1/mqtt/routes');
    return JSON.stringify(routes).includes('/device/+/event/+');
  });
  await sent;
  const again = radio.send(device, { hex: '010203' });
  assert.match((await subscriber).stdout, new RegExp(`/device/${device.devEui}/event/`));

  await page.getByRole('button', { name: 'Go to the overview' }).click();
  await page.getByText('All is well').waitFor();
  await page.getByText('This node runs alone, so nothing takes over if it fails').waitFor();
  await assertAccessible(page);
  await again;
});

test('the overview names each problem, and its button leads to the remedy', async (world) => {
  const site = await world.site();
  const deviceProfile = { name: 'hasty', tenantId: site.tenantId, uplinkInterval: 1 };
  const hasty = await world.node.call<Schema<'Created'>>('POST', '/api/device-profiles', {
    deviceProfile,
  });
  const location = { latitude: 52.52, longitude: 13.405 };
  const [gateway, absent] = [
    await site.gateway({ location }),
    await site.gateway({ name: HOSTILE_NAME }),
  ];
  const silent = await site.activeDevice({ deviceProfileId: hasty.id });
  const wrongKey: Device = { ...(await site.device()), appKey: '00'.repeat(16) };
  const stranger = newDevice();
  const [admin, reader] = [await site.user('admin'), await site.user('reader')];
  const radio = world.radio([gateway], [silent, wrongKey, stranger]);
  await Promise.all([radio.send(silent), radio.join(wrongKey), radio.join(stranger)]);

  const page = await world.open('/', { user: admin });
  await problem(page, /1 gateway of .* has not connected/)
    .getByText(absent.name)
    .waitFor();
  await problem(page, `Device ${silent.name} is silent`).waitFor();
  await page.getByRole('list', { name: 'Silent devices' }).getByText(silent.name).waitFor();
  await page.getByRole('link', { name: /^Gateways online 1 of 2/ }).waitFor();
  await page.getByRole('link', { name: /^Frames per minute \d+ 3 in the last hour/ }).waitFor();
  await page.getByRole('img', { name: 'Frames per minute in the last hour' }).waitFor();
  await page.getByRole('region', { name: 'Map of the gateways' }).waitFor();
  await page.getByText('1 online', { exact: true }).waitFor();
  const listed = page.getByRole('list', { name: 'Gateways' }).getByRole('link');
  assert.deepEqual(await listed.allInnerTexts(), [absent.name, gateway.name]);
  assert.equal(await page.getByRole('heading', { name: 'Cluster' }).count(), 0);
  await assertAccessible(page);

  await page.getByRole('link', { name: `Register ${stranger.devEui}` }).click();
  assert.equal(await page.getByLabel('DevEUI', { exact: true }).inputValue(), stranger.devEui);
  await page.goBack();
  await problem(page, '1 device could not join').getByText('Its AppKey is not').waitFor();
  await page.getByRole('link', { name: `Correct the key: ${wrongKey.name}` }).click();
  await page.getByRole('heading', { name: wrongKey.name }).waitFor();
  await page
    .getByRole('link', { name: 'Keys', exact: true })
    .and(page.locator('[aria-current]'))
    .waitFor();
  await page.goBack();
  await page.getByRole('link', { name: 'Open the device' }).click();
  await page.getByRole('heading', { name: silent.name }).waitFor();

  const read = await world.open('/', { user: reader, isNarrow: true, isDark: true });
  await read.getByRole('link', { name: `See its frames: ${wrongKey.name}` }).waitFor();
  await problem(read, '1 unknown device tries to join').getByText(stranger.devEui).waitFor();
  assert.equal(await read.getByText(/^(Add |Register$|Correct |Get started)/).count(), 0);
  await assertAccessible(read);
});

testAlone('the overview tells an administrator of a lost node first', async (world) => {
  const site = await world.site();
  const [gateway, device] = [await site.gateway(), await site.activeDevice()];
  const lost = world.cluster.nodes[2];
  await world.radio([gateway], [device]).send(device);
  await site.gateway();
  await lost.kill();
  const page = await world.open('/');
  await problem(page, /gateways? of .* ha(s|ve) not connected/).waitFor();
  const first = page.getByRole('list', { name: 'Problems' }).getByRole('listitem').first();
  await first.getByRole('heading', { name: `${lost.name} is unreachable` }).waitFor();
  await page.getByText('Survives no further failure').waitFor();
  await first.getByRole('link', { name: 'See the node' }).click();
  await page.getByRole('heading', { name: lost.name, level: 1 }).waitFor();
});
