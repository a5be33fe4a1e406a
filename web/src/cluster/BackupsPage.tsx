// The schedule of backups, and what each node has written.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { count, sentence, size } from '../text/format.ts';
import {
  Ago,
  Badge,
  Button,
  Card,
  CheckField,
  type Column,
  ConfirmDialog,
  Form,
  Loaded,
  Name,
  NumberField,
  Page,
  Table,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { ClusterTabs } from './ClusterTabs.tsx';

type Schedule = Schema<'BackupSchedule'>;
type NodeBackups = Schema<'NodeBackups'>;

const EVERY_MS = 2_000;
const FIRST: Schedule = { every: '1d', keep: 7, withoutEvents: false, withoutHistory: false };

function State({ node: { status, unreachable } }: { node: NodeBackups }) {
  if (unreachable) return <Badge tone="warning">No answer</Badge>;
  if (!status) return <Badge>Writes none</Badge>;
  if (status.error) {
    return (
      <span class="row tight">
        <Badge tone="bad">Failed</Badge>
        <Name value={sentence(status.error)} />
      </span>
    );
  }
  if (status.isRunning) return <Badge tone="info">Writing</Badge>;
  return status.files > 0 ? <Badge tone="good">Verified</Badge> : <Badge>None yet</Badge>;
}

const COLUMNS: Column<NodeBackups>[] = [
  { title: 'Node', cell: (one) => <Name value={one.node} isStrong /> },
  { title: 'State', cell: (one) => <State node={one} /> },
  { title: 'Latest', cell: ({ status }) => status && <Ago time={status.latestAt} /> },
  {
    title: 'Kept',
    cell: ({ status }) =>
      status && (
        <span class="nowrap">{`${count(status.files, 'file')}, ${size(status.bytes)}`}</span>
      ),
  },
  { title: 'Folder', cell: ({ status }) => <span class="mono name">{status?.folder}</span> },
];

function ScheduleForm({ stored }: { stored: Schedule | null }) {
  const [isEnding, setEnding] = useState(false);
  const { values, set, bind } = useValues({ ...(stored ?? FIRST), passphrase: '', again: '' });
  const { passphrase, again, ...schedule } = values;
  const save = async () => {
    if (passphrase !== again) throw new Error('the two passphrases differ');
    await call(api.PUT('/api/v1/backup/schedule', { body: { schedule, passphrase } }));
    set({ passphrase: '', again: '' });
    toast('The schedule is saved.');
  };
  const command = tern('backup schedule', [], {
    every: schedule.every,
    keep: schedule.keep,
    events: schedule.withoutEvents ? 'no' : 'yes',
    history: schedule.withoutHistory ? 'no' : 'yes',
  });
  const secret = { type: 'password', autoComplete: 'new-password', isRequired: !stored } as const;
  return (
    <Card title={stored ? 'Schedule' : 'No backups are scheduled'}>
      <Form
        submit="Save schedule"
        command={command}
        onSubmit={save}
        actions={stored && <Button onClick={() => setEnding(true)}>End the schedule</Button>}
      >
        <div class="field-row">
          <TextField {...bind('every')} label="Every" hint="Like 6h or 1d." isRequired />
          <NumberField
            {...bind('keep')}
            label="Files to keep"
            hint="On each node. The oldest goes when a new one is verified."
            min={1}
            max={100}
          />
        </div>
        <div class="field-row">
          <TextField
            {...bind('passphrase')}
            {...secret}
            label="Passphrase"
            hint={
              stored
                ? 'Leave it empty to keep the present one.'
                : 'Keep a copy elsewhere. Without it nothing can be restored.'
            }
          />
          <TextField {...bind('again')} {...secret} label="Passphrase again" />
        </div>
        <CheckField label="Leave out the events" {...bind('withoutEvents')} />
        <CheckField
          label="Leave out the history"
          hint="Past frames, graphs and notes. They can take gigabytes."
          {...bind('withoutHistory')}
        />
      </Form>
      {isEnding && (
        <ConfirmDialog
          title="End the scheduled backups?"
          confirm="End them"
          command={tern('backup schedule', [], { off: true })}
          onConfirm={() => call(api.DELETE('/api/v1/backup/schedule'))}
          onClose={() => setEnding(false)}
        >
          <p>The files that the nodes have written stay.</p>
        </ConfirmDialog>
      )}
    </Card>
  );
}

export function BackupsPage() {
  const query = useQuery((signal) => api.GET('/api/v1/backup/schedule', { signal }), [], {
    everyMs: EVERY_MS,
  });
  return (
    <Page title="Backups">
      <ClusterTabs />
      <Loaded query={query}>
        {({ schedule, nodes }) => (
          <div class="stack">
            <Card title="On the nodes" isFlush>
              <Table
                label="Backups by node"
                columns={COLUMNS}
                rows={nodes}
                rowKey={(one) => one.node}
                empty={null}
              />
            </Card>
            <p class="muted">
              Each node writes its own files. Copy them off site, or let the setting{' '}
              <code>backup.folder</code> name another disk.
            </p>
            <ScheduleForm stored={schedule} />
          </div>
        )}
      </Loaded>
    </Page>
  );
}
