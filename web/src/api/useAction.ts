// Runs a change once at a time, keeps its error, and makes all queries read anew after it.
import { useRef, useState } from 'preact/hooks';
import { type ApiError, toApiError } from './client.ts';
import { refresh } from './connection.ts';

export interface Action<Args extends unknown[]> {
  /** Resolves to whether the change succeeded. */
  run: (...args: Args) => Promise<boolean>;
  isBusy: boolean;
  error: ApiError | undefined;
}

export function useAction<Args extends unknown[]>(
  change: (...args: Args) => Promise<unknown>,
): Action<Args> {
  const [state, setState] = useState<{ isBusy: boolean; error?: ApiError }>({ isBusy: false });
  const isRunning = useRef(false);
  const run = async (...args: Args) => {
    if (isRunning.current) return false;
    isRunning.current = true;
    setState({ isBusy: true });
    try {
      await change(...args);
      setState({ isBusy: false });
      return true;
    } catch (error) {
      setState({ isBusy: false, error: toApiError(error) });
      return false;
    } finally {
      isRunning.current = false;
      refresh();
    }
  };
  return { run, isBusy: state.isBusy, error: state.error };
}
