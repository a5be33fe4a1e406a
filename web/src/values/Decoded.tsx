// The first values of a decoded object in one line.
import './values.css';
import { Name } from '../ui/index.ts';
import { type Value, valueText } from './value.tsx';

const SHOWN_MAX = 6;
const LETTERS_MAX = 40;

/** `{a: {b: 1}}` is `[['a_b', 1]]`, with the keys that the server gives them. */
function flattened(value: unknown, path = ''): [key: string, value: unknown][] {
  if (value === null) return [];
  if (typeof value !== 'object') return [[path, value]];
  return Object.entries(value).flatMap(([name, one]) =>
    flattened(one, path ? `${path}_${name}` : name),
  );
}

export function hasValues(object: unknown): boolean {
  return flattened(object ?? null).length > 0;
}

const cut = (text: string) => (text.length > LETTERS_MAX ? `${text.slice(0, LETTERS_MAX)}…` : text);

/** The names and units come from `known`. */
export function Decoded({ object, known = [] }: { object: unknown; known?: readonly Value[] }) {
  const all = flattened(object);
  return (
    <span class="decoded">
      {all.slice(0, SHOWN_MAX).map(([key, value]) => {
        const { name = key, unit = '' } = known.find((one) => one.key === key) ?? {};
        const isFraction = typeof value === 'number' && !Number.isInteger(value);
        const text = cut(String(isFraction ? Number(value.toPrecision(12)) : value));
        const number = Number.isFinite(Number.parseFloat(text)) ? Number(value) : null;
        return (
          <span key={key}>
            <span class="muted">
              <Name value={cut(name)} />
            </span>{' '}
            <span class="value">
              <Name value={valueText({ text, number, unit })} />
            </span>
          </span>
        );
      })}
      {all.length > SHOWN_MAX && <span class="muted">{`and ${all.length - SHOWN_MAX} more`}</span>}
    </span>
  );
}
