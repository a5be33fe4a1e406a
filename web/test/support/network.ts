// A small network at work, with a few problems, so that every view has something to show.
import type { Schema } from '../../src/api/client.ts';
import { until } from './env.ts';
import { type Device, newDevice, newGateway, type Site, UPDATABLE } from './site.ts';
import type { Subjects } from './views.ts';
import type { World } from './world.ts';

const GATEWAYS = [
  { name: 'roof', latitude: 53.551, longitude: 9.993 },
  { name: 'tower', latitude: 53.528, longitude: 10.024 },
  { name: 'garage', latitude: 53.574, longitude: 10.031 },
  { name: 'barn', latitude: 53.583, longitude: 9.962 },
];
const DEVICES = ['room-temp-1', 'room-temp-2', 'hall', 'store', 'workshop-1', 'workshop-2'];
const CODEC = `function decodeUplink({ bytes }) {
  return { data: { celsius: parseFloat(String.fromCharCode(...bytes)) } };
}`;

async function addGroup(site: Site, name: string, members: readonly Device[]): Promise<string> {
  const session = {
    mcAddr: site.tenantId.slice(-8),
    mcNwkSKey: '5a'.repeat(16),
    mcAppSKey: 'c3'.repeat(16),
  };
  const multicastGroup = { name, applicationId: site.applicationId, ...session };
  const id = await site.post('/api/multicast-groups', { multicastGroup });
  const devEuis = members.map((one) => one.devEui);
  await site.post(`/api/v1/multicast-groups/${id}/devices`, { devEuis });
  return id;
}

async function addUpdate(site: Site, rename: (name: string) => string): Promise<string> {
  const deviceProfileId = await site.profile(UPDATABLE);
  const { devEui } = await site.device({ name: rename('lamp-1'), deviceProfileId });
  const payload = Buffer.alloc(20_000).toString('base64');
  const deployment = {
    name: rename('lamps 2.1'),
    applicationId: site.applicationId,
    deviceProfileId,
    payload,
  };
  const id = await site.post('/api/fuota-deployments', { deployment });
  await site.post(`/api/fuota-deployments/${id}/devices`, { devEuis: [devEui] });
  return id;
}

/** `rename` may change every name. Each device sends `rounds` uplinks, in two seconds each. */
export async function fillNetwork(world: World, rounds: number, rename = (name: string) => name) {
  const { node, cluster } = world;
  const site = await world.site(rename('Harbour'));
  const user = await site.user('deviceAdmin');
  const gateways = await Promise.all(
    GATEWAYS.map(({ name, ...location }) => site.gateway({ name: rename(name), location })),
  );
  const deviceProfileId = await site.profile({
    name: rename('climate sensor'),
    payloadCodecRuntime: 'JS',
    payloadCodecScript: CODEC,
    measurements: { celsius: { name: rename('Temperature'), kind: 'GAUGE', unit: '°C' } },
  });
  const devices: Device[] = [];
  for (const name of DEVICES)
    devices.push(await site.activeDevice({ name: rename(name), deviceProfileId }));
  const spare = await site.device({ name: rename('spare-sensor') });
  const { applicationId, tenantId } = site;
  await node.call('POST', '/api/v1/mqtt-users', { mqttUser: { name: 'dashboard', applicationId } });
  const apiKey = { name: rename('importer'), tenantId };
  await node.call('POST', '/api/internal/api-keys', { apiKey });
  const devEui = devices[0]?.devEui ?? '';
  const text = rename('Behind the door of room 12. Battery changed in May.');
  await node.call('PUT', `/api/v1/history/devices/${devEui}/note`, { text });
  const queueItem = { fPort: 10, data: 'AQI=', confirmed: true };
  await node.call('POST', `/api/devices/${devEui}/queue`, { queueItem });

  // The last gateway stays silent. One gateway and one device are not registered.
  const stranger = newDevice();
  const placed = cluster.nodes.map((one, at) => [gateways[at] ?? newGateway(), one] as const);
  const radio = world.radio(placed, [...devices, stranger]);
  world.radio([newGateway()]);
  const refused = rounds > 2 && radio.join(stranger);
  for (let round = 0; round < rounds; round++) {
    const reading = (at: number) => Buffer.from(`2${(round + at) % 4}.${at} C`).toString('hex');
    const send = (device: Device, at: number) => radio.send(device, { hex: reading(at) });
    await Promise.all(devices.map(send));
  }
  await refused;

  const frame = await until('a frame is recorded', async () => {
    const path = `/api/v1/frames?devEui=${devEui}&limit=1`;
    return (await node.call<Schema<'FramePage'>>('GET', path)).frames[0];
  });
  // It is paused, so nothing is sent to its address.
  const integration = {
    name: rename('dashboard'),
    applicationId,
    kind: 'HTTP',
    url: node.url,
    isPaused: true,
  };
  return {
    applications: applicationId,
    cluster: cluster.nodes[1].name,
    codecs: deviceProfileId,
    devices: devEui,
    frames: frame.id,
    fuota: await addUpdate(site, rename),
    gateways: gateways[0]?.gatewayId ?? '',
    integrations: await site.post('/api/v1/integrations', { integration }),
    multicast: await addGroup(site, rename('all rooms'), [...devices, spare]),
    profiles: deviceProfileId,
    tenants: tenantId,
    users: user.email,
    'channel-plans': 'eu868',
  } satisfies Subjects;
}
