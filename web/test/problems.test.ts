// Each kind of problem is caused for real, and must then appear on an open overview, with a button.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { readFileSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import { button, field, finish, openDialog } from './shown.ts';
import { WEB } from './support/env.ts';
import {
  assertAccessible,
  type Device,
  newDevice,
  newGateway,
  pushFrame,
  test,
  testAlone,
  until,
  type World,
} from './support/index.ts';
import { reservePorts } from './support/node.ts';
import { relayReport, uplink } from './support/uplink.ts';
import { startWebhook } from './support/webhook.ts';

const WITHIN_MS = 60_000;
const TITLES: Record<Schema<'Alert'>['kind'], RegExp> = {
  audit_behind: /The audit log is behind/,
  backup_failed: /The backup on .* has failed/,
  battery_low: /The battery of .* is low/,
  certificate: /The certificate of .* is near its end/,
  clock: /The clock of .* is wrong/,
  codec_failing: /1 codec of .* keeps failing/,
  commands_failing: /1 device of .* has missed a command/,
  data_dropped: /Messages were dropped/,
  device_silent: /Device .* is silent/,
  device_without_keys: /1 device of .* has no keys/,
  disk: /The disk of .* needs attention/,
  downlinks_failing: /Downlinks of .* are not sent/,
  frames_dropped: /Node .* has dropped frames/,
  gateway_airtime: /Gateway .* is out of air time/,
  gateway_not_connected: /1 gateway of .* has not connected/,
  gateway_silent: /Gateway .* is silent/,
  gateway_unknown: /1 gateway sends without being registered/,
  history_copies: /The history has too few copies/,
  integration_behind: /1 integration of .* cannot deliver/,
  integration_set_aside: /1 integration of .* has set events aside/,
  joins_refused: /The joins of .* are refused/,
  link_down: /Node .* does not reach all others/,
  member_down: /Node .* is unreachable/,
  no_majority: /Node .* has no majority/,
  overloaded: /Node .* is overloaded/,
  quota_reached: /Tenant .* has used up a quota/,
  relay_gateway_silent: /1 relay gateway of .* is silent/,
  relay_unknown_device: /Relay .* does not forward a device/,
  roaming_failing: /1 roaming partner misses frames/,
  split_brain: /Node .* has found a second cluster/,
  uplinks_refused: /The uplinks of .* are refused/,
  value_out_of_range: /A value of .* is out of range/,
};

const run = promisify(execFile);

