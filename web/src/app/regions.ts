// The regions that the server knows. They are read before the first view is shown.
import { api, call, type Schema } from '../api/client.ts';

let regions: readonly Schema<'RegionInfo'>[] = [];

export async function loadRegions(): Promise<void> {
  if (regions.length === 0) regions = (await call(api.GET('/api/v1/regions'))).result;
}

export const findRegion = (name?: string) => regions.find((region) => region.name === name);

export const regionOptions = () => regions.map(({ name }) => [name, name] as const);

/** What a form proposes: the API takes a missing data rate for DR0, which not every region has. */
export function usualDr(name: string, groupType: string): number {
  const region = findRegion(name) ?? regions[0];
  return (groupType === 'CLASS_B' ? region?.pingSlotDr : region?.rx2Dr) ?? 0;
}
