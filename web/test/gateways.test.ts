// Gateways by click: register, place, find, look into, edit beside another person, delete.
import assert from 'node:assert/strict';
import { test as unitTest } from 'node:test';
import type { Schema } from '../src/api/client.ts';
import { parsePosition, positionText } from '../src/gateways/location.ts';
import { hasCommand } from './shown.ts';
import {
  assertAccessible,
  HOSTILE_NAME,
  newGateway,
  pushFrame,
  test,
  until,
  type World,
} from './support/index.ts';

const BERLIN = { latitude: 52.52, longitude: 13.405, altitude: 0 };

async function stored(world: World, gatewayId: string): Promise<Schema<'Gateway'>> {
  const path = `/api/gateways/${gatewayId}`;
  return (await world.node.call<Schema<'GatewayDetails'>>('GET', path)).gateway;
}

unitTest('a position is read in the usual spellings, and never guessed', () => {
  const read = (text: string) => {
    const position = parsePosition(text);
    return position && positionText(position);
  };
  for (const text of ['52.52,13.405', '52,52 13,405', '52,52, 13,405', 'N 52.52 E 13.405']) {
    assert.equal(read(text), '52.52, 13.405', text);
  }
  assert.equal(read(`52°31'12"N 13°24'18"E`), '52.52, 13.405');
  assert.equal(read('33° 51.6′ S, 70° 39′ W'), '-33.86, -70.65');
  assert.equal(read('−33.86; -70.65'), '-33.86, -70.65');
  for (const text of ['52.52', '91, 0', '0, 181', '13E 52N', '-33S 70W', `1°61' 2°`, '1, 2, 3']) {
    assert.equal(read(text), undefined, text);
  }
});

test.firstTier('a gateway is added, connects, shows its frames and is deleted', async (world) => {
  const site = await world.site();
  const [gateway, device] = [newGateway(HOSTILE_NAME), await site.activeDevice()];
  const page = await world.open('/gateways', { user: await site.user('gatewayAdmin') });
  await page.getByText('No gateways yet').waitFor();
  await page.getByRole('link', { name: 'Add gateway' }).first().click();
  await page.getByLabel('Gateway EUI').fill('0016c001');
  await page.getByRole('button', { name: 'Register gateway' }).click();
  await page.getByRole('alert').getByText('16 hexadecimal digits').waitFor();
  await page
    .getByLabel('Gateway EUI')
    .fill(gateway.gatewayId.toUpperCase().replace(/..\B/g, '$&:'));
  await page.getByLabel('Name', { exact: true }).fill(gateway.name);
  const location = page.getByLabel('Location', { exact: true });
  await location.fill(`52°31'12"N 13°24'18"E`);
  await page
    .getByText(/^\d+ k?m$/)
    .filter({ hasText: /^(\d km|\d00 m)$/ })
    .waitFor();
  await page.getByRole('region', { name: /^Map/ }).click({ position: { x: 100, y: 60 } });
  await assertAccessible(page);
  await page.getByRole('button', { name: 'Register gateway' }).click();

  await page.getByText('Waiting for this gateway').waitFor();
  await page.getByText(`"gateway_ID": "${gateway.gatewayId.toUpperCase()}"`).waitFor();
  const { name, location: at } = await stored(world, gateway.gatewayId);
  assert.equal(name, HOSTILE_NAME);
  assert.ok(at.latitude > 52.52 && at.latitude < 52.54, `north of the centre: ${at.latitude}`);
  assert.ok(at.longitude > 13.3 && at.longitude < 13.4, `west of the centre: ${at.longitude}`);

  const second = world.cluster.nodes[1];
  const radio = world.radio([[gateway, second]], [device]);
  await page.getByText('Online', { exact: true }).waitFor();
  await radio.send(device);
  const line = page.getByRole('list', { name: 'Frames' }).getByRole('listitem');
  await line
    .filter({ hasText: device.name })
    .getByText(/71 dBm/)
    .waitFor();
  // Further reports must not count the frame again.
  await until('a report follows the one with the frame', async () => {
    const path = `/api/v1/gateways/${gateway.gatewayId}/stats`;
    const { reports } = await second.call<Schema<'GatewayStats'>>('GET', path);
    return reports.slice(0, -1).some((one) => one.rxForwarded);
  });
  radio.stop();
  await page.reload();
  await page.getByRole('row', { name: second.name }).getByText('Reachable').waitFor();
  const sent = radio.events.filter((one) => one.event === 'transmitted').length;
  const forwarded = await page.getByText(/^Frames forwarded\s*\d+$/).textContent();
  assert.equal(Number(forwarded?.replace(/\D/g, '')), sent);
  await assertAccessible(page);

  await page.getByRole('button', { name: 'Delete', exact: true }).click();
  await hasCommand(page.getByRole('dialog'), `tern gateway delete ${gateway.gatewayId}`);
  await page.getByRole('button', { name: 'Delete gateway' }).click();
  await page.getByText('No gateways yet').waitFor();
  // It sends to another node than the page's.
  world.radio([[gateway, second]]);
  await page.getByRole('button', { name: `Register ${gateway.gatewayId}` }).click();
  await page.getByRole('row', { name: gateway.gatewayId }).getByText('Online').waitFor();
});

