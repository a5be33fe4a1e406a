// Reads the members every second, and remembers the last report of each for when it falls silent.
import { api, type Schema } from '../api/client.ts';
import { serverNow } from '../api/connection.ts';
import { type QueryState, useQuery } from '../api/useQuery.ts';
import { naturalOrder } from '../text/format.ts';
import type { Cluster, Member } from './verdict.ts';

export const EVERY_MS = 1_000;

export interface LastReport {
  report: Schema<'MemberReport'>;
  time: string;
}

let lastReports = new Map<number, LastReport>();

/** The last report that this page has seen of a member. */
export function lastReport(member: Member): LastReport | undefined {
  return lastReports.get(member.nodeId);
}

function remember(cluster: Cluster): void {
  const time = new Date(serverNow()).toISOString();
  const known = cluster.members.flatMap((member) => {
    const last = member.report ? { report: member.report, time } : lastReport(member);
    return last ? [[member.nodeId, last] as const] : [];
  });
  lastReports = new Map(known);
}

function sortedByName(cluster: Cluster): Cluster {
  const members = [...cluster.members];
  members.sort((one, other) => naturalOrder(one.name, other.name));
  return { ...cluster, members };
}

export function useCluster(): QueryState<Cluster> {
  const read = async (signal: AbortSignal) => {
    const result = await api.GET('/api/v1/cluster/members', { signal });
    if (!result.data) return result;
    remember(result.data);
    return { ...result, data: sortedByName(result.data) };
  };
  return useQuery(read, [], { everyMs: EVERY_MS });
}
