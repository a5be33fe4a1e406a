// Reads vendors' profiles from the files of a folder, as `tern profile import` does.
// Source: the layout of `vendors/` in chirpstack/chirpstack-device-profiles.
import { parse } from 'smol-toml';
import type { Schema } from '../api/client.ts';

type DeviceProfile = Schema<'DeviceProfileInput'>;
type Numbers = Partial<Record<string, number>>;

interface Tables {
  vendor: { id?: string; name: string; vendor_id?: number };
  device: {
    id?: string;
    name: string;
    description?: string;
    firmware?: { version: string; profiles: string[]; codec?: string }[];
  };
  profile: {
    region?: string;
    mac_version: NonNullable<DeviceProfile['macVersion']>;
    reg_params_revision: NonNullable<DeviceProfile['regParamsRevision']>;
    supports_otaa?: boolean;
    supports_class_b?: boolean;
    supports_class_c?: boolean;
    abp?: Numbers;
    class_b?: Numbers;
    class_c?: Numbers;
  };
}

const FILE_BYTES_MAX = 1 << 20;
const DEVICE_FILE = /^(.*\/|)devices\/[^/]+\.toml$/;

const regionName = (text = '') =>
  text.toUpperCase().replaceAll('-', '_').replace('AS923_1', 'AS923');

function radioOf(profile: Tables['profile']) {
  const { abp = {}, class_b: classB = {}, class_c: classC = {} } = profile;
  return {
    macVersion: profile.mac_version,
    regParamsRevision: profile.reg_params_revision,
    supportsOtaa: profile.supports_otaa ?? false,
    supportsClassB: profile.supports_class_b ?? false,
    classBTimeout: classB.timeout_secs ?? 0,
    classBPingSlotPeriodicity: classB.ping_slot_periodicity ?? classB.ping_slot_nb_k ?? 0,
    classBPingSlotDr: classB.ping_slot_dr ?? 0,
    classBPingSlotFreq: classB.ping_slot_freq ?? 0,
    supportsClassC: profile.supports_class_c ?? false,
    classCTimeout: classC.timeout_secs ?? 0,
    abpRx1Delay: abp.rx1_delay ?? 0,
    abpRx1DrOffset: abp.rx1_dr_offset ?? 0,
    abpRx2Dr: abp.rx2_dr ?? 0,
    abpRx2Freq: abp.rx2_freq ?? 0,
  };
}

function suffixOf({ supports_class_b, supports_class_c, supports_otaa }: Tables['profile']) {
  const classes = [supports_class_b && 'B', supports_class_c && 'C'].filter(Boolean).join(' and ');
  return (classes && ` class ${classes}`) + (supports_otaa ? '' : ' ABP');
}

/** The profiles for one region, and why some files could not be read. */
export async function readVendors(files: readonly File[], region: string) {
  const byPath = new Map(files.map((file) => [file.webkitRelativePath, file]));
  const [profiles, failures] = [[] as DeviceProfile[], new Set<string>()];
  const text = (path: string) => {
    const file = byPath.get(path);
    if (!file) throw new Error(`${path} is missing`);
    if (file.size > FILE_BYTES_MAX) throw new Error(`${path} is larger than 1 MiB`);
    return file.text();
  };
  const table = async <K extends keyof Tables>(path: string, name: K) => {
    const source = await text(path);
    try {
      const found = parse(source)[name] as Record<string, unknown> | undefined;
      if (found && (name === 'profile' || found.name)) return found as Tables[K];
    } catch (error) {
      throw new Error(`${path}: ${(error as Error).message.split('\n')[0]}`);
    }
    throw new Error(`${path} lacks [${name}] or its name`);
  };
  const readDevice = async (path: string, folder: string) => {
    const vendor = await table(`${folder}vendor.toml`, 'vendor');
    const device = await table(path, 'device');
    const maker = { id: vendor.id ?? '', name: vendor.name, vendorId: vendor.vendor_id ?? 0 };
    for (const { version, profiles: names, codec } of device.firmware ?? []) {
      for (const name of names) {
        const profile = await table(`${folder}profiles/${name}`, 'profile');
        if (regionName(profile.region) !== region) continue;
        profiles.push({
          ...radioOf(profile),
          name: `${vendor.name} ${device.name} ${version} ${region}${suffixOf(profile)}`,
          description: device.description ?? '',
          deviceId: device.id ?? '',
          firmwareVersion: version,
          model: { name: device.name, vendor: maker },
          region: region as NonNullable<DeviceProfile['region']>,
          payloadCodecRuntime: codec ? 'JS' : 'NONE',
          payloadCodecScript: codec ? await text(`${folder}codecs/${codec}`) : '',
        });
      }
    }
  };
  for (const path of [...byPath.keys()].sort()) {
    const folder = DEVICE_FILE.exec(path)?.[1];
    if (folder === undefined || folder.endsWith('/example-vendor/')) continue;
    await readDevice(path, folder).catch((error: Error) => failures.add(error.message));
  }
  return { profiles, failures: [...failures] };
}
