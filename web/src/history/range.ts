// The stretch of time that graphs show. The address keeps it as `range` and `until`.
import { serverNow } from '../api/connection.ts';
import { queryParam } from '../app/router.ts';
import type { Period } from '../text/periods.ts';

const DAY = 86_400;
/** How long the server keeps the sums of each period, in seconds. */
const KEPT: Record<Period, number> = { minute: 2 * DAY, hour: 8 * DAY, day: 400 * DAY };

/** The first of `periods` that is still kept is shown. */
export const RANGES = {
  hour: { label: 'Hour', seconds: 3_600, periods: ['minute'] },
  day: { label: 'Day', seconds: DAY, periods: ['hour'] },
  week: { label: 'Week', seconds: 7 * DAY, periods: ['hour', 'day'] },
  month: { label: 'Month', seconds: 30 * DAY, periods: ['day'] },
  year: { label: 'Year', seconds: 365 * DAY, periods: ['day'] },
} as const;

export type RangeName = keyof typeof RANGES;
export const RANGE_NAMES = Object.keys(RANGES) as RangeName[];

export interface Range {
  name: RangeName;
  period: Period;
  /** Where the range ends, if not now. */
  until: string | undefined;
  /** The `until` of the range before this one, if that is still kept. */
  earlier: string | undefined;
  /** The `until` of the next range; `undefined` is now. */
  later: string | undefined;
}

/** Like `2026-03-01T14:00:00Z`. */
export function isoTime(milliseconds: number): string {
  return `${new Date(milliseconds).toISOString().slice(0, 19)}Z`;
}

/** The time in the address, unless it is none, or lies where the server has no history. */
export function untilOfAddress(): string | undefined {
  const time = Date.parse(queryParam('until'));
  return time > 0 && time < 2 ** 32 * 1_000 ? isoTime(time) : undefined;
}

export function rangeNameOfAddress(): RangeName | undefined {
  return RANGE_NAMES.find((name) => name === queryParam('range'));
}

export function rangeOfAddress(name: RangeName): Range {
  const { seconds, periods } = RANGES[name];
  const [now, until, length] = [serverNow(), untilOfAddress(), seconds * 1_000];
  const end = until ? Date.parse(until) : now;
  const kept = (start: number) => periods.find((one) => now - start <= KEPT[one] * 1_000);
  return {
    name,
    period: kept(end - length) ?? periods.at(-1) ?? 'day',
    until,
    earlier: kept(end - 2 * length) && isoTime(end - length),
    later: end + 1.5 * length < now ? isoTime(end + length) : undefined,
  };
}

export function rangeQuery({ name, period, until }: Range) {
  return { last: `${RANGES[name].seconds / 3_600}h`, resolution: period, end: until };
}
