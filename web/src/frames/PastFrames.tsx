// Frames of the past, a page at a time, from now or from a time that the address keeps as `until`.
import { ChevronLeft, ChevronRight, History, RefreshCw } from 'lucide-preact';
import { useId, useLayoutEffect, useState } from 'preact/hooks';
import { api, callRaw, type Query, type Schema } from '../api/client.ts';
import { refresh } from '../api/connection.ts';
import { useQuery } from '../api/useQuery.ts';
import { setQuery } from '../app/router.ts';
import { Download } from '../history/Download.tsx';
import { isoTime, untilOfAddress } from '../history/range.ts';
import { Warnings } from '../history/Warnings.tsx';
import { dateAndTime } from '../text/format.ts';
import { Button, Empty, Loaded } from '../ui/index.ts';
import { FramesByDay } from './Rows.tsx';

const PAGE_SIZE = 50;
/** The browser holds a download in its memory. */
const CSV_ROWS_MAX = 100_000;
/** The server searches a bounded stretch for each request, which may hold no frame that fits. */
const REQUESTS_MAX = 10;

async function readPage(filter: Query, start: string | undefined, signal: AbortSignal) {
  let cursor = start;
  for (let requests = 1; ; requests++) {
    const query = { ...filter, cursor, limit: PAGE_SIZE };
    const result = await api.GET('/api/v1/history/frames', { params: { query }, signal });
    cursor = result.data?.frames.length === 0 ? result.data.cursor : undefined;
    if (!cursor || requests === REQUESTS_MAX) return result;
  }
}

/** A half-typed date is a valid one, so the list follows only when the form is sent. */
function Jump({ until }: { until: string | undefined }) {
  const id = useId();
  const [text, setText] = useState('');
  useLayoutEffect(
    () => setText(until ? dateAndTime(until).slice(0, 16).replace(' ', 'T') : ''),
    [until],
  );
  const jump = (event: Event) => {
    event.preventDefault();
    // The chosen minute belongs to the list.
    setQuery({ until: isoTime(Date.parse(text) + 59_000) });
  };
  return (
    <form class="row frame-jump" onSubmit={jump}>
      <label for={id} class="muted">
        Until
      </label>
      <input
        id={id}
        class="input"
        type="datetime-local"
        min="2000-01-01T00:00"
        max="2099-12-31T23:59"
        required
        value={text}
        onChange={(event) => setText(event.currentTarget.value)}
      />
      <Button isSubmit>Go</Button>
    </form>
  );
}

function Nothing({ page, isFirst }: { page: Schema<'PastFrames'>; isFirst: boolean }) {
  if (page.cursor) {
    return (
      <Empty icon={History} title="No frame fits so far">
        “Older” searches further back.
      </Empty>
    );
  }
  return (
    <Empty icon={History} title={isFirst ? 'The history has no such frame' : 'No older frame'}>
      Frames are kept for a week, unless the server is set up otherwise.
    </Empty>
  );
}

/** It fills a flush card. `name` begins the name of the CSV file. */
export function PastFrames({ filter: given, name }: { filter: Query; name: string }) {
  const until = untilOfAddress();
  const filter = { ...given, end: until };
  const key = JSON.stringify(filter);
  // The API pages only towards the past, so the way back is kept here.
  const [trail, setTrail] = useState({ key, cursors: [] as string[] });
  const cursors = trail.key === key ? trail.cursors : [];
  const query = useQuery((signal) => readPage(filter, cursors.at(-1), signal), [key, cursors], {
    everyMs: Number.POSITIVE_INFINITY,
    keepsPrevious: true,
  });
  const older = query.data?.cursor;
  const turn = (to: string[]) => () => {
    if (query.isLoading) return;
    setTrail({ key, cursors: to });
    scrollTo(0, 0);
  };
  const showNewest = () => {
    setTrail({ key, cursors: [] });
    setQuery({ until: undefined });
    refresh();
  };
  const csv = () => callRaw('/api/v1/history/frames/csv', { ...filter, limit: CSV_ROWS_MAX });
  return (
    <>
      <div class="toolbar">
        <Jump until={until} />
        <Button icon={RefreshCw} onClick={showNewest}>
          Newest
        </Button>
        <Download name={name} read={csv} rowsMax={CSV_ROWS_MAX} />
      </div>
      <div class="frame-gaps">
        <Warnings warnings={[query.data?.warning]} />
      </div>
      <Loaded query={query}>
        {(page) =>
          page.frames.length > 0 ? (
            <FramesByDay frames={page.frames} />
          ) : (
            <Nothing page={page} isFirst={cursors.length === 0} />
          )
        }
      </Loaded>
      {(older || cursors.length > 0) && (
        <div class="pager">
          <span class="muted">Page {cursors.length + 1}</span>
          <Button icon={ChevronLeft} isDisabled={!cursors[0]} onClick={turn(cursors.slice(0, -1))}>
            Newer
          </Button>
          <Button icon={ChevronRight} isDisabled={!older} onClick={turn([...cursors, older ?? ''])}>
            Older
          </Button>
        </div>
      )}
    </>
  );
}