/** Call it when the problem has just been caused. */
async function appears(page: Page, kind: keyof typeof TITLES): Promise<void> {
  const title = page.getByRole('heading', { name: TITLES[kind] });
  const row = page.locator('li.problem').filter({ has: title }).first();
  await row.waitFor({ timeout: WITHIN_MS });
  await row.locator('a.button, button').first().waitFor();
  assert.doesNotMatch(await row.innerText(), /os error|`/);
}

/** A server of its own, with the usual delay of alerts, and with its overview open. */
async function serve(world: World, settings = {}) {
  const node = await world.spare({ 'alerts.delay': '30s', ...settings });
  const site = await world.site(undefined, node);
  const [gateway, device] = [await site.gateway(), await site.activeDevice()];
  await pushFrame(node, gateway, frameOf(device, 0));
  return { node, site, gateway, device, page: await world.open('/', { node }) };
}

function frameOf({ session }: Device, fCnt: number, isConfirmed = false, battery?: number) {
  return uplink(session ?? assert.fail('no session'), fCnt, isConfirmed, battery).toString('hex');
}

test('no kind of alert lacks a case here', async () => {
  const { components } = JSON.parse(readFileSync(join(WEB, '../docs/openapi.json'), 'utf8'));
  const kinds: string[] = components.schemas.AlertKind.enum;
  const source = readFileSync(join(WEB, 'test/problems.test.ts'), 'utf8');
  const caused = new Set([...source.matchAll(/appears\(page, '(\w+)'\)/g)].map((it) => it[1]));
  assert.deepEqual([...caused].sort(), kinds.sort());
});

test('the problems of gateways appear', async (world) => {
  const { node, site, gateway, device, page } = await serve(world);
  const brief = await site.gateway({ statsInterval: 10 });
  await pushFrame(node, brief, frameOf(device, 1));
  const silence = appears(page, 'gateway_silent');
  await site.gateway();
  await pushFrame(node, newGateway(), frameOf(device, 2));
  // A gateway that has sent no PULL_DATA cannot be reached.
  for (const fCnt of [3, 4, 5]) await pushFrame(node, gateway, frameOf(device, fCnt, true));
  await Promise.all([
    silence,
    appears(page, 'gateway_not_connected'),
    appears(page, 'gateway_unknown'),
    appears(page, 'downlinks_failing'),
  ]);
  await assertAccessible(page);
});

test('a relay gateway whose heartbeats stop appears, and is deleted', async (world) => {
  const { node, site, page } = await serve(world, { 'alerts.delay': '1s' });
  const { gatewayId } = await site.gateway({ statsInterval: 600 });
  await pushFrame(node, { gatewayId, name: '' }, frameOf(await site.activeDevice(), 1));
  const made = await node.run('mqtt-user', 'add', 'border', '--all', '--publish', '--json');
  const heartbeat = { gatewayId, relayId: 'aabbccdd', events: [{ heartbeat: {} }] };
  await run('mosquitto_pub', [
    ...['-h', '127.0.0.1', '-p', `${node.ports.mqtt}`, '-q', '1'],
    ...['-u', 'border', '-P', JSON.parse(made).password],
    ...['-t', `gateway/${gatewayId}/event/mesh`, '-m', JSON.stringify(heartbeat)],
  ]);
  const list = await world.open('/gateways', { node });
  await list.getByRole('button', { name: 'Edit aabbccdd' }).click();
  await list.getByLabel('Status interval in seconds').fill('1');
  await list.getByRole('button', { name: 'Save' }).click();
  await appears(page, 'relay_gateway_silent');
  await assertAccessible(list);
  await list.getByRole('button', { name: 'Delete aabbccdd' }).click();
  await list.getByRole('button', { name: 'Delete relay gateway' }).click();
  await list.getByRole('table', { name: 'Relay gateways' }).waitFor({ state: 'detached' });
});

test('a device that a relay reports appears, and is added with a button', async (world) => {
  const { node, site, gateway, page } = await serve(world, { 'alerts.delay': '1s' });
  const withProfile = async (fields: Parameters<typeof site.profile>[0]) =>
    site.activeDevice({ deviceProfileId: await site.profile(fields) });
  const relay = await withProfile({ name: 'relays', isRelay: true });
  const device = await withProfile({ name: 'meters', isRelayEd: true });
  assert.ok(relay.session && device.session);
  const report = relayReport(relay.session, 0, device.session.devAddr);
  await pushFrame(node, gateway, report.toString('hex'));
  await appears(page, 'relay_unknown_device');
  await page.getByRole('link', { name: 'Add the device' }).click();
  await page.getByRole('button', { name: `Add ${device.name}` }).click();
  await page.getByRole('table', { name: 'End devices' }).getByText('Not yet').waitFor();
  await assertAccessible(page);
  await page.getByRole('button', { name: `Remove ${device.name}` }).click();
  await page.getByText('This relay forwards no device yet').waitFor();
});

test('a roaming partner is added, does not answer, and appears', async (world) => {
  const { node, gateway, page } = await serve(world, { 'alerts.delay': '1s' });
  const list = await world.open('/roaming', { node });
  const dialog = await openDialog(list, 'Add partner');
  await field(dialog, 'NetID').fill('00003C');
  // The node itself answers, and is no partner.
  await field(dialog, 'URL').fill(`${new URL(list.url()).origin}/api/nothing`);
  await assertAccessible(list);
  await button(dialog, 'Save').click();
  await list.getByText('Token of 00003C').waitFor();

  await pushFrame(node, gateway, '40010000780001000100aabbccdd');
  await appears(page, 'roaming_failing');
  await page.getByRole('link', { name: 'See the partners' }).click();
  await page.getByText('The partner answers with HTTP status 40').waitFor();
  await assertAccessible(page);
  const edit = await openDialog(page, 'Edit');
  await field(edit, 'Name').fill('harbour');
  await finish(edit, 'Save');
  await page.getByText('The partner answers').waitFor({ state: 'detached' });
  await finish(await openDialog(page, 'Delete'), 'Delete partner');
  await page.getByText('No roaming partners').waitFor();
});

test('a quota that is used up and an audit target that refuses appear', async (world) => {
  const { node, site, device, page } = await serve(world);
  const { first: port } = await reservePorts();
  await node.run('audit', 'target', `http://127.0.0.1:${port + 1}/`);
  await node.run('tenant', 'update', site.tenantId, '--downlinks-per-hour', '1');
  const queueItem = { fPort: 1, data: 'AQ==' };
  const enqueue = () => node.call('POST', `/api/devices/${device.devEui}/queue`, { queueItem });
  // The quota begins anew at each full hour, which may come while the alert is delayed.
  const again = setInterval(() => enqueue().catch(() => undefined), 1_000);
  await Promise.all([appears(page, 'audit_behind'), appears(page, 'quota_reached')]).finally(() =>
    clearInterval(again),
  );
});

