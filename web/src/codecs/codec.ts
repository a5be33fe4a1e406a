// The codec of a device profile: its kinds, its template, and who may change it.
import type { Schema } from '../api/client.ts';
import { isAdmin, may, profile } from '../app/session.ts';

export type Profile = Schema<'DeviceProfile'>;
export type Codec = Pick<Profile, 'payloadCodecRuntime' | 'payloadCodecScript'>;

/** An error that the server has found in a line of `script`. */
export interface ScriptError {
  script: string;
  line: number;
  message: string;
}

export const RUNTIMES = [
  ['NONE', 'None'],
  ['CAYENNE_LPP', 'Cayenne LPP'],
  ['JS', 'JavaScript'],
] as const;

export const TEMPLATE = `// Decodes an uplink: 00 d7 is 21.5 °C.
function decodeUplink({ bytes, fPort, variables }) {
  if (bytes.length < 2) {
    return { errors: ['two bytes are needed'] };
  }
  const tenths = Buffer.from(bytes).readInt16BE(0);
  return { data: { temperature: tenths / 10 } };
}

// Encodes a downlink, like {"open": true}.
function encodeDownlink({ data, variables }) {
  return { bytes: [data.open ? 1 : 0], fPort: 2 };
}
`;

export const runtimeName = (runtime: string) => RUNTIMES.find(([one]) => one === runtime)?.[1];

export function codecOf({ payloadCodecRuntime, payloadCodecScript }: Profile): Codec {
  return { payloadCodecRuntime, payloadCodecScript };
}

export function mayChange({ id, tenantId }: Profile): boolean {
  if (profile.value?.deviceProfiles.some((one) => one.deviceProfileId === id)) return true;
  return tenantId ? may('devices', tenantId) : isAdmin.value;
}
