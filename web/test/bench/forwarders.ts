// The gateways: they forward uplinks, and time the answers. This file runs in a thread of its own,
// so that driving the browser delays no reading of the clock. `tern demo radio` does not serve
// here: each of its gateways hears every device, and it does not say when a downlink arrives.
// Source: PROTOCOL.TXT of Lora-net/packet_forwarder.
import { createSocket } from 'node:dgram';
import { parentPort, workerData } from 'node:worker_threads';
import { uplink } from '../support/uplink.ts';
import {
  connects,
  devAddr,
  devicesIn,
  gatewayId,
  hasLowBattery,
  keyOf,
  type Plan,
} from './plan.ts';

export type Order =
  /** Each of these devices reports its battery through one gateway. */
  | { order: 'report'; devices: readonly number[] }
  /** The active devices send in turn, each through two gateways. 0 stops them. */
  | { order: 'send'; framesPerS: number }
  /** Counts for this long, and answers with `Measured`. */
  | { order: 'measure'; seconds: number };

export interface Measured {
  frames: number;
  /** From each confirmed uplink to its acknowledgement; `Infinity` if none came. */
  answersMs: number[];
}

const [PUSH_DATA, PULL_DATA, PULL_RESP, TX_ACK] = [0, 2, 3, 5];
const KEEPALIVE_MS = 10_000;
const TICK_MS = 5;
const CONFIRMED_EVERY = 5;
/** The second receive window has opened by then. */
const ANSWER_MAX_MS = 2_000;
const RADIO = { freq: 868.1, chan: 0, rfch: 0, modu: 'LORA', datr: 'SF7BW125', codr: '4/5' };

const plan = workerData as Plan;
const active = devicesIn(plan, 'active');
const fCnts = new Uint32Array(plan.devices);
/** The confirmed uplinks without an answer, by DevAddr. */
const awaited = new Map<string, { sentAt: number; answersMs: number[]; index: number }>();
let measured: Measured | undefined;
let sender: ReturnType<typeof setInterval> | undefined;
let turn = 0;

function openGateway(number: number) {
  const socket = createSocket('udp4');
  const port = plan.ports[number % plan.ports.length];
  const id = Buffer.from(gatewayId(number), 'hex');
  let token = 0;
  const send = (kind: number, body = '', answers = ++token) => {
    const head = Buffer.of(2, answers >> 8, answers, kind);
    socket.send(Buffer.concat([head, id, Buffer.from(body)]), port, '127.0.0.1');
  };
  socket.on('message', (datagram) => {
    const now = performance.now();
    if (datagram[3] !== PULL_RESP) return;
    send(TX_ACK, '', datagram.readUInt16BE(1));
    const frame = Buffer.from(JSON.parse(datagram.subarray(4).toString()).txpk.data, 'base64');
    const address = frame.readUInt32LE(1).toString(16).padStart(8, '0');
    const confirmed = awaited.get(address);
    const isAck = (frame.readUInt8(5) & 0x20) !== 0;
    if (!confirmed || !isAck) return;
    confirmed.answersMs[confirmed.index] = now - confirmed.sentAt;
    awaited.delete(address);
  });
  send(PULL_DATA);
  // Real gateways do not keep alive all at once.
  const keepAlive = () => setInterval(() => send(PULL_DATA), KEEPALIVE_MS);
  setTimeout(keepAlive, (number / plan.gateways) * (KEEPALIVE_MS - 1));
  return (frame: Buffer, rssi: number) => {
    const tmst = Math.floor(performance.now() * 1_000) % 2 ** 32;
    const data = frame.toString('base64');
    const rxpk = { ...RADIO, tmst, stat: 1, rssi, lsnr: 7.5, size: frame.length, data };
    send(PUSH_DATA, JSON.stringify({ rxpk: [rxpk] }));
  };
}

const numbers = Array.from({ length: plan.gateways }, (_, number) => number);
const gateways = numbers.filter(connects).map(openGateway);

function nextFrame(device: number, isConfirmed: boolean, battery?: number): Buffer {
  const fCnt = fCnts[device] ?? 0;
  fCnts[device] = fCnt + 1;
  return uplink({ devAddr: devAddr(device), nwkSKey: keyOf(device) }, fCnt, isConfirmed, battery);
}

/** Neighbouring gateways send to different nodes. */
function forward(device: number, frame: Buffer, copies: number): void {
  for (let copy = 0; copy < copies; copy += 1) {
    gateways[((device >> 1) + copy) % gateways.length]?.(frame, -80 - 15 * copy);
  }
}

function sendNext(): void {
  const place = turn++ % active.length;
  const [device = 0, isConfirmed] = [active[place], place % CONFIRMED_EVERY === 0];
  const frame = nextFrame(device, isConfirmed);
  if (measured) measured.frames += 1;
  if (measured && isConfirmed) {
    const { answersMs } = measured;
    const index = answersMs.push(Number.POSITIVE_INFINITY) - 1;
    awaited.set(devAddr(device), { sentAt: performance.now(), answersMs, index });
  }
  forward(device, frame, 2);
}

/** A late tick catches up, so that a slow machine does not lighten the load. */
function sendAt(framesPerS: number): void {
  clearInterval(sender);
  if (framesPerS === 0) return;
  const [begun, first] = [performance.now(), turn];
  sender = setInterval(() => {
    while (turn - first < ((performance.now() - begun) * framesPerS) / 1_000) sendNext();
  }, TICK_MS);
}

const wait = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

async function measure(seconds: number): Promise<Measured> {
  const result = { frames: 0, answersMs: [] };
  measured = result;
  await wait(seconds * 1_000);
  measured = undefined;
  await wait(ANSWER_MAX_MS);
  awaited.clear();
  return result;
}

parentPort?.on('message', async (given: Order) => {
  if (given.order === 'send') sendAt(given.framesPerS);
  if (given.order === 'report') {
    for (const device of given.devices) {
      forward(device, nextFrame(device, false, hasLowBattery(device) ? 25 : 200), 1);
    }
  }
  if (given.order === 'measure') parentPort?.postMessage(await measure(given.seconds));
});
