// Registers one device with its keys, and writes the command line that does the same.
import { ApiError, api, call } from '../../api/client.ts';
import { tern } from '../../text/command.ts';
import { parseHex } from '../../text/hex.ts';
import { keyOptions, readSession } from '../activate.ts';
import { BYTES, type HexField, hexProblem, TITLES } from './label.ts';
import type { Place } from './Placement.tsx';

export interface NewDevice extends Record<HexField, string> {
  activation: 'otaa' | 'abp' | 'joinServer';
  name: string;
  skipFcntCheck: boolean;
}

/** The fields that a kind of activation has. All but the JoinEUI are required. */
export function fieldsOf(device: NewDevice, is11: boolean): HexField[] {
  const network: HexField[] = is11 ? ['fNwkSIntKey', 'sNwkSIntKey', 'nwkSEncKey'] : ['nwkSKey'];
  if (device.activation === 'abp') return ['devEui', 'devAddr', ...network, 'appSKey'];
  if (device.activation === 'joinServer') return ['devEui', 'joinEui'];
  return ['devEui', 'joinEui', 'appKey', ...(is11 ? (['nwkKey'] as const) : [])];
}

/** Returns the device with plain digits in `fields` and nothing in the others, or throws. */
export function checked(device: NewDevice, fields: readonly HexField[]): NewDevice {
  const plain = { ...device };
  for (const field of Object.keys(BYTES) as HexField[]) {
    const text = fields.includes(field) ? device[field] : '';
    const isMissing = fields.includes(field) && field !== 'joinEui' && !text.trim();
    const problem = isMissing ? 'it is missing' : hexProblem(field, text);
    if (problem) throw new ApiError(400, `${TITLES[field]}: ${problem}`, { [field]: problem });
    plain[field] = parseHex(text) ?? '';
  }
  return plain;
}

/**
 * Writes the device and its root keys in one step. Only a global administrator may import a
 * session, so ABP takes a second step. `begun` has the DevEUIs whose first step this form has sent:
 * a repeat completes such a device if it is as the form would make it, and overwrites nothing.
 */
export async function register(device: NewDevice, place: Place, begun: Set<string>): Promise<void> {
  const { devEui, joinEui, name, appKey, nwkKey } = device;
  const isAbp = device.activation === 'abp';
  const skipFcntCheck = isAbp && device.skipFcntCheck;
  // The API has the AppKey of LoRaWAN 1.0 in `nwkKey`.
  const keys = nwkKey ? { nwkKey, appKey } : { nwkKey: appKey };
  const given = { devEui, joinEui, name, skipFcntCheck, ...place };
  const devices = [{ device: given, deviceKeys: device.activation === 'otaa' ? keys : null }];
  const send = async (options: { dryRun: boolean; newOnly: boolean }) => {
    const body = { devices, ...options };
    const report = await call(api.POST('/api/v1/devices/import-many', { body }));
    if (report.refused > 0) throw new ApiError(400, report.devices[0]?.error ?? 'it is refused');
    return report;
  };
  const taken = () =>
    new ApiError(409, `device ${devEui} is registered already`, {
      devEui: 'it is registered already',
    });

  const exists = (await send({ dryRun: true, newOnly: true })).kept > 0;
  if (exists) {
    const report = begun.has(devEui) ? await send({ dryRun: true, newOnly: false }) : undefined;
    if (!report?.unchanged || report.devices[0]?.keptFields.length) throw taken();
  } else {
    begun.add(devEui);
    if ((await send({ dryRun: false, newOnly: true })).kept > 0) throw taken();
  }
  if (!isAbp) return;
  const { devAddr, nwkSKey, fNwkSIntKey, sNwkSIntKey, nwkSEncKey, appSKey } = device;
  const network = nwkSKey ? { nwkSEncKey: nwkSKey } : { fNwkSIntKey, sNwkSIntKey, nwkSEncKey };
  const deviceActivation = { devAddr, ...network, appSKey };
  const session = exists ? await readSession(devEui, deviceActivation) : undefined;
  if (session?.isSame) return;
  if (session) throw taken();
  const params = { path: { devEui } };
  await call(api.POST('/api/devices/{devEui}/activate', { params, body: { deviceActivation } }));
}

/** Keys are left as placeholders, so that none ends up in a shell's history by a copy. */
export function commandOf(
  device: NewDevice,
  fields: readonly HexField[],
  names: { application: string; profile: string },
): string {
  const eui = parseHex(device.devEui, 8) ?? 'DEV_EUI';
  const shared = { name: device.name, ...names };
  if (device.activation !== 'abp') {
    const keys = {
      'app-key': fields.includes('appKey') && 'KEY',
      'nwk-key': fields.includes('nwkKey') && 'KEY',
    };
    const joinEui = parseHex(device.joinEui, 8);
    return tern('device add', [eui], { ...shared, 'join-eui': joinEui, ...keys });
  }
  const address = parseHex(device.devAddr, 4) ?? 'ADDRESS';
  return [
    tern('device add', [eui], { ...shared, 'skip-fcnt-check': device.skipFcntCheck }),
    tern('device activate', [eui], {
      'dev-addr': address,
      ...keyOptions(fields.includes('nwkSEncKey')),
    }),
  ].join('\n');
}
