// The application layer packages of a device profile: their names, versions and options.
import type { Schema } from '../api/client.ts';
import type { CommandOptions } from '../text/command.ts';

export type Packages = Schema<'AppLayerParams'>;

/** Each with the API's names of no version, version 1 and version 2. The small v is ChirpStack's. */
export const PACKAGES = [
  {
    id: 'ts003',
    title: 'Clock sync',
    versions: ['TS003_NOT_IMPLEMENTED', 'TS003_V100', 'TS003_v200'],
  },
  {
    id: 'ts004',
    title: 'Fragmentation',
    versions: ['TS004_NOT_IMPLEMENTED', 'TS004_V100', 'TS004_V200'],
  },
  {
    id: 'ts005',
    title: 'Multicast setup',
    versions: ['TS005_NOT_IMPLEMENTED', 'TS005_V100', 'TS005_V200'],
  },
] as const;
type Id = (typeof PACKAGES)[number]['id'];

export const NO_PACKAGES: Packages = {
  ts003Version: 'TS003_NOT_IMPLEMENTED',
  ts003FPort: 202,
  ts004Version: 'TS004_NOT_IMPLEMENTED',
  ts004FPort: 201,
  ts005Version: 'TS005_NOT_IMPLEMENTED',
  ts005FPort: 200,
};

/** 1 or 2, or 0 if the package is not implemented. */
export const versionNumber = (name: string) => Number(/_v(\d)/i.exec(name)?.[1] ?? 0) as 0 | 1 | 2;

export function packagesText(packages: Packages): string {
  return PACKAGES.flatMap(({ id }) => {
    const version = versionNumber(packages[`${id}Version`]);
    return version ? `${id.toUpperCase()} v${version} on port ${packages[`${id}FPort`]}` : [];
  }).join(', ');
}

export function packageOptions(now: Packages, old: Packages) {
  const options: Pick<CommandOptions<'profile update'>, Id | `${Id}-fport`> = {};
  for (const { id } of PACKAGES) {
    const [version, port] = [`${id}Version`, `${id}FPort`] as const;
    if (now[version] !== old[version]) options[id] = versionNumber(now[version]) || 'none';
    if (now[port] !== old[port]) options[`${id}-fport`] = now[port];
  }
  return options;
}
