// Says in words how a cluster does: how many failures it survives, and what is wrong with it.
import type { Schema } from '../api/client.ts';
import { serverNow } from '../api/connection.ts';
import { count, dateAndTime, number, sentence } from '../text/format.ts';
import type { Tone } from '../ui/index.ts';

export type Cluster = Schema<'ClusterMembers'>;
export type Member = Schema<'MemberDetails'>;

export interface Verdict {
  tone: Tone;
  title: string;
  text: string;
}

export interface Problem extends Verdict {
  /** Unique among the problems of one cluster. */
  key: string;
  /** The page with the details and the remedy. */
  href: string;
}

export function memberLink(member: Pick<Member, 'name'>): string {
  return `#/cluster/${encodeURIComponent(member.name)}`;
}

const NOTES = ['system_memory_high_watermark', 'replication_lag', 'draining'];

const TWO_WAYS_OUT =
  'Bring the missing node back and then add a witness. If it is lost for good, give it up: ' +
  'run “tern cluster recover” on the node that is left.';

/** How many more failures the cluster survives, and why. */
export function verdict(cluster: Cluster): Verdict {
  const voters = cluster.members.filter((member) => member.votes);
  const running = voters.filter((member) => member.running).length;
  const needed = Math.floor(voters.length / 2) + 1;
  const noun = voters.length < cluster.members.length ? 'voting node' : 'node';
  const votes = `${running} of ${count(voters.length, noun)}`;
  const rule = `The cluster needs ${needed} of them to save changes.`;
  if (!cluster.quorum) {
    const text =
      running >= needed
        ? `This node reaches ${votes}, but they have no leader yet.`
        : `This node reaches ${votes}. ${rule}`;
    const remedy = voters.length === 2 && running < needed ? ` ${TWO_WAYS_OUT}` : '';
    return { tone: 'bad', title: 'No majority', text: text + remedy };
  }
  if (cluster.members.length <= 1) {
    const text = 'With three nodes, the network goes on when one of them fails.';
    return { tone: 'info', title: 'This node runs alone, so nothing takes over if it fails', text };
  }
  const text = `${votes} ${running === 1 ? 'is' : 'are'} running. ${rule}`;
  if (cluster.failureTolerance === 0) {
    const remedy = running < voters.length ? 'Bring the missing nodes back.' : 'Add a third node.';
    return { tone: 'warning', title: 'Survives no further failure', text: `${text} ${remedy}` };
  }
  const failures =
    cluster.failureTolerance === 1
      ? 'one more failure'
      : `${cluster.failureTolerance} more failures`;
  return { tone: 'good', title: `Survives ${failures}`, text };
}

function explain(member: Member, alert: Schema<'MemberAlert'>, cluster: Cluster): Verdict {
  const { name, report } = member;
  const warning = (title: string, text: string): Verdict => ({ tone: 'warning', title, text });
  switch (alert) {
    case 'disconnected': {
      const remedy = 'Start it, or check the network between the nodes.';
      const text = `${sentence(member.error || 'it is silent')} ${remedy}`;
      return { tone: 'bad', title: `${name} is unreachable`, text };
    }
    case 'system_memory_high_watermark':
      return warning(`${name} is short of memory`, 'Its machine uses more than 80 % of it.');
    case 'disk_almost_full':
      return member.diskFull
        ? { tone: 'bad', title: `The disk of ${name} is full`, text: 'Free some space on it.' }
        : warning(`The disk of ${name} is almost full`, 'More than 80 % of it is in use.');
    case 'disk_stalled':
      return { tone: 'bad', title: `The disk of ${name} hangs`, text: 'Check or replace it.' };
    case 'raft_no_leader':
      return warning(`${name} has no leader`, 'It keeps its frames until it finds one.');
    case 'replication_lag':
      return warning(`${name} lags behind`, `It lacks ${number(member.lag ?? 0)} log entries.`);
    case 'clock_skew':
      return warning(`The clock of ${name} is wrong`, 'Let its machine take the time from NTP.');
    case 'cert_expiring': {
      const end = report?.certificateExpiresAt ?? '';
      const title = `The TLS certificate of ${name}`;
      const text = `It is valid until ${dateAndTime(end)}. Renew it; no restart is needed.`;
      return Date.parse(end) < serverNow()
        ? { tone: 'bad', title: `${title} has expired`, text }
        : warning(`${title} expires soon`, text);
    }
    case 'partitioned': {
      const unheard = cluster.members.filter((other) => !report?.hears.includes(other.name));
      const names = unheard.map((other) => other.name).join(', ');
      return warning(`${name} cannot reach ${names}`, 'Check the firewalls between them.');
    }
  }
}

/** What is wrong with one member. */
export function memberProblems(cluster: Cluster, member: Member): Problem[] {
  // Without a majority, the verdict has said that there is no leader.
  const alerts = member.alerts.filter((alert) => cluster.quorum || alert !== 'raft_no_leader');
  const found = alerts.map((alert) => [alert as string, explain(member, alert, cluster)] as const);
  const dropped = member.report?.kept.dropped ?? 0;
  if (dropped > 0) {
    const title = `${member.name} has dropped ${count(dropped, 'frame')}`;
    found.push([
      'dropped',
      { tone: 'bad', title, text: 'Its inbox was full: free some disk space.' },
    ]);
  }
  if (member.report?.state === 'draining') {
    const text = 'Gateways and MQTT clients turn to other nodes.';
    found.push(['draining', { tone: 'info', title: `${member.name} is drained`, text }]);
  }
  const href = memberLink(member);
  return found.map(([kind, words]) => ({ ...words, key: `${member.nodeId} ${kind}`, href }));
}

/** An upgrade that has not reached every member, or is not finished. */
function upgrade({ members, advice }: Cluster): Problem[] {
  const place = { key: 'upgrade', tone: 'info', href: '#/cluster' } as const;
  const older = members.filter((one) => one.contact === 'too_old').map((one) => one.name);
  if (older.length > 0) {
    const title = `An older version runs on ${older.join(', ')}`;
    const text = 'Frames are handled there as usual, but this page cannot list or count them.';
    return [{ ...place, title, text }];
  }
  const text = advice.find((line) => line.includes('upgrade finish'));
  return text ? [{ ...place, title: 'An upgrade is not finished', text: sentence(text) }] : [];
}

/** What is worth knowing about the cluster, but raises no alert. */
export function notes(cluster: Cluster): Problem[] {
  const isNote = ({ key }: Problem) => NOTES.some((kind) => key.endsWith(` ${kind}`));
  const all = cluster.members.flatMap((member) => memberProblems(cluster, member));
  return [...all.filter(isNote), ...upgrade(cluster)];
}
