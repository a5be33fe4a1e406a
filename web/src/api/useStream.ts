// Follows a stream of the API (one JSON value a line), and opens it again when it breaks.
import { useEffect, useRef, useState } from 'preact/hooks';
import { ApiError, callRaw } from './client.ts';
import { isVisible } from './connection.ts';

const RETRY_MS = 2_000;
/** The server sends an empty line every 15 s. A stream that is quiet for longer is dead. */
const SILENCE_MAX_MS = 40_000;

/** Yields the values of a body of JSON lines, as many at a time as have arrived. */
export async function* jsonLines<T>(response: Response): AsyncGenerator<T[]> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  while (reader) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split('\n');
    rest = lines.pop() ?? '';
    yield lines.filter((line) => line.trim()).map((line) => JSON.parse(line) as T);
  }
}

export interface StreamState {
  isOpen: boolean;
  error?: ApiError | undefined;
}

export interface StreamOptions<T> {
  path: Parameters<typeof callRaw>[0];
  /** Called at each opening, so that it can name the position after which to go on. */
  query: () => Parameters<typeof callRaw>[1];
  onItems: (items: T[]) => void;
  onOpen?: () => void;
  isEnabled?: boolean;
}

/** The server ends a stream with a line that has only the field `error`. */
function isFailure(item: unknown): item is { error: string } {
  const keys = Object.keys(Object(item));
  return keys.length === 1 && keys[0] === 'error';
}

async function follow<T>(options: () => StreamOptions<T>, stop: AbortSignal, onOpen: () => void) {
  const abort = new AbortController();
  const end = () => abort.abort();
  let silence = setTimeout(end, SILENCE_MAX_MS);
  stop.addEventListener('abort', end);
  try {
    const response = await callRaw(options().path, options().query(), { signal: abort.signal });
    onOpen();
    for await (const items of jsonLines<T>(response)) {
      clearTimeout(silence);
      silence = setTimeout(end, SILENCE_MAX_MS);
      const values = items.filter((item) => !isFailure(item));
      if (values.length > 0) options().onItems(values);
      const failure = (items as unknown[]).find(isFailure);
      if (failure) throw new ApiError(503, failure.error);
    }
  } finally {
    clearTimeout(silence);
    stop.removeEventListener('abort', end);
    end();
  }
}

/**
 * A hidden tab closes its streams, because a browser opens only six connections to one server.
 * A change of `key` opens the stream anew.
 */
export function useStream<T>(options: StreamOptions<T>, key: readonly unknown[]): StreamState {
  const [state, setState] = useState<StreamState>({ isOpen: false });
  const latest = useRef(options);
  latest.current = options;
  const keyText = (options.isEnabled ?? true) && isVisible.value ? JSON.stringify(key) : '';

  useEffect(() => {
    if (!keyText) return;
    const stop = new AbortController();
    const opened = () => {
      setState({ isOpen: true });
      latest.current.onOpen?.();
    };
    void (async () => {
      while (!stop.signal.aborted) {
        const thrown = await follow(() => latest.current, stop.signal, opened).catch((e) => e);
        if (stop.signal.aborted) return;
        const error = thrown instanceof ApiError ? thrown : undefined;
        setState({ isOpen: false, error });
        if (error && !error.isTransient) return;
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      }
    })();
    return () => {
      stop.abort();
      setState({ isOpen: false });
    };
  }, [keyText]);

  return state;
}