test('an edit of a gateway keeps what somebody else has saved meanwhile', async (world) => {
  const site = await world.site();
  const { gatewayId } = await site.gateway({ location: BERLIN, metadata: { model: 'x1' } });
  const page = await world.open(`/gateways/${gatewayId}`);
  await page.getByRole('link', { name: 'Edit', exact: true }).click();
  await page.getByLabel('Name', { exact: true }).fill('town hall');
  await hasCommand(page, `tern gateway update ${gatewayId} --rename 'town hall'`);
  await world.node.run('gateway', 'update', gatewayId, '--antenna-gain', '5.5');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('alert').getByText('5.5').waitFor();
  assert.notEqual((await stored(world, gatewayId)).name, 'town hall');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('heading', { name: 'town hall' }).waitFor();
  const { antennaGain, location, metadata } = await stored(world, gatewayId);
  assert.deepEqual([antennaGain, location, metadata], [5.5, BERLIN, { model: 'x1' }]);
});

test('a gateway shows its duty cycle, and is exempted from it', async (world) => {
  const site = await world.site();
  const [gateway, device] = [await site.gateway(), await site.activeDevice()];
  const page = await world.open(`/gateways/${gateway.gatewayId}`);
  const radio = world.radio([[gateway, world.cluster.nodes[1]]], [device]);
  await page.getByText('Online', { exact: true }).waitFor();
  await world.node.run('queue', 'push', device.devEui, '--fport', '1', '--hex', '01');
  const row = page.getByRole('row', { name: /868–868.6 MHz/ });
  await until('a downlink is booked', async () => {
    await radio.send(device);
    return (await row.count()) > 0;
  });
  await row.getByText(/of 36 s, with 9 s assumed/).waitFor();
  await assertAccessible(page);
  await page.getByRole('link', { name: 'Edit', exact: true }).click();
  await page.getByLabel('Keep it within its duty cycle').uncheck();
  await hasCommand(page, '--enforce-duty-cycle false');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByText('Not enforced').waitFor();
});

test('a reader finds gateways by page, state, search and map, and changes none', async (world) => {
  const [site, other] = [await world.site(), await world.site()];
  const foreign = await other.gateway();
  await pushFrame(world.node, foreign, '40fecaadde00010000000000');
  await Promise.all(Array.from({ length: 51 }, () => site.gateway()));
  const roof = await site.gateway({ name: 'roof', location: BERLIN });
  world.radio([roof]);
  const page = await world.open(`/gateways/${roof.gatewayId}`, { user: await site.user('reader') });
  await page.getByText('Online', { exact: true }).waitFor();
  assert.equal(await page.getByText(/^(Edit|Delete)$/).count(), 0);

  await page.getByRole('main').getByRole('link', { name: 'Gateways' }).click();
  const links = page.getByRole('table', { name: 'Gateways' }).getByRole('link');
  await page.getByRole('button', { name: 'Next page' }).click();
  await page.getByText('51–52 of 52').waitFor();
  await page.getByLabel('State').selectOption({ label: 'Online (1)' });
  await page.getByText('51–52 of 52').waitFor({ state: 'detached' });
  assert.deepEqual(await links.allInnerTexts(), ['roof']);
  await page.getByRole('searchbox').fill(foreign.gatewayId);
  await page.getByRole('button', { name: 'Show all gateways' }).click();
  await page.getByText('51 without a location').waitFor();
  assert.equal(await page.getByText(/^(Add gateway|Register)$/).count(), 0);
  await assertAccessible(page);
  await page.getByRole('region', { name: 'Map of the gateways' }).click();
  await page.getByRole('heading', { name: 'roof' }).waitFor();

  await page.goto(page.url().replace(roof.gatewayId, foreign.gatewayId));
  await page.getByText('Not found').waitFor();
  await page.goto(`${world.node.url}#/gateways/new`);
  await page.getByText('You may not change gateways').waitFor();
  await page.goto(`${world.node.url}#/frames?gatewayId=${foreign.gatewayId}`);
  await page.getByText('No recent frame fits these filters').waitFor();
});

test('a gateway gets a token, which is shown once and can be revoked', async (world) => {
  const [site, gateway] = [await world.site(), newGateway('mast')];
  const { gatewayId } = gateway;
  await world.node.call('POST', '/api/gateways', {
    gateway: { ...gateway, tenantId: site.tenantId },
  });
  const page = await world.open(`/gateways/${gatewayId}?tab=connect`, {
    user: await site.user('gatewayAdmin'),
  });
  await page.getByRole('button', { name: 'New credentials' }).click();
  await page.getByRole('button', { name: 'Make credentials' }).click();
  await page.getByText('Save them now').waitFor();
  await page.getByRole('radio', { name: 'MQTT Forwarder' }).check();
  await page.getByText(/password = "[\w-]{30,}"/).waitFor();
  await assertAccessible(page);
  await page.reload();
  await page.getByRole('radio', { name: 'MQTT Forwarder' }).check();
  await page.getByText('password = "TOKEN"').waitFor();
  await page.getByRole('button', { name: 'Revoke', exact: true }).click();
  await page.getByRole('button', { name: 'Revoke credentials' }).click();
  await page.getByText('nobody can connect as this gateway').waitFor();
});
