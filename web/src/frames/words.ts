// What the list and the story of a frame call its parts.
import { withoutOverrides } from '../text/direction.ts';
import { number } from '../text/format.ts';
import { asText, hexOfBase64 } from '../text/hex.ts';
import type { Tone } from '../ui/index.ts';
import type { Frame } from './useFrames.ts';

const LEVELS: Record<Frame['level'], Tone> = { good: 'good', note: 'neutral', bad: 'bad' };

export function badgeOf(frame: Frame): [label: string, tone: Tone] {
  switch (frame.outcome) {
    case 'accepted':
      if (frame.answer?.sent === false) return ['No answer', 'bad'];
      return frame.kind === 'join' ? ['Joined', 'info'] : ['Uplink', 'good'];
    case 'buffered':
      return ['Buffered', 'warning'];
    case 'repeated':
      return ['Repeated', LEVELS[frame.level]];
    case 'refused':
      return ['Refused', LEVELS[frame.level]];
    case 'unknown':
      return ['Unknown', frame.level === 'bad' ? 'warning' : 'neutral'];
  }
}

/** The best name that the frame has for its sender. */
export function senderOf(frame: Frame): string {
  const other = frame.reason === 'unknown_gateway' ? 'Unknown gateway' : 'Unknown sender';
  return frame.deviceName ?? frame.devEui ?? frame.devAddr ?? other;
}

export function titleOf(frame: Frame): string {
  const join = frame.fields?.mType === 'RejoinRequest' ? 'Rejoin-request' : 'Join-request';
  const kind = { uplink: 'Uplink', join, other: 'Frame' }[frame.kind];
  const sender = frame.deviceName ?? frame.devEui ?? frame.devAddr;
  return sender ? `${kind} from ${sender}` : kind;
}

/** Each name and value is isolated, so right-to-left text cannot reorder its neighbours. */
export function valuesOf({ values = [] }: Frame): string {
  const isolated = (text: string) => `\u2068${withoutOverrides(text)}\u2069`;
  return values.map(({ name, text }) => `${isolated(name)} ${isolated(text)}`).join(', ');
}

/** One line for the list. The verdict of an accepted uplink would repeat the other columns. */
export function summaryOf(frame: Frame): string {
  if (frame.answer?.sent === false) return frame.answer.verdict;
  if (frame.reason !== 'accepted') return frame.verdict;
  const { data, fPort, values = [] } = frame;
  if (values.length > 0) return valuesOf(frame);
  const payload = data ? `port ${fPort}: ${hexOfBase64(data)}${asText(data)}` : 'no payload';
  return `FCnt ${frame.fCnt}, ${payload}`;
}

export const windowName = (window: number) => (window === 0 ? 'Ping slot' : `RX${window}`);

/** 868100000 is "868.1 MHz". */
export function megahertz(hertz: number): string {
  return `${hertz / 1e6} MHz`;
}

export function measure(value: number | null | undefined, unit: string): string {
  return value === null || value === undefined ? '' : `${number(value)} ${unit}`.replace('-', '−');
}
