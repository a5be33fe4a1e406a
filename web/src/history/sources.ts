// Where the graphs of the traffic, a device, a gateway and a node are read.
import { api, callRaw, type Result, type Schema } from '../api/client.ts';
import { type QueryState, useQuery } from '../api/useQuery.ts';
import type { Period } from '../text/periods.ts';
import { type Range, rangeQuery } from './range.ts';

export type Graph = Schema<'Graph'>;
type RangeQuery = ReturnType<typeof rangeQuery>;

export interface Source {
  /** Tells it from all others, and begins the name of its file. */
  name: string;
  graph: (query: RangeQuery, signal: AbortSignal) => Promise<Result<Graph>>;
  csv: (query: RangeQuery) => Promise<Response>;
}

const EVERY_MS: Record<Period, number> = { minute: 10_000, hour: 30_000, day: 120_000 };

export function trafficSource(tenantId: string | undefined): Source {
  return {
    name: tenantId ? `traffic-${tenantId}` : 'traffic',
    graph: (range, signal) =>
      api.GET('/api/v1/history/traffic', { params: { query: { ...range, tenantId } }, signal }),
    csv: (range) => callRaw('/api/v1/history/traffic/csv', { ...range, tenantId }),
  };
}

export function deviceSource(devEui: string): Source {
  const path = { devEui };
  return {
    name: `device-${devEui}`,
    graph: (query, signal) =>
      api.GET('/api/v1/history/devices/{devEui}', { params: { path, query }, signal }),
    csv: (query) => callRaw('/api/v1/history/devices/{devEui}/csv', { ...path, ...query }),
  };
}

export function gatewaySource(gatewayId: string): Source {
  const path = { gatewayId };
  return {
    name: `gateway-${gatewayId}`,
    graph: (query, signal) =>
      api.GET('/api/v1/history/gateways/{gatewayId}', { params: { path, query }, signal }),
    csv: (query) => callRaw('/api/v1/history/gateways/{gatewayId}/csv', { ...path, ...query }),
  };
}

export function nodeSource({ name, nodeId }: { name: string; nodeId: number }): Source {
  const path = { member: String(nodeId) };
  return {
    name: `node-${name}`,
    graph: (query, signal) =>
      api.GET('/api/v1/history/nodes/{member}', { params: { path, query }, signal }),
    csv: (query) => callRaw('/api/v1/history/nodes/{member}/csv', { ...path, ...query }),
  };
}

export function useGraph(source: Source, range: Range): QueryState<Graph> {
  const query = rangeQuery(range);
  return useQuery((signal) => source.graph(query, signal), [source.name, query], {
    everyMs: EVERY_MS[range.period],
    keepsPrevious: true,
  });
}
