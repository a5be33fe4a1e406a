// The reads of the overview. They run side by side, and each part appears when its own has come.
import { api, type Schema } from '../api/client.ts';
import { type QueryState, useQuery } from '../api/useQuery.ts';
import { isAdmin, tenantId } from '../app/session.ts';
import { useGateways, useUnknownGateways } from '../gateways/queries.ts';

/** The number of rows in the overview's short lists. */
export const ROWS_MAX = 6;
const LIVE_MS = 5_000;
/** The first-run guide waits for single frames. */
export const GUIDE_MS = 1_000;

export type Summary = Schema<'Summary'>;
export type Devices = Schema<'ListOfDeviceSummary'>;

/** It is read anew when the guide opens or closes. */
export function useSummary(isGuided: boolean): QueryState<Summary> {
  const query = { tenantId: tenantId.value };
  const read = (signal: AbortSignal) => api.GET('/api/v1/summary', { params: { query }, signal });
  return useQuery(read, [query, isGuided]);
}

export function useHeardDevices(everyMs = LIVE_MS): QueryState<Schema<'UnknownDevices'>> {
  const query = { tenantId: tenantId.value };
  return useQuery(
    (signal) => api.GET('/api/v1/devices/unknown', { params: { query }, signal }),
    [query],
    { everyMs },
  );
}

function useTraffic(): QueryState<Schema<'Traffic'>> {
  const query = { tenantId: tenantId.value };
  const read = (signal: AbortSignal) => api.GET('/api/v1/traffic', { params: { query }, signal });
  return useQuery(read, [query], { everyMs: LIVE_MS });
}

export function useProblems(): QueryState<Schema<'ProblemList'>> {
  const query = { tenantId: tenantId.value };
  const read = (signal: AbortSignal) => api.GET('/api/v1/problems', { params: { query }, signal });
  return useQuery(read, [query], { everyMs: LIVE_MS });
}

export function useCluster(): QueryState<Schema<'ClusterMembers'>> {
  return useQuery((signal) => api.GET('/api/v1/cluster/members', { signal }), [], {
    everyMs: LIVE_MS,
    isEnabled: isAdmin.value,
  });
}

/** The list visits all devices, so it is read only if the summary has counted some. */
function useSilentDevices(counted: number | undefined): QueryState<Devices> {
  const order = { orderBy: 'LAST_SEEN_AT', orderByDesc: true };
  const query = { state: 'SILENT', ...order, limit: ROWS_MAX, tenantId: tenantId.value };
  return useQuery(
    (signal) => api.GET('/api/v1/devices', { params: { query }, signal }),
    [query, counted],
    { everyMs: 30_000, isEnabled: Boolean(counted), keepsPrevious: true },
  );
}

export function useNetwork(summary: QueryState<Summary>) {
  return {
    summary,
    problems: useProblems(),
    gateways: useGateways(),
    unknownGateways: useUnknownGateways(),
    heard: useHeardDevices(),
    cluster: useCluster(),
    traffic: useTraffic(),
    silent: useSilentDevices(summary.data?.devices.silent),
  };
}

export type Network = ReturnType<typeof useNetwork>;
