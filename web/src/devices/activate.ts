// Finds out what an attempt to activate a device has done, if its answer was lost.
import { api, call } from '../api/client.ts';

export interface SessionKeys {
  devAddr: string;
  nwkSEncKey: string;
  appSKey: string;
}

/**
 * Reads the session of a device, and compares it with `wanted`. A second activation with the same
 * keys would set the uplink counter back, and old frames would be accepted again.
 */
export async function readSession(devEui: string, wanted: SessionKeys) {
  const params = { path: { devEui } };
  const read = await call(api.GET('/api/devices/{devEui}/activation', { params }));
  const session = read.deviceActivation;
  if (!session) return undefined;
  const names = ['devAddr', 'nwkSEncKey', 'appSKey'] as const;
  return { isSame: names.every((name) => session[name] === wanted[name]), fCntUp: session.fCntUp };
}
