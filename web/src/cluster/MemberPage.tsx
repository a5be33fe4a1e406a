// One member: its alerts, figures, log, graphs and tables, and the buttons that act on it.
import { Play, Power, Radio, SearchX, Trash2 } from 'lucide-preact';
import { useEffect, useState } from 'preact/hooks';
import { api, call, type Schema, toApiError } from '../api/client.ts';
import { serverNow } from '../api/connection.ts';
import { useAction } from '../api/useAction.ts';
import { go, link } from '../app/router.ts';
import { Graphs } from '../history/Graphs.tsx';
import { nodePanels } from '../history/panels.ts';
import { nodeSource } from '../history/sources.ts';
import { count, dateAndTime, duration, number, sentence, size } from '../text/format.ts';
import {
  Button,
  Card,
  Chart,
  Empty,
  Facts,
  Loaded,
  Name,
  Notice,
  Page,
  Stat,
  Tabs,
  tabsOf,
  toast,
} from '../ui/index.ts';
import { ActionDialog, type MemberAction, pathOf, perform } from './ActionDialog.tsx';
import { MemberLog } from './Log.tsx';
import { FreeDisk, FreeMemory, role, StateBadge } from './status.tsx';
import { Tables } from './Tables.tsx';
import { useCluster } from './useCluster.ts';
import { type Cluster, type Member, memberProblems } from './verdict.ts';
import { Waiting } from './Waiting.tsx';

/** Ten minutes of reports. */
const SAMPLES_MAX = 600;
const TABS = [
  ['', 'Overview'],
  ['graphs', 'Graphs'],
  ['database', 'Database'],
] as const;

type Report = Schema<'MemberReport'>;

function Figures({ report }: { report: Report }) {
  const only = report.exclusiveGateways > 0 && `${number(report.exclusiveGateways)} only here`;
  return (
    <div class="stats">
      <Stat label="Gateways" value={number(report.gateways)} note={only} />
      <Stat label="MQTT clients" value={number(report.mqttClients)} />
      <Stat label="Waiting frames" value={number(report.kept.frames)} />
      <Stat label="Running for" value={duration(report.uptime)} />
    </div>
  );
}

function Performance({ report }: { report: Report }) {
  const minutes = report.performance;
  return (
    <Card title="Performance">
      <Chart
        label="Frames and unsent answers per minute"
        kind="counts"
        times={minutes.map(({ time }) => Date.parse(time) / 1_000)}
        series={[
          { label: 'Frames per minute', tone: 'info', values: minutes.map((one) => one.requests) },
          { label: 'Answers not sent', tone: 'bad', values: minutes.map((one) => one.errors) },
        ]}
      />
    </Card>
  );
}

function Load({ member }: { member: Member }) {
  const [samples, setSamples] = useState<{ time: number; report: Report | null }[]>([]);
  useEffect(() => {
    const sample = { time: serverNow() / 1_000, report: member.report };
    setSamples((last) =>
      [...last.filter(({ time }) => time < sample.time), sample].slice(-SAMPLES_MAX),
    );
  }, [member]);
  const loads = samples.map(({ report }) => report?.load ?? null);
  const memory = samples.map(({ report }) =>
    report?.memory ? report.memory.processBytes / 1e6 : null,
  );
  return (
    <Card title="Load since this page was opened">
      <Chart
        label="Load and memory of the process"
        kind="counts"
        height={220}
        times={samples.map(({ time }) => time)}
        series={[
          { label: 'Load', tone: 'info', unit: '%', values: loads },
          { label: 'Memory', tone: 'neutral', unit: 'MB', values: memory },
        ]}
      />
    </Card>
  );
}

function Details({ member }: { member: Member }) {
  const { report, lag, clockOffset } = member;
  const expiresAt = report?.certificateExpiresAt;
  return (
    <Card title="Details">
      <Facts
        facts={[
          ['Role', role(member)],
          ['Node ID', String(member.nodeId)],
          ['Site', member.site],
          ['Version', report?.version],
          ['Address', member.address],
          ['Free memory', report?.memory && <FreeMemory member={member} />],
          ['Process', report?.memory && size(report.memory.processBytes)],
          ['Free disk', report?.disk && <FreeDisk member={member} />],
          ['Data folder', report?.disk && <Name value={report.disk.path} />],
          ['Certificate expires', expiresAt && dateAndTime(expiresAt)],
          ['History', report?.history && size(report.history.bytes)],
          ['Lag', lag !== null && count(lag, 'log entry', 'log entries')],
          ['Clock offset', clockOffset !== null && `${number(Math.round(clockOffset * 1e3))} ms`],
          ['Starts', number(member.boot)],
        ]}
      />
    </Card>
  );
}

