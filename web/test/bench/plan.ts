// The simulated network, as numbers that the server's registry and the gateways' thread share.

export interface Plan {
  devices: number;
  gateways: number;
  /** The nodes' UDP ports. Gateway `n` sends to port `n` modulo their number. */
  ports: readonly number[];
}

/** The load of the parts `live` and `answers`. */
export const FRAMES_PER_S = 200;

export type Role = 'active' | 'silent' | 'unheard';

/** Of 20 devices, 9 send, one sends once and falls silent, and 10 are never heard. */
export function roleOf(device: number): Role {
  if (device % 2 === 1) return 'unheard';
  return device % 20 === 10 ? 'silent' : 'active';
}

export function devicesIn(plan: Plan, role: Role): number[] {
  return Array.from({ length: plan.devices }, (_, n) => n).filter((n) => roleOf(n) === role);
}

export const hasLowBattery = (device: number) => device % 50 === 4;

/** The last of every 50 gateways never connects. */
export const connects = (gateway: number) => gateway % 50 !== 49;

const hex = (value: number, digits: number) => value.toString(16).padStart(digits, '0');

/** Multiplying by an odd number shuffles, so that names and DevEUIs have different orders. */
export const devEui = (device: number) => `70b3d57e${hex(Math.imul(device, 0x9e3779b1) >>> 0, 8)}`;
export const deviceName = (device: number) => `meter-${String(device).padStart(6, '0')}`;
export const devAddr = (device: number) => `01${hex(device, 6)}`;
/** The device's AppKey and both of its session keys. */
export const keyOf = (device: number) => `00112233445566778899aabb${hex(device, 8)}`;
export const gatewayId = (gateway: number) => `0016c001${hex(gateway, 8)}`;
