// Numbers, sizes, times and bytes as people read them.
import { leftToRight } from './direction.ts';

const numbers = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });
const fractions = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 });

/** Compares names so that "Room 2" comes before "room 10". */
export const naturalOrder = new Intl.Collator('en', { numeric: true }).compare;

export function number(value: number): string {
  return numbers.format(value);
}

/** "−97.5 dBm". A value below 1 keeps two digits that count: "0.042 %". */
export function amount(value: number, unit?: string): string {
  const digits = Math.abs(value) < 1 ? fractions.format(value) : number(value);
  return `${digits.replace('-', '−')}${unit ? ` ${unit}` : ''}`;
}

/** "1 device", "1,200 devices". */
export function count(value: number, one: string, many = `${one}s`): string {
  return `${number(value)} ${value === 1 ? one : many}`;
}

/** "3 of 1,200". */
export function share(part: number, all: number): string {
  return `${number(part)} of ${number(all)}`;
}

export function size(bytes: number): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  const power = Math.min(Math.floor(Math.log10(Math.max(bytes, 1)) / 3), units.length - 1);
  return `${number(bytes / 1000 ** power)} ${units[power]}`;
}

/** In its largest unit: "40 s", "3 min", "5 h", "12 days". */
export function duration(seconds: number): string {
  if (seconds < 60) return `${Math.floor(seconds)} s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3_600)} h`;
  return `${Math.floor(seconds / 86_400)} days`;
}

/** In its two largest units, for a time that people plan by: "1 h 59 min". */
export function timeSpan(seconds: number): string {
  const whole = Math.max(Math.round(seconds), 0);
  if (whole < 60) return duration(whole);
  const [unit, smaller] = whole < 3_600 ? [60, 1] : whole < 172_800 ? [3_600, 60] : [86_400, 3_600];
  const rest = whole % unit;
  return rest < smaller ? duration(whole) : `${duration(whole)} ${duration(rest)}`;
}

const two = (value: number) => String(value).padStart(2, '0');

/** "14:03:09", in the browser's time zone. */
export function timeOfDay(time: string | number): string {
  const date = new Date(time);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map(two).join(':');
}

/** "2026-03-01 14:03:09", in the browser's time zone. */
export function dateAndTime(time: string | number): string {
  const date = new Date(time);
  const day = [date.getFullYear(), date.getMonth() + 1, date.getDate()].map(two).join('-');
  return `${day} ${timeOfDay(time)}`;
}

/** A time in running text. The value of an option like `--since` must stay as it is. */
const UTC_TIME = /(?<= (?:since|until|at) )\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g;

/** The server's messages begin in lower case, have no full stop, and tell the time in UTC. */
export function sentence(message: string): string {
  const plain = message.replace(/ \(os error \d+\)/g, '');
  const text = plain.replace(UTC_TIME, (time) => (Date.parse(time) ? dateAndTime(time) : time));
  const isName = /^[a-z][a-z\d]*[A-Z.:@_]/.test(text);
  const start = isName ? text : text.charAt(0).toUpperCase() + text.slice(1);
  return leftToRight(/[.!?]$/.test(start) ? start : `${start}.`);
}

export const lowerCase = <T extends string>(text: T) => text.toLowerCase() as Lowercase<T>;
