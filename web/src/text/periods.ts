// The periods over which the history sums, and their names on an axis and in a tooltip.
import { dateAndTime, timeOfDay } from './format.ts';

export type Period = 'minute' | 'hour' | 'day';

export const PERIOD_SECONDS: Record<Period, number> = { minute: 60, hour: 3_600, day: 86_400 };
const MONTHS = 'Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec'.split(' ');

/** "2026-03-01", in UTC, where the server's days begin. */
export function utcDay(seconds: number): string {
  return new Date(seconds * 1_000).toISOString().slice(0, 10);
}

/** The period that begins at `seconds`: "2026-03-01 14:00–15:00". Without `period`, that moment. */
export function periodText(seconds: number, period?: Period): string {
  const start = dateAndTime(seconds * 1_000);
  if (!period) return start;
  if (period === 'day') {
    // The server's days begin at local midnight only in UTC.
    return start.endsWith('00:00:00') ? start.slice(0, 10) : `24 h from ${start.slice(0, 16)}`;
  }
  const end = period === 'hour' ? `–${timeOfDay((seconds + 3_600) * 1_000).slice(0, 5)}` : '';
  return start.slice(0, 16) + end;
}

/** The label of a tick on an axis whose ticks are `step` seconds apart. */
export function tickText(seconds: number, step: number, isUtc: boolean): string {
  const text = isUtc ? `${utcDay(seconds)} 00:00:00` : dateAndTime(seconds * 1_000);
  const [year = 0, month = 1, day] = text.slice(0, 10).split('-').map(Number);
  const time = text.slice(11);
  if (step >= 28 * 86_400) return month === 1 ? String(year) : (MONTHS[month - 1] ?? '');
  if (step >= 86_400 || time === '00:00:00') return `${day} ${MONTHS[month - 1]}`;
  return time.slice(0, step < 60 ? 8 : 5);
}
