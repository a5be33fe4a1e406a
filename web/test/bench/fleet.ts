// Registers the devices and gateways of a plan, lets them be heard, and commands the gateways.
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { build } from 'esbuild';
import type { Schema } from '../../src/api/client.ts';
import { until, WEB } from '../support/env.ts';
import type { TernNode } from '../support/node.ts';
import type { Site } from '../support/site.ts';
import type { Measured, Order } from './forwarders.ts';
import * as plan from './plan.ts';

/** The most that one call imports. */
const IMPORT_MAX = 256;
/** Frames that are sent at once while the fleet is filled. A socket's buffer must hold them. */
const BURST = 50;
/** Frames that may wait for the log while the fleet is filled. */
const AHEAD_MAX = 1_500;
/** Three uplink intervals of the profile of the silent devices. */
const SILENT_AFTER_MS = 3_000;
const BURST_EVERY_MS = 15;
const REPEAT_MS = 3_000;

/** Calls `work` for 0 to `count - 1`, `width` at a time. */
async function inParallel(count: number, width: number, work: (n: number) => Promise<unknown>) {
  let next = 0;
  const lane = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: width }, lane));
}

async function importDevices(node: TernNode, site: Site, count: number): Promise<void> {
  const profile = async (name: string, uplinkInterval: number) => {
    const deviceProfile = { name, tenantId: site.tenantId, supportsOtaa: true, uplinkInterval };
    return (await node.call<{ id: string }>('POST', '/api/device-profiles', { deviceProfile })).id;
  };
  const [hourly, hasty] = [await profile('hourly', 3_600), await profile('every second', 1)];
  const row = (n: number) => {
    const key = plan.keyOf(n);
    const deviceProfileId = plan.roleOf(n) === 'silent' ? hasty : hourly;
    return {
      device: { devEui: plan.devEui(n), name: plan.deviceName(n), deviceProfileId },
      deviceKeys: { nwkKey: key },
      session: { devAddr: plan.devAddr(n), nwkSEncKey: key, appSKey: key },
    };
  };
  await inParallel(Math.ceil(count / IMPORT_MAX), 2, (batch) => {
    const first = batch * IMPORT_MAX;
    const length = Math.min(IMPORT_MAX, count - first);
    const devices = Array.from({ length }, (_, at) => row(first + at));
    const body = { applicationId: site.applicationId, devices };
    return node.call('POST', '/api/v1/devices/import-many', body);
  });
}

/** The gateways lie on a spiral, evenly spread over some 200 km. */
function addGateways(site: Site, count: number): Promise<void> {
  return inParallel(count, 16, (n) => {
    const [radius, angle] = [Math.sqrt(n / count), n * 2.4];
    const [latitude, longitude] = [
      51 + radius * Math.sin(angle),
      10 + 1.6 * radius * Math.cos(angle),
    ];
    const location = { latitude, longitude, altitude: 30 };
    return site.gateway({ gatewayId: plan.gatewayId(n), name: `mast-${n}`, location });
  });
}

export class Fleet {
  readonly plan: plan.Plan;
  private readonly node: TernNode;
  private readonly thread: Worker;

  private constructor(node: TernNode, wanted: plan.Plan, script: string) {
    this.node = node;
    this.plan = wanted;
    this.thread = new Worker(script, { eval: true, workerData: wanted });
  }

  static async fill(node: TernNode, site: Site, wanted: plan.Plan): Promise<Fleet> {
    await addGateways(site, wanted.gateways);
    await importDevices(node, site, wanted.devices);
    const entryPoints = [join(WEB, 'test/bench/forwarders.ts')];
    const built = await build({ entryPoints, bundle: true, platform: 'node', write: false });
    const fleet = new Fleet(node, wanted, built.outputFiles[0]?.text ?? '');
    await fleet.hear([...plan.devicesIn(wanted, 'silent'), ...plan.devicesIn(wanted, 'active')]);
    await delay(SILENT_AFTER_MS);
    return fleet;
  }

  summary(): Promise<Schema<'Summary'>> {
    return this.node.call('GET', '/api/v1/summary');
  }

  /** Sets the steady load. */
  send(framesPerS: number): void {
    this.order({ order: 'send', framesPerS });
  }

  async measure(seconds: number): Promise<Measured> {
    this.order({ order: 'measure', seconds });
    return (await once(this.thread, 'message'))[0];
  }

  async stop(): Promise<void> {
    await this.thread.terminate();
  }

  /** Lets each device send once, as fast as the cluster commits. */
  private async hear(devices: readonly number[]): Promise<void> {
    const isHeard = async (device: number) => {
      const path = `/api/v1/devices/${plan.devEui(device)}/state`;
      return (await this.node.call<Schema<'DeviceStateDetails'>>('GET', path)).device.lastSeenAt;
    };
    // A datagram can be lost, so a device that is not heard in time sends again.
    const waitFor = (device: number, since = Date.now()) =>
      until(`${plan.deviceName(device)} is heard`, async () => {
        if (await isHeard(device)) return true;
        if (Date.now() - since < REPEAT_MS) return false;
        since = Date.now();
        this.order({ order: 'report', devices: [device] });
        return false;
      });
    for (let first = 0; first < devices.length; first += BURST) {
      this.order({ order: 'report', devices: devices.slice(first, first + BURST) });
      const earlier = devices[first - AHEAD_MAX];
      await Promise.all([delay(BURST_EVERY_MS), earlier !== undefined && waitFor(earlier)]);
    }
    await waitFor(devices.at(-1) ?? 0);
  }

  private order(order: Order): void {
    this.thread.postMessage(order);
  }
}
