// How a decoded value is written, and which values get a column in a list of devices.
import './values.css';
import { TriangleAlert } from 'lucide-preact';
import type { Schema } from '../api/client.ts';
import { dateAndTime, naturalOrder } from '../text/format.ts';
import { type Column, Name } from '../ui/index.ts';

export type Value = Schema<'DeviceValue'>;
type Device = Schema<'DeviceSummary'>;

/** The keys that the map shows already. */
const POSITION = /(^|_)(lat|latitude|lon|lng|longitude)$/i;

/** "−18.5 °C". It keeps the digits that the codec has written. */
export function valueText({ text, number, unit }: Pick<Value, 'text' | 'number' | 'unit'>): string {
  if (number === null) return text;
  return `${text.replace(/^-/, '−')}${unit && ` ${unit}`}`;
}

export function ValueText({ value }: { value: Value }) {
  const { isOutOfRange, time } = value;
  return (
    <span
      class={isOutOfRange ? 'value toned tone-bad' : 'value'}
      title={time ? dateAndTime(time) : undefined}
    >
      {isOutOfRange && <TriangleAlert size={14} role="img" aria-label="Out of range" />}
      <Name value={valueText(value)} />
    </span>
  );
}

/** One value for each key, those first that have a name or a unit, then the most common. */
export function commonValues(devices: readonly Device[]): Value[] {
  const found = new Map<string, { value: Value; devices: number }>();
  for (const value of devices.flatMap((one) => one.values)) {
    const known = found.get(value.key) ?? { value, devices: 0 };
    found.set(value.key, { ...known, devices: known.devices + 1 });
  }
  const isNamed = ({ name, key, unit }: Value) => Number(name !== key || unit !== '');
  return [...found.values()]
    .sort(
      (a, b) =>
        isNamed(b.value) - isNamed(a.value) ||
        b.devices - a.devices ||
        naturalOrder(a.value.key, b.value.key),
    )
    .map((one) => one.value);
}

export function withoutPosition(values: readonly Value[]): Value[] {
  return values.filter((one) => !POSITION.test(one.key));
}

/** For devices of many models, whose values have too few columns in common. */
function mixedColumn(most: number): Column<Device> {
  const cell = (device: Device) => {
    const values = withoutPosition(commonValues([device])).slice(0, most);
    return (
      values.length > 0 && (
        <span class="decoded">
          {values.map((one) => (
            <span key={one.key}>
              <span class="muted">
                <Name value={one.name} />
              </span>{' '}
              <ValueText value={one} />
            </span>
          ))}
        </span>
      )
    );
  };
  return { title: 'Values', cell };
}

export function valueColumns(devices: readonly Device[], most: number): Column<Device>[] {
  const chosen = withoutPosition(commonValues(devices)).slice(0, most);
  const isLeftOut = ({ values }: Device) =>
    withoutPosition(values).length > 0 &&
    !values.some((one) => chosen.some(({ key }) => key === one.key));
  if (devices.some(isLeftOut)) return [mixedColumn(Math.ceil(most / 2))];
  return chosen.map(({ key, name }) => ({
    id: `value ${key}`,
    title: name,
    kind: 'number',
    cell: ({ values }) => {
      const value = values.find((one) => one.key === key);
      return value && <ValueText value={value} />;
    },
  }));
}
