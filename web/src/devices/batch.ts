// Moves or deletes any number of devices, in batches of the size that the API takes.
import { api, call, type Schema } from '../api/client.ts';
import type { Filter } from './Filters.tsx';

const BATCH_MAX = 256;
const PAGE_MAX = 1_000;

export interface Selection {
  /** DevEUIs, or all that a filter finds. */
  devices: readonly string[] | { filter: Filter; total: number };
  /** The tenant of the devices, if it is known to be one. */
  tenant: string | undefined;
}

export type Report = Omit<Schema<'BatchReport'>, 'dryRun'>;
export type Send = (devEuis: string[], dryRun: boolean) => Promise<Report>;

/** The sum of the reports about the first `done` devices. */
export interface Progress extends Report {
  done: number;
}

export const START: Progress = {
  done: 0,
  changed: 0,
  unchanged: 0,
  activated: 0,
  queued: 0,
  refused: [],
  warnings: [],
};

export function sizeOf({ devices }: Selection): number {
  return 'total' in devices ? devices.total : devices.length;
}

/** Fixes the selection as a list, so that the change concerns exactly what the preview did. */
export async function collect(
  { devices }: Selection,
  signal: AbortSignal,
  onProgress: (done: number) => void,
): Promise<string[]> {
  if (!('total' in devices)) return [...devices];
  const found = new Set<string>();
  for (let offset = 0; ; offset += PAGE_MAX) {
    const query = { ...devices.filter, orderBy: 'DEV_EUI', limit: PAGE_MAX, offset };
    const { result } = await call(api.GET('/api/v1/devices', { params: { query }, signal }));
    for (const { devEui } of result) found.add(devEui);
    onProgress(found.size);
    if (result.length < PAGE_MAX) return [...found];
  }
}

/** The application that the devices must still be in, if they were selected by it. */
export function sourceOf({ devices }: Selection): string | undefined {
  return 'total' in devices ? devices.filter.applicationId : undefined;
}

/** Counts missing devices as unchanged: a deletion whose answer was lost has taken them. */
export function withoutMissing(report: Report): Report {
  const refused = report.refused.filter(({ reason }) => !reason.startsWith('there is no device'));
  const unchanged = report.unchanged + report.refused.length - refused.length;
  return { ...report, unchanged, refused };
}

/** Yields the progress after each batch, beginning behind `from`. */
export async function* batches(
  devEuis: readonly string[],
  from: Progress,
  send: (batch: string[]) => Promise<Report>,
): AsyncGenerator<Progress> {
  for (let sum = from; sum.done < devEuis.length;) {
    const batch = devEuis.slice(sum.done, sum.done + BATCH_MAX);
    const report = await send(batch);
    sum = {
      done: sum.done + batch.length,
      changed: sum.changed + report.changed,
      unchanged: sum.unchanged + report.unchanged,
      activated: sum.activated + report.activated,
      queued: sum.queued + report.queued,
      refused: sum.refused.concat(report.refused),
      warnings: [...new Set(sum.warnings.concat(report.warnings))],
    };
    yield sum;
  }
}
