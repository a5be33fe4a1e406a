// Chooses the range on which graphs open if the address names none: one that has data.
import { useEffect, useRef, useState } from 'preact/hooks';
import { call } from '../api/client.ts';
import { type RangeName, rangeNameOfAddress, rangeOfAddress, rangeQuery } from './range.ts';
import type { Graph, Source } from './sources.ts';

/** The periods that have data, counted back from the last one, the oldest first. */
function agesOfData({ times, series }: Graph): number[] {
  return times.flatMap((_, at) =>
    series.some((one) => one.values[at]) ? [times.length - 1 - at] : [],
  );
}

async function rangeWithData(source: Source, signal: AbortSignal): Promise<RangeName> {
  const read = (name: RangeName) => call(source.graph(rangeQuery(rangeOfAddress(name)), signal));
  const day = await read('day');
  // Each further read would wait for the missing nodes again.
  if (day.missing.length > 0) return 'day';
  const [hours] = agesOfData(day);
  if (hours !== undefined) {
    // What began within the last two hours would be only one or two bars of a day.
    return hours <= 1 && agesOfData(await read('hour')).length > 0 ? 'hour' : 'day';
  }
  const days = agesOfData(await read('year')).at(-1);
  if (days === undefined) return 'day';
  return days < 7 ? 'week' : days < 30 ? 'month' : 'year';
}

/** Returns `undefined` while it looks. It chooses once, so the range does not change by itself. */
export function useRangeName(source: Source): RangeName | undefined {
  const named = rangeNameOfAddress();
  const [found, setFound] = useState<RangeName>();
  const first = useRef(source);
  useEffect(() => {
    if (named) return;
    const abort = new AbortController();
    // The graph's own query reports an error, and tries again.
    void rangeWithData(first.current, abort.signal)
      .catch(() => 'day' as const)
      .then((name) => abort.signal.aborted || setFound(name));
    return () => abort.abort();
  }, [named]);
  return named ?? found;
}
