// Classes, channels and ping slots as people read them, and each region's usual data rates.
import { timeSpan } from './format.ts';

/** `CLASS_B` is "Class B". */
export const className = (name: string) => name.replace('CLASS_', 'Class ');

/** The frequency 0 stands for the region's default. */
export function channelText(dr: number, hertz: number): string {
  return `DR${dr} on ${hertz === 0 ? 'the region’s frequency' : `${hertz / 1e6} MHz`}`;
}

export const pingSlotText = (periodicity: number) => `About every ${2 ** periodicity} s`;

/** The limits of RejoinParamSetupReq. Source: LoRaWAN 1.1 §5.14. */
export const rejoinTime = (maxTimeN: number) => timeSpan(2 ** (maxTimeN + 10));
export const rejoinCount = (maxCountN: number) => 2 ** (maxCountN + 4);

/** Where they differ from EU868's. Source: src/protocol/lorawan/region. */
const USUAL_RATES: Record<string, [rx2: number, pingSlot: number]> = {
  US915: [8, 8],
  AU915: [8, 8],
  AS923: [2, 3],
  IN865: [2, 4],
  CN470: [0, 2],
};

/** What a form proposes: the API takes a missing data rate for DR0, which not every region has. */
export function usualDr(region: string, groupType: string): number {
  const [rx2, pingSlot] = USUAL_RATES[region.replace(/_\d$/, '')] ?? [0, 3];
  return groupType === 'CLASS_B' ? pingSlot : rx2;
}