function Overview({ cluster, member }: { cluster: Cluster; member: Member }) {
  const { report } = member;
  return (
    <>
      {memberProblems(cluster, member).map(({ key, tone, title, text }) => (
        <Notice key={key} tone={tone} title={title}>
          {text}
        </Notice>
      ))}
      {member.running && !report && (
        <Notice tone="warning" title="It runs, but has sent no figures">
          {sentence(member.error)}
        </Notice>
      )}
      <Waiting cluster={cluster} member={member} />
      {report && <Figures report={report} />}
      <div class="columns">
        <Details member={member} />
        {report && <Load member={member} />}
      </div>
      {report && <Performance report={report} />}
      <MemberLog key={member.nodeId} member={member} />
    </>
  );
}

function Body({ cluster, member }: { cluster: Cluster; member: Member }) {
  const { tab, tabs } = tabsOf(TABS, (name) => link(['cluster', member.name], { tab: name }));
  return (
    <>
      <Tabs tabs={tabs} />
      {tab === '' && <Overview cluster={cluster} member={member} />}
      {tab === 'graphs' && <Graphs source={nodeSource(member)} panels={nodePanels} />}
      {tab === 'database' && <Tables member={member} />}
    </>
  );
}

function Actions({ member, ask }: { member: Member; ask: (action: MemberAction) => void }) {
  const tell = (error: unknown) => toast(toApiError(error).message, 'bad');
  const ping = useAction(() =>
    call(api.POST('/api/v1/cluster/ping', { body: { node: String(member.nodeId) } })).then(
      ({ answered, roundTripMs, error }) =>
        answered
          ? toast(`${member.name} answered in ${number(roundTripMs ?? 0)} ms.`)
          : toast(`${member.name} did not answer: ${error}`, 'bad'),
      tell,
    ),
  );
  const undo = useAction(() =>
    call(api.DELETE('/api/v1/cluster/members/{member}/drain', { params: pathOf(member) })).then(
      () => toast(`${member.name} serves again.`),
      tell,
    ),
  );
  return (
    <>
      <Button icon={Radio} isBusy={ping.isBusy} onClick={ping.run}>
        Ping
      </Button>
      {member.report?.state === 'draining' ? (
        <Button kind="primary" icon={Play} isBusy={undo.isBusy} onClick={undo.run}>
          Serve again
        </Button>
      ) : (
        <Button icon={Power} onClick={() => ask('drain')}>
          Drain
        </Button>
      )}
      <Button icon={Trash2} onClick={() => ask('remove')}>
        Remove
      </Button>
    </>
  );
}

export function MemberPage({ name }: { name: string }) {
  const query = useCluster();
  // The dialog keeps its member, which leaves the list before a removal is answered.
  const [asked, setAsked] = useState<{ action: MemberAction; member: Member }>();
  const named = query.data?.members.filter((one) => one.name === name) ?? [];
  const member = named.find((one) => one.running) ?? named[0];
  return (
    <Page
      title={name}
      parent={['Cluster', '#/cluster']}
      status={member && <StateBadge member={member} />}
      subtitle={member && member.nodeId === query.data?.nodeId && 'The node that serves this page'}
      actions={member && <Actions member={member} ask={(action) => setAsked({ action, member })} />}
    >
      <Loaded query={query}>
        {(cluster) =>
          member ? (
            <Body cluster={cluster} member={member} />
          ) : (
            <Empty
              icon={SearchX}
              title="The cluster has no node of this name"
              action={<Button href="#/cluster">See the nodes</Button>}
            />
          )
        }
      </Loaded>
      {asked && (
        <ActionDialog
          {...asked}
          onConfirm={async () => {
            await perform(asked.action, asked.member);
            if (asked.action === 'remove') go('#/cluster');
          }}
          onClose={() => setAsked(undefined)}
        />
      )}
    </Page>
  );
}
