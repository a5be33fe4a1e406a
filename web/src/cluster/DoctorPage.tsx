// Runs the checks of the doctor on the node that serves the page.
import { Stethoscope } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { tern } from '../text/command.ts';
import { count, sentence } from '../text/format.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  Command,
  Empty,
  Name,
  Notice,
  Page,
  Table,
  type Tone,
} from '../ui/index.ts';
import { ClusterTabs } from './ClusterTabs.tsx';
import { useCluster } from './useCluster.ts';

type Check = Schema<'DoctorCheck'>;

/** The worst first. */
const VERDICTS: Record<Check['verdict'], [label: string, tone: Tone]> = {
  failure: ['Failed', 'bad'],
  warning: ['Warning', 'warning'],
  skipped: ['Skipped', 'neutral'],
  ok: ['Fine', 'good'],
};

const plain = (text: string) => <Name value={sentence(text.replaceAll('`', ''))} />;

const COLUMNS: Column<Check>[] = [
  {
    title: 'Result',
    cell: ({ verdict }) => <Badge tone={VERDICTS[verdict][1]}>{VERDICTS[verdict][0]}</Badge>,
  },
  { title: 'Check', cell: (one) => <span class="nowrap">{one.check}</span> },
  {
    title: 'Finding',
    cell: ({ text, advice }) => (
      <div>
        {plain(text)}
        {advice && <p class="muted">{plain(advice)}</p>}
      </div>
    ),
  },
];

function Report({ report: { checks, failures, warnings } }: { report: Schema<'DoctorReport'> }) {
  const rows = Object.keys(VERDICTS).flatMap((it) => checks.filter((one) => one.verdict === it));
  const title = `${count(failures, 'failure')} and ${count(warnings, 'warning')}`;
  return (
    <Card title={failures + warnings > 0 ? title : 'All checks have passed'} isFlush>
      <Table
        label="Checks"
        columns={COLUMNS}
        rows={rows}
        rowKey={(one) => `${rows.indexOf(one)}`}
        empty={null}
      />
    </Card>
  );
}

export function DoctorPage() {
  const node = useCluster().data?.name ?? 'this node';
  const [report, setReport] = useState<Schema<'DoctorReport'>>();
  const { run, isBusy, error } = useAction(async () => {
    setReport(undefined);
    setReport(await call(api.POST('/api/v1/node/doctor', { body: {} })));
  });
  const button = (
    <Button kind="primary" icon={Stethoscope} isBusy={isBusy} onClick={run}>
      Check this node
    </Button>
  );
  return (
    <Page title="Doctor" actions={button}>
      <ClusterTabs />
      {error && (
        <Notice tone="bad" isAlert>
          {sentence(error.message)}
        </Notice>
      )}
      {report ? (
        <Report report={report} />
      ) : (
        <Card>
          <Empty icon={Stethoscope} title={isBusy ? 'Checking' : 'Nothing is checked yet'}>
            The doctor looks at disk, ports, certificates and the links to the other nodes. It
            changes nothing.
          </Empty>
        </Card>
      )}
      <p class="muted">
        This examines the machine of <Name value={node} />. For another node, open its own page.
      </p>
      <Command text={tern('doctor', [])} />
    </Page>
  );
}
