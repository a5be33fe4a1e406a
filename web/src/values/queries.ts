// Reads devices with their latest values.
import { api } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';

const LIVE_MS = 5_000;
/** So many of the devices that were heard last show which keys there are. */
const SAMPLE = { limit: 50, orderBy: 'LAST_SEEN_AT', orderByDesc: true };

type Among = { applicationId: string } | { deviceProfileId: string };

export function useValuesOf(among: Among, page: { limit: number; offset?: number } = SAMPLE) {
  const query = { ...among, ...page, withValues: true };
  return useQuery((signal) => api.GET('/api/v1/devices', { params: { query }, signal }), [query], {
    everyMs: LIVE_MS,
    keepsPrevious: true,
  });
}
