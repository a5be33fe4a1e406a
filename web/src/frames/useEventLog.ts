// Keeps the newest events that fit a filter. After the first read it searches only what is new.
import { useRef } from 'preact/hooks';
import { api } from '../api/client.ts';
import { type QueryState, useQuery } from '../api/useQuery.ts';
import type { DeviceEvent } from '../devices/events.ts';

export interface EventFilter {
  limit: number;
  devEui?: string;
  event?: string;
  tenantId?: string | undefined;
  /** Only events below this sequence number. */
  before?: number | undefined;
}

export interface EventLog {
  /** Newest first. */
  events: readonly DeviceEvent[];
  /** The `before` of the next page; 0 if there is no older event. */
  older: number;
}

export function useEventLog(filter: EventFilter, everyMs: number): QueryState<EventLog> {
  const key = JSON.stringify(filter);
  const kept = useRef<EventLog & { key: string; newest: number }>(undefined);
  const read = async (signal: AbortSignal) => {
    const get = (query: Partial<EventFilter> & { after?: number | undefined }) =>
      api.GET('/api/v1/events', { params: { query: { ...query, newestFirst: true } }, signal });
    // The newest event of any device says up to where this search reaches.
    const top = await get({ limit: 1, before: filter.before });
    if (!top.data) return { ...top, data: undefined };
    const newest = top.data.events[0]?.sequence ?? 0;
    const last = kept.current?.key === key ? kept.current : undefined;
    const page = await get({ ...filter, after: last?.newest, before: newest + 1 });
    if (!page.data) return { ...page, data: undefined };
    const earlier = page.data.next ? undefined : last;
    const all: DeviceEvent[] = [...page.data.events, ...(earlier?.events ?? [])];
    const events = all.slice(0, filter.limit);
    const older = all.length > events.length ? events.at(-1)?.sequence : earlier?.older;
    const log = { key, newest, events, older: older ?? page.data.next ?? 0 };
    if (!signal.aborted) kept.current = log;
    return { ...page, data: log };
  };
  return useQuery<EventLog>(read, [key], {
    everyMs: filter.before ? Number.POSITIVE_INFINITY : everyMs,
  });
}
