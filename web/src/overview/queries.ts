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

/** The alerts that keep readings or their values from a target, and those about values. No other read shows these. */
function useDeliveryAlerts(): QueryState<Schema<'AlertList'>> {
  const kinds =
    'frames_dropped,codec_failing,integration_behind,integration_set_aside,value_out_of_range,gateway_airtime';
  const query = { kinds, limit: ROWS_MAX, tenantId: tenantId.value };
  const read = (signal: AbortSignal) => api.GET('/api/v1/alerts', { params: { query }, signal });
  return useQuery(read, [query], { everyMs: LIVE_MS });
}

export function useCluster(): QueryState<Schema<'ClusterMembers'>> {
  return useQuery((signal) => api.GET('/api/v1/cluster/members', { signal }), [], {
    everyMs: LIVE_MS,
    isEnabled: isAdmin.value,
  });
}

/** Each such list visits all devices, so it is read only if the summary has counted some. */
function useDevices(
  filter: { state?: 'SILENT'; battery?: 'LOW'; orderBy: string; orderByDesc?: boolean },
  counted: number | undefined,
): QueryState<Devices> {
  const query = { ...filter, limit: ROWS_MAX, tenantId: tenantId.value };
  return useQuery(
    (signal) => api.GET('/api/v1/devices', { params: { query }, signal }),
    [query, counted],
    { everyMs: 30_000, isEnabled: Boolean(counted), keepsPrevious: true },
  );
}

export function useNetwork(summary: QueryState<Summary>) {
  const { devices, battery } = summary.data ?? {};
  const newestFirst = { orderBy: 'LAST_SEEN_AT', orderByDesc: true };
  return {
    summary,
    gateways: useGateways(),
    unknownGateways: useUnknownGateways(),
    heard: useHeardDevices(),
    cluster: useCluster(),
    node: useQuery((signal) => api.GET('/api/v1/node', { signal }), [], {
      isEnabled: isAdmin.value,
    }),
    traffic: useTraffic(),
    alerts: useDeliveryAlerts(),
    silent: useDevices({ state: 'SILENT', ...newestFirst }, devices?.silent),
    lowBattery: useDevices({ battery: 'LOW', orderBy: 'BATTERY' }, battery?.low),
  };
}

export type Network = ReturnType<typeof useNetwork>;
