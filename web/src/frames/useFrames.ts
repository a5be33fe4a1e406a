// Follows the frames of the cluster, and keeps only the newest, however many come.
import { useRef, useState } from 'preact/hooks';
import type { Query, Schema } from '../api/client.ts';
import { type StreamState, useStream } from '../api/useStream.ts';

export type Frame = Schema<'Frame'>;

interface Feed {
  /** The filter that the other fields belong to. */
  key: string;
  /** Newest first. */
  frames: readonly Frame[];
  /** All frames that have come, also those that are no longer kept. */
  received: number;
  missed: number;
  unreachable: readonly string[];
}

export interface Frames extends StreamState {
  /** `undefined` until the first answer. While paused, what was there at the pause. */
  frames: readonly Frame[] | undefined;
  /** Frames that have come during the pause. */
  waiting: number;
  missed: number;
  unreachable: readonly string[];
}

function withPage(feed: Feed, page: Schema<'FramePage'>, limit: number): Feed {
  // A stream that is opened again begins with frames that are here already.
  const known = new Set(feed.frames.map((frame) => frame.id));
  const fresh = page.frames.filter((frame) => !known.has(frame.id));
  // A node that was out of reach brings frames that are older than those of the others.
  const frames = [...fresh, ...feed.frames]
    .sort((one, other) => Date.parse(other.time) - Date.parse(one.time))
    .slice(0, limit);
  const [received, missed] = [feed.received + fresh.length, feed.missed + page.missed];
  return { ...feed, unreachable: page.unreachable, frames, received, missed };
}

export function useFrames(filter: Query, limit: number, isPaused = false): Frames {
  const key = JSON.stringify([filter, limit]);
  const [latest, setLatest] = useState<Feed>();
  const feed = latest?.key === key ? latest : undefined;
  const stream = useStream<Schema<'FramePage'>>(
    {
      path: '/api/v1/frames/stream',
      // After a break, the newest frames are worth more than the thousands before them.
      query: () => ({ ...filter, limit }),
      onItems: (pages) =>
        setLatest((last) => {
          const empty = { key, frames: [], received: 0, missed: 0, unreachable: [] };
          const add = (sum: Feed, page: Schema<'FramePage'>) => withPage(sum, page, limit);
          return pages.reduce(add, last?.key === key ? last : empty);
        }),
    },
    [key],
  );
  const shown = useRef(feed);
  if (!isPaused || shown.current?.key !== key) shown.current = feed;
  return {
    ...stream,
    frames: shown.current?.frames,
    waiting: (feed?.received ?? 0) - (shown.current?.received ?? 0),
    missed: feed?.missed ?? 0,
    unreachable: feed?.unreachable ?? [],
  };
}
