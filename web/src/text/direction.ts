// Keeps what users wrote from changing the direction of the sentence around it.
// Source: Unicode Standard Annex #9, sections 2 and 3.3.

/** A closed isolate, which has no effect outside itself, or else one directional control. */
const CONTROLS = /[\u2066-\u2068][^\u2066-\u2069\n]*\u2069|[\u202a-\u202e\u2066-\u2069]/g;
const RTL = '[\\u0590-\\u08ff\\u200f\\ufb1d-\\ufdff\\ufe70-\\ufefc]';
const RTL_START = new RegExp(`^\\P{L}*${RTL}`, 'u');
/** The end of a right-to-left name that would change places with the next number or name. */
const RTL_END = new RegExp(`${RTL}(?=[”"'\`):,;]+ \\P{L}*(\\d|${RTL}))`, 'gu');
const LTR_MARK = '\u200e';

/** Replaces the controls that would act on the rest of the line. */
export function withoutOverrides(text: string, replacement = ''): string {
  return text.replace(CONTROLS, (found) => (found.length > 1 ? found : replacement));
}

/** Keeps the order of an English sentence that has Hebrew or Arabic names in it. */
export function leftToRight(text: string): string {
  return (RTL_START.test(text) ? LTR_MARK : '') + text.replace(RTL_END, `$&${LTR_MARK}`);
}