test('a gateway that is out of air time appears', async (world) => {
  const { node, site, gateway, page } = await serve(world);
  const first = await site.activeDevice();
  await world.radio([[gateway, node]], [first]).send(first);
  // An answer at SF12 takes a second, and the sub-band allows 36 in an hour.
  for (let number = 0; number < 40; number += 1) {
    const fields = { datr: 'SF12BW125', tmst: 10_000_000 + number * 4_000_000 };
    await pushFrame(node, gateway, frameOf(await site.activeDevice(), 1, true), fields);
  }
  await appears(page, 'gateway_airtime');
});

test('the problems of devices appear', async (world) => {
  const { node, site, gateway, device, page } = await serve(world);
  const deviceProfileId = await site.profile({ name: 'hasty', uplinkInterval: 1 });
  const silent = await site.activeDevice({ deviceProfileId });
  const wrongKey = { ...(await site.device()), appKey: '00'.repeat(16) };
  const rekeyed = await site.activeDevice();
  const radio = world.radio([[gateway, node]], [silent, wrongKey]);
  const { devEui } = newDevice();
  await site.post('/api/devices', {
    device: { devEui, name: 'bare', applicationId: site.applicationId, deviceProfileId },
  });
  await pushFrame(node, gateway, frameOf(device, 1, false, 10));
  await radio.send(silent);
  const slow = await site.activeDevice();
  await node.run('queue', 'push', slow.devEui, '--fport', '1', '--hex', '00'.repeat(60));
  await pushFrame(node, gateway, frameOf(slow, 1), { datr: 'SF12BW125' });
  const joinThrice = async () => {
    for (const fCnt of [1, 2, 3]) {
      await pushFrame(node, gateway, `${frameOf(rekeyed, fCnt).slice(0, -8)}00000000`);
      await radio.join(wrongKey);
    }
  };
  await Promise.all([
    appears(page, 'commands_failing'),
    appears(page, 'device_without_keys'),
    appears(page, 'battery_low'),
    appears(page, 'device_silent'),
    appears(page, 'joins_refused'),
    appears(page, 'uplinks_refused'),
    joinThrice(),
  ]);
});

test('the problems between an uplink and its target appear', async (world) => {
  const { node, site, gateway, page } = await serve(world, { 'mqtt.session_expiry': '5s' });
  const { applicationId } = site;
  const decoded = async (name: string, body: string) => {
    const payloadCodecScript = `function decodeUplink() { ${body} }`;
    const codec = { name, payloadCodecRuntime: 'JS', payloadCodecScript } as const;
    return site.activeDevice({ deviceProfileId: await site.profile(codec) });
  };
  const broken = await decoded('broken', 'throw "short";');
  const freezer = await decoded('freezer', 'return { data: { t: -12 } };');
  await node.run('threshold', 'add', applicationId, 't', '--above', '-15', '--for', '1s');
  const dead = await startWebhook(() => 503);
  const picky = await startWebhook(({ fCnt }) => (fCnt === 1 ? 400 : 200));
  for (const [name, { url }] of Object.entries({ dead, picky })) {
    await node.run('integration', 'add', name, '--application', applicationId, '--endpoint', url);
  }
  const { password } = await node.call<Schema<'MqttUserCreated'>>('POST', '/api/v1/mqtt-users', {
    mqttUser: { name: 'away', applicationId },
  });
  const account = ['-h', '127.0.0.1', '-p', `${node.ports.mqtt}`, '-u', 'away', '-P', password];
  const session = ['-c', '-i', 'away', '-q', '1', '-t', `application/${applicationId}/#`, '-E'];
  await run('mosquitto_sub', [...account, ...session]);
  for (const fCnt of [1, 2, 3]) {
    for (const one of [broken, freezer]) await pushFrame(node, gateway, frameOf(one, fCnt));
  }
  await Promise.all([
    appears(page, 'codec_failing'),
    appears(page, 'value_out_of_range'),
    appears(page, 'integration_behind'),
    appears(page, 'integration_set_aside'),
    appears(page, 'data_dropped'),
  ]);
  await page.getByText('status 503').waitFor();
  assert.equal(await page.getByText('All is well').count(), 0);
  const { result } = await node.call<Schema<'ProblemList'>>('GET', '/api/v1/problems');
  const report = await node.run('doctor').catch((failure) => String(failure.stdout));
  for (const { title } of result) assert.ok(report.includes(title), `${title}\n${report}`);
});

