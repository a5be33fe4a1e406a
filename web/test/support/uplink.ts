// Builds data uplinks without the emulator. Source: LoRaWAN 1.0.4 §4; AES-CMAC: RFC 4493.
import { createCipheriv } from 'node:crypto';

const BLOCK = 16;
const PAYLOAD_BYTES = 12;
const DEV_STATUS_ANS = 0x06;
const NOTIFY_NEW_END_DEVICE = 0x46;

/** Multiplies by x in GF(2^128). */
function doubled(block: Buffer): Buffer {
  const carry = block.readUInt8(0) & 0x80 ? 0x87 : 0;
  const low = (at: number) => (at === BLOCK - 1 ? carry : block.readUInt8(at + 1) >> 7);
  return Buffer.from(block.map((byte, at) => (byte << 1) ^ low(at)));
}

function cmac(key: Buffer, message: Buffer): Buffer {
  const encrypt = (blocks: Buffer) =>
    createCipheriv('aes-128-cbc', key, Buffer.alloc(BLOCK)).update(blocks);
  const padded = Buffer.alloc(Math.ceil(message.length / BLOCK) * BLOCK);
  message.copy(padded);
  let subkey = doubled(encrypt(Buffer.alloc(BLOCK)));
  if (padded.length > message.length) {
    padded.writeUInt8(0x80, message.length);
    subkey = doubled(subkey);
  }
  const last = padded.subarray(-BLOCK);
  last.set(last.map((byte, at) => byte ^ subkey.readUInt8(at)));
  return encrypt(padded).subarray(-BLOCK);
}

interface Session {
  devAddr: string;
  nwkSKey: string;
}

/** `battery` adds a DevStatusAns. The payload is whatever zeros decrypt to. */
export function uplink(session: Session, fCnt: number, isConfirmed: boolean, battery?: number) {
  const options = battery === undefined ? [] : [DEV_STATUS_ANS, battery, 10];
  return withOptions(session, fCnt, isConfirmed, options);
}

/** The uplink in which a relay reports an address that it does not know. */
export function relayReport(relay: Session, fCnt: number, devAddr: string) {
  const address = Buffer.from(devAddr, 'hex').reverse();
  return withOptions(relay, fCnt, false, [NOTIFY_NEW_END_DEVICE, ...address, 0xfd, 0x0b]);
}

function withOptions(session: Session, fCnt: number, isConfirmed: boolean, options: number[]) {
  const address = Buffer.from(session.devAddr, 'hex').reverse();
  const message = Buffer.concat([
    Buffer.of(isConfirmed ? 0x80 : 0x40, ...address, options.length, fCnt, fCnt >> 8, ...options),
    Buffer.of(2),
    Buffer.alloc(PAYLOAD_BYTES),
  ]);
  const b0 = Buffer.alloc(BLOCK);
  b0.writeUInt8(0x49, 0);
  address.copy(b0, 6);
  b0.writeUInt32LE(fCnt, 10);
  b0.writeUInt8(message.length, 15);
  const mic = cmac(Buffer.from(session.nwkSKey, 'hex'), Buffer.concat([b0, message]));
  return Buffer.concat([message, mic.subarray(0, 4)]);
}
