// The number of open alerts that nobody has acknowledged, for the navigation.
import { useEffect, useState } from 'preact/hooks';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tenantId } from '../app/session.ts';
import { number } from '../text/format.ts';

/** The first view has the browser's few connections to itself for so long. */
const FIRST_AFTER_MS = 700;

export type AlertCounts = Pick<Schema<'AlertList'>, 'unacknowledged' | 'critical'>;

/** `undefined` if no alert waits. */
export function useAlertCounts(): AlertCounts | undefined {
  const [isEnabled, setEnabled] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setEnabled(true), FIRST_AFTER_MS);
    return () => clearTimeout(timer);
  }, []);
  const query = { limit: 0, tenantId: tenantId.value };
  const read = (signal: AbortSignal) => api.GET('/api/v1/alerts', { params: { query }, signal });
  const { data } = useQuery(read, [query], { isEnabled });
  return data?.unacknowledged ? data : undefined;
}

export function AlertCount({ counts }: { counts: AlertCounts }) {
  return (
    <span class={`badge alert-count tone-${counts.critical > 0 ? 'bad' : 'warning'}`}>
      {number(counts.unacknowledged)}
      <span class="visually-hidden"> not acknowledged</span>
    </span>
  );
}