test('a webhook that is too slow appears, and so does one that is paused', async (world) => {
  const { node, site, gateway, device, page } = await serve(world);
  const { url } = await startWebhook(() => 200, 20_000);
  await node.run(
    'integration',
    'add',
    'slow',
    '--application',
    site.applicationId,
    '--endpoint',
    url,
  );
  for (const fCnt of [1, 2, 3, 4, 5]) await pushFrame(node, gateway, frameOf(device, fCnt));
  await page.getByText('its target is too slow').waitFor({ timeout: WITHIN_MS });
  await node.run('integration', 'pause', 'slow');
  await page.getByText('because it is paused').waitFor({ timeout: WITHIN_MS });
});

test('a lost backlog, a failed backup and a full disk appear', async (world) => {
  const { node, gateway, device, page } = await serve(world, { 'backup.folder': '/dev/null/no' });
  for (const fCnt of [10_000, 20_000, 30_000]) {
    await pushFrame(node, gateway, frameOf(device, fCnt));
  }
  await node.call('PUT', '/api/v1/backup/schedule', {
    schedule: { every: '1d', keep: 1 },
    passphrase: 'correct horse battery',
  });
  await appears(page, 'backup_failed');
  await pushFrame(node, gateway, frameOf(device, 5), { time: '2024-05-01T12:00:00.000000Z' });
  await appears(page, 'frames_dropped');
  await node.stop();
  node.settings['storage.reserve'] = '1000000GiB';
  node.spawn();
  await appears(page, 'disk');
});

test('a wrong clock, an old certificate and a lack of copies appear', async (world) => {
  const { node, page } = await serve(world, { 'history.replication_factor': '3' });
  const [library, ahead, certificate, key] = ['clock.so', 'ahead', 'tls.pem', 'tls.key'].map(
    (name) => join(node.folder, name),
  ) as [string, string, string, string];
  await run('cc', ['-shared', '-fPIC', '-o', library, join(WEB, '../tests/support/wall_clock.c')]);
  const subject = ['-subj', '/CN=localhost', '-days', '1', '-keyout', key, '-out', certificate];
  await run('openssl', ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', ...subject]);
  const tls = { 'listen.https': '127.0.0.1:0', 'tls.certificate': certificate, 'tls.key': key };
  const environment = { LD_PRELOAD: library, WALL_CLOCK_AHEAD: ahead };
  await world.spare({ ...tls, 'cluster.join': node.peerAddress }, environment);
  await writeFile(ahead, String(23 * 3_600));
  await Promise.all([
    appears(page, 'history_copies'),
    appears(page, 'clock'),
    appears(page, 'certificate'),
  ]);
});

test('a restored copy whose original still runs appears', async (world) => {
  const { node } = await serve(world);
  const [file, phrase] = [join(node.folder, 'tern.bak'), join(node.folder, 'passphrase')];
  await writeFile(phrase, 'correct horse battery', { mode: 0o600 });
  await node.run('backup', file, '--passphrase-file', phrase);
  const copy = await world.spare();
  await copy.stop();
  await rm(copy.data, { recursive: true });
  await copy.run('restore', file, '--passphrase-file', phrase, '--even-if-parent-runs');
  copy.spawn();
  await until('the copy answers', () => copy.call('GET', '/api/v1/problems'));
  const user = { email: 'admin', password: node.firstPassword };
  const page = await world.open('/', { node: copy, user });
  await appears(page, 'split_brain');
  assert.equal(await page.getByText('has not connected').count(), 0);
});

testAlone('an overloaded node appears', async (world) => {
  const { node, gateway, page } = await serve(world);
  const radio = { tmst: 1, freq: 868.1, stat: 1, modu: 'LORA', datr: 'SF7BW125', codr: '4/5' };
  const rxpk = Array(200).fill({ ...radio, rssi: -80, lsnr: 7, data: 'QAkJCQkAAAABAgME' });
  const flood = [Buffer.from(`02000100${gateway.gatewayId}`, 'hex'), JSON.stringify({ rxpk })];
  const socket = createSocket('udp4');
  const sending = setInterval(() => socket.send(flood, node.ports.udp, '127.0.0.1'), 1);
  await appears(page, 'overloaded').finally(() => {
    clearInterval(sending);
    socket.close();
  });
});

testAlone('a cut link, a lost node and a lost majority appear', async (world) => {
  const [first, second, third] = world.cluster.nodes;
  const page = await world.open('/');
  world.cluster.cut(second, [third]);
  await appears(page, 'link_down');
  await third.kill();
  await appears(page, 'member_down');
  world.cluster.isolate(first);
  await appears(page, 'no_majority');
});
