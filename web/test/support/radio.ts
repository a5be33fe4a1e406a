// Simulated gateways and devices that send real frames, run by `tern demo radio`.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { BINARY, PATIENCE_MS, plainEnvironment, until } from './env.ts';
import type { TernNode } from './node.ts';
import type { Device, Gateway } from './site.ts';

/** A line that the emulator prints. Its fields depend on `event`. */
export interface RadioEvent {
  devEui: string;
  event: 'transmitted' | 'joined' | 'joinFailed' | 'delivered' | 'done' | 'refused';
  /** The whole frame of `transmitted`, or the decrypted payload of `delivered`. */
  hex?: string;
  fPort?: number;
  fCnt?: number;
  acked?: boolean;
  devAddr?: string;
  why?: string;
}

/** A gateway, and the node that it sends to. */
export type Placed = readonly [Gateway, TernNode];

export interface Uplink {
  fPort?: number;
  hex?: string;
  confirmed?: boolean;
}

export class Radio {
  /** Everything that the devices have experienced, oldest first. */
  readonly events: RadioEvent[] = [];
  private readonly child: ChildProcessWithoutNullStreams;

  /** Every gateway hears every device, each less well than the one before it. */
  constructor(gateways: readonly Placed[], devices: readonly Device[]) {
    this.child = spawn(BINARY, ['demo', 'radio'], { env: plainEnvironment() });
    this.child.stderr.pipe(process.stderr, { end: false });
    createInterface(this.child.stdout).on('line', (line) => this.events.push(JSON.parse(line)));
    const placed = gateways.map(([{ gatewayId }, node]) => {
      return { gatewayId, server: `127.0.0.1:${node.ports.udp}` };
    });
    this.write({ gateways: placed, devices });
  }

  /** Sends one join-request. Says after five or six seconds whether the device has joined. */
  async join({ devEui }: Device): Promise<boolean> {
    const end = await this.order({ order: 'join', devEui }, ['joined', 'joinFailed']);
    return end.event === 'joined';
  }

  /** Sends an uplink, and resolves when its receive windows are over: after one or two seconds. */
  send({ devEui }: Device, uplink: Uplink = {}): Promise<RadioEvent> {
    const order = { order: 'send', devEui, fPort: 2, hex: '01', confirmed: false, ...uplink };
    return this.order(order, ['done']);
  }

  /** The downlinks that have reached a device. */
  delivered({ devEui }: Device): RadioEvent[] {
    return this.events.filter((one) => one.devEui === devEui && one.event === 'delivered');
  }

  stop(): void {
    this.child.kill();
  }

  private async order(order: { order: string; devEui: string }, ends: RadioEvent['event'][]) {
    const before = this.events.length;
    this.write(order);
    const isEnd = (one: RadioEvent) =>
      one.devEui === order.devEui && [...ends, 'refused'].includes(one.event);
    const end = await until(`${order.devEui}: ${ends}`, () =>
      this.events.slice(before).find(isEnd),
    );
    if (end.event === 'refused') throw new Error(`${order.devEui} cannot send: ${end.why}`);
    return end;
  }

  private write(line: object): void {
    this.child.stdin.write(`${JSON.stringify(line)}\n`);
  }
}

/**
 * Hands any bytes to a node as a frame that `gateway` has heard, such as a replayed or damaged one.
 * `fields` replace those of the `rxpk`. Source: PROTOCOL.TXT of Lora-net/packet_forwarder, §4.
 */
export async function pushFrame(node: TernNode, gateway: Gateway, hex: string, fields = {}) {
  const frame = Buffer.from(hex, 'hex');
  const radio = { freq: 868.1, chan: 0, rfch: 0, modu: 'LORA', datr: 'SF7BW125', codr: '4/5' };
  const heard = { tmst: (Date.now() * 1_000) % 2 ** 32, stat: 1, rssi: -80, lsnr: 7.5 };
  const data = { size: frame.length, data: frame.toString('base64') };
  const head = Buffer.from(`02${randomBytes(2).toString('hex')}00${gateway.gatewayId}`, 'hex');
  const body = JSON.stringify({ rxpk: [{ ...radio, ...heard, ...data, ...fields }] });
  const socket = createSocket('udp4');
  socket.send([head, Buffer.from(body)], node.ports.udp, '127.0.0.1');
  const signal = AbortSignal.timeout(PATIENCE_MS);
  await once(socket, 'message', { signal }).finally(() => socket.close());
}
