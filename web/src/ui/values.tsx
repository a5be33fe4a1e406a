// Single values: names, identifiers, ages, tags.
import { signal } from '@preact/signals';
import { serverNow } from '../api/connection.ts';
import { dateAndTime, duration } from '../text/format.ts';

/** Text that a user wrote. Right-to-left text in it cannot reorder its neighbours. */
export function Name({ value, isStrong }: { value: string; isStrong?: boolean }) {
  return <bdi class={isStrong ? 'name strong' : 'name'}>{value}</bdi>;
}

/** An EUI, an address or bytes. One click selects all of it. */
export function Hex({ value }: { value: string }) {
  return <span class={value.length > 16 ? 'hex long' : 'hex'}>{value}</span>;
}

const second = signal(0);
setInterval(() => {
  second.value += 1;
}, 1_000);

/** The age of a time, which keeps counting. */
export function Ago({
  time,
  never = 'never',
}: {
  time: string | null | undefined;
  never?: string;
}) {
  if (!time) return <span class="muted">{never}</span>;
  void second.value;
  const seconds = (serverNow() - Date.parse(time)) / 1_000;
  const age = seconds < 0 ? `in ${duration(-seconds)}` : `${duration(seconds)} ago`;
  return (
    <time class="nowrap" dateTime={time} title={dateAndTime(time)}>
      {Math.abs(seconds) < 3 ? 'just now' : age}
    </time>
  );
}

export function Tags({ tags }: { tags: Readonly<Record<string, string>> }) {
  return (
    <span class="row tight">
      {Object.entries(tags).map(([name, value]) => (
        <span key={name} class="tag">
          <bdi class="muted">{name}</bdi> <bdi>{value}</bdi>
        </span>
      ))}
    </span>
  );
}
