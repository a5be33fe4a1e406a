// Running and stopped nodes, where ejabberd's web admin has them: /admin/nodes/.
// Source: `src/ejabberd_web_admin.erl` in the processone/ejabberd repository.
import { count, duration } from '../text/format.ts';
import { Card, Loaded, Page } from '../ui/index.ts';
import { ClusterTabs } from './ClusterTabs.tsx';
import { MemberName, role, StateBadge } from './status.tsx';
import { useCluster } from './useCluster.ts';
import { type Cluster, type Member, memberLink } from './verdict.ts';

function note(member: Member): string {
  const { report } = member;
  if (!report) return `${member.address} · ${member.error}`;
  const clients = count(report.mqttClients, 'MQTT client');
  return `${role(member)} · running for ${duration(report.uptime)} · ${clients}`;
}

function Nodes({ cluster, isRunning }: { cluster: Cluster; isRunning: boolean }) {
  const title = isRunning ? 'Running Nodes' : 'Stopped Nodes';
  const members = cluster.members.filter((member) => member.running === isRunning);
  return (
    <Card title={title} isFlush>
      <ul class="list" aria-label={title}>
        {members.length === 0 && <li class="muted">None</li>}
        {members.map((member) => (
          <li key={member.nodeId}>
            <div class="row spread">
              <MemberName member={member} here={cluster.nodeId} />
              <StateBadge member={member} />
            </div>
            <p class="muted small name">
              {note(member)} · <a href={`${memberLink(member)}?tab=database`}>Database</a>
            </p>
          </li>
        ))}
      </ul>
    </Card>
  );
}

export function NodesPage() {
  return (
    <Page title="Nodes">
      <ClusterTabs />
      <Loaded query={useCluster()}>
        {(cluster) => (
          <>
            <div class="columns">
              <Nodes cluster={cluster} isRunning />
              <Nodes cluster={cluster} isRunning={false} />
            </div>
            <p class="muted">
              A node that is only cut off from this one is listed as stopped, too.
            </p>
          </>
        )}
      </Loaded>
    </Page>
  );
}
