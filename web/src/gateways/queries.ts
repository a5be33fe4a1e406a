// Reads gateways: one, all at once for the map, and those that send without being registered.
import { api, type Result, type Schema } from '../api/client.ts';
import { type QueryState, useQuery } from '../api/useQuery.ts';
import { may, tenantId } from '../app/session.ts';
import { isPlaced } from './location.ts';

/** The most that the API lists at once. */
const PAGE_MAX = 1_000;
/** The most that the page holds. A search finds the others. */
export const GATEWAYS_MAX = 10_000;

export type Gateways = Schema<'ListOfGatewayListItem'>;

interface Filter {
  search?: string;
  orderBy?: string;
  orderByDesc?: boolean;
}

async function readAll(filter: Filter, signal: AbortSignal): Promise<Result<Gateways>> {
  const read = (offset: number) =>
    api.GET('/api/gateways', { params: { query: { ...filter, limit: PAGE_MAX, offset } }, signal });
  const first = await read(0);
  if (!first.data) return first;
  const { totalCount, result } = first.data;
  for (let offset = PAGE_MAX; offset < Math.min(totalCount, GATEWAYS_MAX); offset += PAGE_MAX) {
    const next = await read(offset);
    if (!next.data) return next;
    result.push(...next.data.result);
  }
  // The order can change between two pages, and then a gateway comes twice.
  const distinct = new Map(result.map((one) => [one.gatewayId, one]));
  return { response: first.response, data: { totalCount, result: [...distinct.values()] } };
}

/** The gateways of the chosen tenant. */
export function useGateways(filter: Filter = {}, everyMs = 10_000): QueryState<Gateways> {
  const query = { ...filter, tenantId: tenantId.value };
  return useQuery((signal) => readAll(query, signal), [query], { everyMs, keepsPrevious: true });
}

/** Only those who may register a gateway may list the unknown ones. */
export function useUnknownGateways(everyMs = 5_000): QueryState<Schema<'ListOfUnknownGateway'>> {
  return useQuery((signal) => api.GET('/api/v1/gateways/unknown', { signal }), [], {
    everyMs,
    isEnabled: may('gateways'),
  });
}

export function useGateway(gatewayId: string, everyMs: number) {
  const params = { path: { gatewayId } };
  return useQuery(
    (signal) => api.GET('/api/gateways/{gatewayId}', { params, signal }),
    [gatewayId],
    { everyMs },
  );
}

/** The gateway's status reports and its nodes. A change of `state` reads them anew. */
export function useReports(gatewayId: string, state?: string): QueryState<Schema<'GatewayStats'>> {
  const params = { path: { gatewayId } };
  return useQuery(
    (signal) => api.GET('/api/v1/gateways/{gatewayId}/stats', { params, signal }),
    [gatewayId, state],
    { everyMs: 5_000, keepsPrevious: true },
  );
}

/** Where the gateway last said that it is. */
export function reportedLocation(
  reports: readonly Schema<'GatewayStat'>[] = [],
): Schema<'Location'> | undefined {
  const locations = reports.map((one) => ({
    latitude: one.latitude ?? 0,
    longitude: one.longitude ?? 0,
    altitude: one.altitude ?? 0,
  }));
  return locations.findLast(isPlaced);
}
