// Runs a change once at a time, keeps its error, and makes all queries read anew after it.
import { useRef, useState } from 'preact/hooks';
import { ApiError, toApiError } from './client.ts';
import { refresh } from './connection.ts';

export interface Action<Args extends unknown[]> {
  /** Resolves to whether the change succeeded. */
  run: (...args: Args) => Promise<boolean>;
  isBusy: boolean;
  error: ApiError | undefined;
}

/** "It exists already" and "there is none" must not hide that the user's own attempt did that. */
function afterDoubt(error: ApiError): ApiError {
  if (error.status !== 404 && error.status !== 409) return error;
  const hint = 'Your earlier attempt, whose answer was lost, may have done this.';
  return new ApiError(error.status, `${error.message.replace(/\.$/, '')}. ${hint}`, error.fields);
}

export function useAction<Args extends unknown[]>(
  change: (...args: Args) => Promise<unknown>,
): Action<Args> {
  const [state, setState] = useState<{ isBusy: boolean; error?: ApiError }>({ isBusy: false });
  const isRunning = useRef(false);
  const isInDoubt = useRef(false);
  const run = async (...args: Args) => {
    if (isRunning.current) return false;
    isRunning.current = true;
    setState({ isBusy: true });
    try {
      await change(...args);
      isInDoubt.current = false;
      setState({ isBusy: false });
      return true;
    } catch (thrown) {
      const error = toApiError(thrown);
      setState({ isBusy: false, error: isInDoubt.current ? afterDoubt(error) : error });
      isInDoubt.current ||= error.isInDoubt;
      return false;
    } finally {
      isRunning.current = false;
      refresh();
    }
  };
  return { run, isBusy: state.isBusy, error: state.error };
}
