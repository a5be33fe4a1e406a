// The cluster: what it survives, what is wrong, who hears whom, and its members.
import { Download, Plus } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { count, naturalOrder, number, sentence } from '../text/format.ts';
import {
  Ago,
  Badge,
  Button,
  Card,
  type Column,
  Facts,
  Loaded,
  Name,
  Notice,
  Page,
  Table,
} from '../ui/index.ts';
import { AddDialog } from './AddDialog.tsx';
import { BackupDialog } from './BackupDialog.tsx';
import { ClusterTabs } from './ClusterTabs.tsx';
import { Picture } from './Picture.tsx';
import { Services } from './Services.tsx';
import { FreeDisk, FreeMemory, MemberName, role, StateBadge, UNKNOWN } from './status.tsx';
import { Upgrade } from './Upgrade.tsx';
import { useCluster } from './useCluster.ts';
import { type Cluster, type Member, memberProblems, verdict } from './verdict.ts';
import { Waiting } from './Waiting.tsx';

function Members({ cluster }: { cluster: Cluster }) {
  const figure = (value: number | null | undefined) =>
    typeof value === 'number' ? number(value) : UNKNOWN;
  const hasSites = cluster.members.some((member) => member.site);
  const columns: (Column<Member> | false)[] = [
    { title: 'Name', cell: (member) => <MemberName member={member} here={cluster.nodeId} /> },
    { title: 'State', cell: (member) => <StateBadge member={member} /> },
    { title: 'Role', cell: role },
    hasSites && { title: 'Site', cell: (member) => member.site || UNKNOWN },
    { title: 'Version', cell: (member) => member.report?.version ?? UNKNOWN },
    { title: 'Free memory', cell: (member) => <FreeMemory member={member} /> },
    { title: 'Free disk', cell: (member) => <FreeDisk member={member} /> },
    { title: 'Lag', kind: 'number', isMinor: true, cell: (member) => figure(member.lag) },
    {
      title: 'Alerts',
      kind: 'number',
      cell: ({ alerts }) =>
        alerts.length > 0 ? <Badge tone="warning">{alerts.length}</Badge> : UNKNOWN,
    },
  ];
  return (
    <Card title="Nodes" isFlush>
      <Table
        label="Nodes"
        columns={columns}
        rows={cluster.members}
        rowKey={(member) => String(member.nodeId)}
        empty={<p class="card-body muted">This node has not read its list of nodes yet.</p>}
      />
    </Card>
  );
}

/** Says how many members of each site this node reaches. */
function sitesText(members: readonly Member[]): string {
  const names = [...new Set(members.map((member) => member.site))]
    .filter(Boolean)
    .sort(naturalOrder);
  const texts = names.map((name) => {
    const there = members.filter((member) => member.site === name);
    return `${name} (${there.filter((member) => member.running).length} of ${there.length})`;
  });
  return texts.join(', ');
}

function Summary({ cluster }: { cluster: Cluster }) {
  const reports = cluster.members.flatMap((member) => member.report ?? []);
  const leader = cluster.members.find((member) => member.leads);
  const clients = reports.reduce((sum, report) => sum + report.mqttClients, 0);
  const running = cluster.members.filter((member) => member.running).length;
  return (
    <Card>
      <Facts
        facts={[
          ['Cluster', <Name key="name" value={cluster.clusterName} />],
          ['Running', `${running} of ${count(cluster.members.length, 'node')}`],
          ['Sites', sitesText(cluster.members)],
          ['Leader', leader ? <Name key="leader" value={leader.name} /> : 'none'],
          ['Majority lost', cluster.noQuorumSince && <Ago time={cluster.noQuorumSince} />],
          ['Versions', [...new Set(reports.map((report) => report.version))].join(', ')],
          ['MQTT clients', number(clients)],
        ]}
      />
      {cluster.advice.length > 0 && (
        <details>
          <summary>{count(cluster.advice.length, 'note')} from this node</summary>
          <ul class="cluster-effects">
            {cluster.advice.map((advice) => (
              <li key={advice}>{sentence(advice)}</li>
            ))}
          </ul>
        </details>
      )}
    </Card>
  );
}

function Status({ cluster }: { cluster: Cluster }) {
  const { tone, title, text } = verdict(cluster);
  const problems = cluster.members.flatMap((member) => memberProblems(cluster, member));
  return (
    <>
      <div role="status">
        <Notice tone={tone} title={title}>
          {text}
        </Notice>
      </div>
      <Upgrade />
      <Services cluster={cluster} />
      <div class="columns">
        <Card title="Connections between nodes">
          <Picture cluster={cluster} />
        </Card>
        <div class="stack">
          {problems.map((problem) => (
            <Notice
              key={problem.key}
              tone={problem.tone}
              title={problem.title}
              action={
                <Button isSmall href={problem.href} label={`Open: ${problem.title}`}>
                  Open
                </Button>
              }
            >
              {problem.text}
            </Notice>
          ))}
          {cluster.members
            .filter((member) => member.running || cluster.quorum)
            .map((member) => (
              <Waiting key={member.nodeId} cluster={cluster} member={member} />
            ))}
          <Summary cluster={cluster} />
        </div>
      </div>
      <Members cluster={cluster} />
    </>
  );
}

export function ClusterPage() {
  const query = useCluster();
  const [dialog, setDialog] = useState<'add' | 'backup'>();
  const close = () => setDialog(undefined);
  const cluster = query.data;
  const voters = cluster?.members.filter((member) => member.votes).length ?? 0;
  const actions = (
    <>
      <Button icon={Download} isDisabled={!cluster} onClick={() => setDialog('backup')}>
        Backup
      </Button>
      <Button
        kind="primary"
        icon={Plus}
        isDisabled={!cluster?.quorum}
        onClick={() => setDialog('add')}
      >
        Add a node
      </Button>
    </>
  );
  return (
    <Page title="Cluster" actions={actions}>
      <ClusterTabs />
      <Loaded query={query}>{(data) => <Status cluster={data} />}</Loaded>
      {dialog === 'add' && <AddDialog voters={voters} onClose={close} />}
      {dialog === 'backup' && cluster && <BackupDialog cluster={cluster} onClose={close} />}
    </Page>
  );
}
