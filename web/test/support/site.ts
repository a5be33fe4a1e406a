// A tenant of one test, with an application and a device profile, and its other objects.
import { randomBytes } from 'node:crypto';
import type { Schema } from '../../src/api/client.ts';
import type { Login } from './cluster.ts';
import type { TernNode } from './node.ts';

/** A name with markup, quotes and right-to-left text. If it becomes an element, the test fails. */
export const HOSTILE_NAME = '<b data-injected>"it\'s"</b> &amp; שלום';

/** A profile whose devices take firmware updates. */
export const UPDATABLE = {
  name: 'street lamp',
  uplinkInterval: 600,
  appLayerParams: {
    ts003Version: 'TS003_V100',
    ts004Version: 'TS004_V100',
    ts005Version: 'TS005_V100',
  },
} as const;

export interface Gateway {
  gatewayId: string;
  name: string;
}

export interface Device {
  devEui: string;
  joinEui: string;
  appKey: string;
  name: string;
  /** With a session, the device sends without a join. */
  session?: { devAddr: string; nwkSKey: string; appSKey: string };
  /** 0 for external power, 1 (empty) to 254 (full). */
  battery?: number;
}

export type Role = 'reader' | 'deviceAdmin' | 'gatewayAdmin' | 'admin';

const hex = (bytes: number) => randomBytes(bytes).toString('hex');

const devEuis = new Set<string>();

/** The tests share a cluster, and among thousands of random DevEUIs two can be the same. */
function newDevEui(): string {
  const devEui = `70b3d57e${hex(4)}`;
  if (devEuis.has(devEui)) return newDevEui();
  devEuis.add(devEui);
  return devEui;
}

/** A gateway that is not registered. */
export function newGateway(name = `gateway-${hex(3)}`): Gateway {
  return { gatewayId: `0016c001${hex(4)}`, name };
}

/** A device that is not registered. */
export function newDevice(name = `device-${hex(3)}`): Device {
  return { devEui: newDevEui(), joinEui: '70b3d57ed0000000', appKey: hex(16), name };
}

export class Site {
  tenantId = '';
  applicationId = '';
  deviceProfileId = '';
  readonly name: string;
  readonly applicationName = 'office';
  readonly profileName = 'room sensor';
  private readonly node: TernNode;
  private readonly users: string[] = [];

  private constructor(node: TernNode, name: string) {
    this.node = node;
    this.name = name;
  }

  static async create(node: TernNode, name = `tenant-${hex(3)}`): Promise<Site> {
    const site = new Site(node, name);
    const tenantId = await site.post('/api/tenants', { tenant: { name, canHaveGateways: true } });
    const application = { name: site.applicationName, tenantId };
    const deviceProfile = { name: site.profileName, tenantId, supportsOtaa: true };
    site.tenantId = tenantId;
    site.applicationId = await site.post('/api/applications', { application });
    site.deviceProfileId = await site.post('/api/device-profiles', { deviceProfile });
    return site;
  }

  /** Makes a user with one role in this tenant, and in no other. */
  async user(role: Role): Promise<Login> {
    const email = `${role}-${hex(3)}`;
    const rights = {
      tenantId: this.tenantId,
      isAdmin: role === 'admin',
      isDeviceAdmin: role === 'deviceAdmin',
      isGatewayAdmin: role === 'gatewayAdmin',
    };
    const body = { user: { email, isActive: true }, tenants: [rights] };
    const made = await this.node.call<Schema<'UserCreated'>>('POST', '/api/users', body);
    this.users.push(made.id);
    return { email, password: made.password ?? '' };
  }

  /** Makes another device profile, and returns its id. */
  profile(fields: Partial<Schema<'DeviceProfileInput'>>): Promise<string> {
    const deviceProfile = { tenantId: this.tenantId, supportsOtaa: true, ...fields };
    return this.post('/api/device-profiles', { deviceProfile });
  }

  async gateway(fields: Partial<Schema<'GatewayInput'>> = {}): Promise<Gateway> {
    const gateway = { ...newGateway(), tenantId: this.tenantId, ...fields };
    await this.post('/api/gateways', { gateway });
    return gateway;
  }

  /** Registers a device that must join first, which takes five seconds. */
  async device(fields: Partial<Schema<'DeviceInput'>> = {}): Promise<Device> {
    const { appKey, ...names } = newDevice();
    const { applicationId, deviceProfileId } = this;
    const device = { ...names, applicationId, deviceProfileId, ...fields };
    await this.post('/api/devices', { device });
    await this.post(`/api/devices/${device.devEui}/keys`, { deviceKeys: { nwkKey: appKey } });
    return { ...device, appKey };
  }

  /** Registers a device with a session, which can send at once. */
  async activeDevice(fields: Partial<Schema<'DeviceInput'>> = {}): Promise<Device> {
    const device = await this.device(fields);
    const session = { devAddr: `01${hex(3)}`, nwkSKey: hex(16), appSKey: hex(16) };
    const { devAddr, nwkSKey, appSKey } = session;
    const deviceActivation = { devAddr, nwkSEncKey: nwkSKey, appSKey };
    await this.post(`/api/devices/${device.devEui}/activate`, { deviceActivation });
    return { ...device, session };
  }

  /** Deletes the tenant and its users, unless the test has done so. */
  async remove(): Promise<void> {
    const paths = [`/api/tenants/${this.tenantId}`, ...this.users.map((id) => `/api/users/${id}`)];
    for (const path of paths) {
      await this.node.call('DELETE', path).catch((error: Error) => {
        if (!error.message.includes('"code":5')) throw error;
      });
    }
  }

  /** Returns the id of what the call has made. */
  async post(path: string, body: unknown): Promise<string> {
    return (await this.node.call<{ id: string }>('POST', path, body)).id;
  }
}
