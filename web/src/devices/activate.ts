// The keys of a session, and what an attempt to activate has done if its answer was lost.
import { api, call } from '../api/client.ts';
import { type CommandOptions, keyPlaceholders } from '../text/command.ts';

export interface SessionKeys {
  devAddr: string;
  nwkSEncKey: string;
  appSKey: string;
  fNwkSIntKey?: string;
  sNwkSIntKey?: string;
}

type KeyOption = Extract<keyof CommandOptions<'device activate'>, `${string}-key`>;
type KeyName = [name: Exclude<keyof SessionKeys, 'devAddr'>, label: string, option: KeyOption];

/** The keys of a session of LoRaWAN 1.1, or else of 1.0. */
export function sessionKeysOf(is11: boolean): KeyName[] {
  const appSKey: KeyName = ['appSKey', 'AppSKey', 'app-s-key'];
  if (!is11) return [['nwkSEncKey', 'NwkSKey', 'nwk-s-key'], appSKey];
  return [
    ['fNwkSIntKey', 'FNwkSIntKey', 'f-nwk-s-int-key'],
    ['sNwkSIntKey', 'SNwkSIntKey', 's-nwk-s-int-key'],
    ['nwkSEncKey', 'NwkSEncKey', 'nwk-s-enc-key'],
    appSKey,
  ];
}

/** The options of `tern device activate` for these keys, with placeholders. */
export function keyOptions(is11: boolean) {
  return keyPlaceholders(sessionKeysOf(is11).map(([, , option]) => option));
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
  const names = Object.keys(wanted) as (keyof SessionKeys)[];
  return { isSame: names.every((name) => session[name] === wanted[name]), fCntUp: session.fCntUp };
}
