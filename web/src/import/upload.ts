// Sends a file for its preview or its import, and follows the progress in the answer.
import { useEffect, useState } from 'preact/hooks';
import {
  ApiError,
  api,
  call,
  callRaw,
  type Query,
  type Schema,
  toApiError,
} from '../api/client.ts';
import { jsonLines } from '../api/useStream.ts';
import type { Place } from '../devices/add/Placement.tsx';
import { tern } from '../text/command.ts';

/** The server's limit. It refuses a longer file so early that a browser sees only a broken line. */
export const FILE_BYTES_MAX = 64 * 2 ** 20;
/** Lets the user finish typing before a preview sends the file again. */
const PREVIEW_DELAY_MS = 250;

export type Progress = Schema<'FileImportProgress'>;
export type Report = Schema<'FileImportReport'>;

export const NO_FLAGS = {
  newOnly: false,
  replaceKeys: false,
  replaceSession: false,
  allowKeyless: false,
  reverseEuis: false,
};
export type Flag = keyof typeof NO_FLAGS;

/** What the user has said about a file. */
export interface Choices extends Record<Flag, boolean> {
  sheet: string;
  /** Pairs of the name of a column and its field. */
  columns: readonly (readonly [name: string, field: string])[];
}

export function queryOf({ columns, ...others }: Choices, place: Place): Query {
  return {
    ...others,
    ...Object.fromEntries(columns.map(([name, field]) => [`columns[${name}]`, field])),
    defaultApplicationId: place.applicationId,
    defaultDeviceProfileId: place.deviceProfileId,
  };
}

export function commandOf(
  file: File,
  choices: Choices,
  names: { application: string; profile: string },
  keepGoing: boolean,
): string {
  return tern('device import', [file.name], {
    ...names,
    sheet: choices.sheet,
    column: choices.columns.map(([name, field]) => `${name}=${field}`),
    'new-only': choices.newOnly,
    'replace-keys': choices.replaceKeys,
    'replace-session': choices.replaceSession,
    'allow-keyless': choices.allowKeyless,
    'reverse-euis': choices.reverseEuis,
    'keep-going': keepGoing,
  });
}

export interface Upload {
  progress?: Progress;
  report?: Report;
  /** Why no report came. */
  error?: ApiError;
}

async function follow(
  path: Parameters<typeof callRaw>[0],
  file: File,
  query: Query,
  signal: AbortSignal,
  onProgress: (progress: Progress) => void,
): Promise<Report> {
  // An ended login is renewed first, because the refusal of a long body can get lost.
  await call(api.GET('/api/internal/profile', { signal }));
  const response = await callRaw(path, query, { method: 'POST', body: file, signal });
  try {
    for await (const lines of jsonLines<Progress>(response)) {
      const last = lines.at(-1);
      if (last?.report) return last.report;
      if (last) onProgress(last);
    }
  } catch (error) {
    // Browsers have different words for a broken connection.
    if (!(error instanceof TypeError)) throw error;
  }
  throw new ApiError(0, 'the connection to the node broke');
}

/**
 * Sends the file whenever `query` or `round` changes, and ends the request before. Without `query`
 * it sends nothing. A preview keeps its last report, as `previous`, until the next is there.
 */
export function useUpload(
  kind: 'preview' | 'import',
  file: File,
  query: Query | undefined,
  round: number,
): Upload & { previous?: Report } {
  const key = query ? JSON.stringify([round, query]) : '';
  const [state, setState] = useState<Upload & { key: string; previous?: Report }>({ key });
  useEffect(() => {
    if (!key) return;
    const [, query] = JSON.parse(key) as [number, Query];
    const abort = new AbortController();
    const show = (upload: Upload) => {
      if (abort.signal.aborted) return;
      setState((last) => ({ ...upload, key, previous: upload.report ?? last.previous }));
    };
    const send = () =>
      follow(`/api/v1/devices/${kind}-file`, file, query, abort.signal, (progress) =>
        show({ progress }),
      ).then(
        (report) => show({ report }),
        (error) => show({ error: toApiError(error) }),
      );
    const timer = setTimeout(send, kind === 'preview' ? PREVIEW_DELAY_MS : 0);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [kind, file, key]);
  return state.key === key ? state : { previous: state.previous };
}
