// Reads from the API, again and again while the page is visible, and keeps the last good answer.
import { useEffect, useRef, useState } from 'preact/hooks';
import { type ApiError, errorOf, type Result, toApiError } from './client.ts';
import { generation, isReachable, isVisible } from './connection.ts';

const EVERY_MS = 10_000;
const RETRY_MS = 3_000;

export interface QueryState<T> {
  /** The last good answer. After a change of the key, that of the old key if `keepsPrevious`. */
  data: T | undefined;
  error: ApiError | undefined;
  /** Whether `data` may be out of date: the node does not answer, or has no quorum. */
  isStale: boolean;
  /** Whether no answer for the present key has come yet. */
  isLoading: boolean;
}

export interface QueryOptions {
  /** Time between two reads. `Infinity` reads only after a change or a reconnect. */
  everyMs?: number;
  /** For pages and searches, which should not blink. */
  keepsPrevious?: boolean;
  isEnabled?: boolean;
}

interface Answer<T> {
  key: string;
  data?: T | undefined;
  error?: ApiError;
  isStale: boolean;
}

/** `key` lists every value that `read` uses; its JSON text is compared. */
export function useQuery<T>(
  read: (signal: AbortSignal) => Promise<Result<T>>,
  key: readonly unknown[],
  { everyMs = EVERY_MS, keepsPrevious = false, isEnabled = true }: QueryOptions = {},
): QueryState<T> {
  const keyText = JSON.stringify(key);
  const [answer, setAnswer] = useState<Answer<T>>();
  const latestRead = useRef(read);
  latestRead.current = read;
  const isActive = isEnabled && isVisible.value;
  const round = `${generation.value} ${keyText}`;

  useEffect(() => {
    if (!isActive || !round) return;
    const abort = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = async () => {
      let waitMs = everyMs;
      try {
        const { data, error, response } = await latestRead.current(abort.signal);
        if (abort.signal.aborted) return;
        if (!response.ok) throw errorOf(response, error);
        setAnswer({ key: keyText, data, isStale: response.headers.has('x-stale') });
      } catch (thrown) {
        if (abort.signal.aborted) return;
        const error = toApiError(thrown);
        if (error.isTransient) waitMs = RETRY_MS;
        setAnswer((last) => {
          const data = error.isTransient && last?.key === keyText ? last.data : undefined;
          return { key: keyText, data, error, isStale: true };
        });
      }
      if (Number.isFinite(waitMs)) timer = setTimeout(poll, waitMs);
    };
    void poll();
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [isActive, round, keyText, everyMs]);

  const isCurrent = isEnabled && answer?.key === keyText;
  return {
    data: isCurrent || (isEnabled && keepsPrevious) ? answer?.data : undefined,
    error: isCurrent ? answer?.error : undefined,
    isStale: (answer?.isStale ?? false) || !isReachable.value,
    isLoading: isEnabled && !isCurrent,
  };
}
