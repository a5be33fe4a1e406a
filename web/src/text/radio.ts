// Classes, channels and ping slots as people read them.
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
