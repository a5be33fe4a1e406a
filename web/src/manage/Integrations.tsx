// The integrations of an application: how far each has come, and what can be done about it.
import { Pause, Pencil, Play, Plus, RotateCcw, Send, SkipForward, Trash2 } from 'lucide-preact';
import { ApiError, api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { may } from '../app/session.ts';
import { tern } from '../text/command.ts';
import { lowerCase, number } from '../text/format.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  ConfirmDialog,
  Loaded,
  Name,
  Table,
  toast,
} from '../ui/index.ts';
import {
  type Details,
  IntegrationDialog,
  KINDS,
  ReplayDialog,
  write,
} from './IntegrationForms.tsx';
import type { Open } from './parts.tsx';
import { SetAsideDialog } from './SetAside.tsx';

function State({ integration, lastError }: Details) {
  if (integration.isPaused) return <Badge>paused</Badge>;
  if (!lastError) return <Badge tone="good">delivers</Badge>;
  return (
    <>
      <Badge tone="bad">fails</Badge> <Name value={lastError} />
    </>
  );
}

function Skipped({ skipped, lost, latestSkipped }: Details) {
  const last = latestSkipped.at(-1);
  return (
    <>
      {number(skipped)} {last && <Name value={`(event ${last.sequence}: ${last.reason})`} />}
      {lost > 0 && <Badge tone="bad">{`${number(lost)} dropped unread`}</Badge>}
    </>
  );
}

const COLUMNS: Column<Details>[] = [
  { title: 'Name', cell: (row) => <Name value={row.integration.name} /> },
  { title: 'Kind', cell: (row) => KINDS[row.integration.kind][0], isMinor: true },
  { title: 'State', cell: (row) => <State {...row} /> },
  { title: 'Lag', cell: (row) => `${number(row.lagSeconds)} s` },
  { title: 'Delivered', cell: (row) => number(row.delivered), isMinor: true },
  { title: 'Skipped', cell: (row) => <Skipped {...row} /> },
];

type Verb = 'Skip' | 'Resume' | 'Pause' | 'Test' | 'Delete';

function Actions({ row, open }: { row: Details; open: Open }) {
  const { id, name, applicationId, isPaused } = row.integration;
  const params = { path: { id } };
  const confirm = (verb: Verb, text: string, change: () => Promise<unknown>) => ({
    label: `${verb}: ${name}`,
    onClick: () =>
      open((close) => (
        <ConfirmDialog
          title={`${verb}: ${name}`}
          confirm={verb}
          command={tern(`integration ${lowerCase(verb)}`, [id])}
          isDangerous={verb === 'Skip' || verb === 'Delete'}
          onConfirm={change}
          onClose={close}
        >
          <p>{text}</p>
        </ConfirmDialog>
      )),
  });
  const toggle = () => write(row, { isPaused: !isPaused });
  const skip = () =>
    call(api.POST('/api/v1/integrations/{id}/skip', { params, body: { position: row.position } }));
  const test = async () => {
    const { error } = await call(api.POST('/api/v1/integrations/{id}/test', { params, body: {} }));
    if (error) throw new ApiError(409, error);
    toast('The target has taken the event.');
  };
  const remove = () => call(api.DELETE('/api/v1/integrations/{id}', { params }));
  const edit = () =>
    open((close) => <IntegrationDialog applicationId={applicationId} old={row} onClose={close} />);
  const replay = () => open((close) => <ReplayDialog one={row.integration} onClose={close} />);
  return (
    <div class="row">
      {row.lastError && (
        <Button
          isSmall
          icon={SkipForward}
          {...confirm('Skip', `Event ${row.position} will not be delivered.`, skip)}
        />
      )}
      {isPaused ? (
        <Button
          isSmall
          icon={Play}
          {...confirm('Resume', 'The events that wait are delivered.', toggle)}
        />
      ) : (
        <Button
          isSmall
          icon={Pause}
          {...confirm('Pause', 'Events wait in the event log, for up to seven days.', toggle)}
        />
      )}
      <Button
        isSmall
        icon={Send}
        {...confirm('Test', 'A log event is sent to the target.', test)}
      />
      <Button isSmall icon={RotateCcw} label={`Replay: ${name}`} onClick={replay} />
      <Button isSmall icon={Pencil} label={`Edit: ${name}`} onClick={edit} />
      <Button
        isSmall
        icon={Trash2}
        {...confirm('Delete', 'Events that wait are not delivered.', remove)}
      />
    </div>
  );
}

export function Integrations({
  application,
  open,
}: {
  application: Schema<'Application'>;
  open: Open;
}) {
  const mayChange = may('devices', application.tenantId);
  const query = { applicationId: application.id, limit: 100 };
  const list = useQuery(
    (signal) => api.GET('/api/v1/integrations', { params: { query }, signal }),
    [query],
  );
  const add = () =>
    open((close) => <IntegrationDialog applicationId={application.id} onClose={close} />);
  const actions: Column<Details> = {
    title: 'Actions',
    kind: 'actions',
    cell: (row) => <Actions row={row} open={open} />,
  };
  const showSetAside = (row: Details) =>
    open((close) => (
      <SetAsideDialog row={row} open={mayChange ? open : undefined} onClose={close} />
    ));
  const setAside: Column<Details> = {
    title: 'Set aside',
    cell: (row) =>
      row.setAside > 0 || row.expired > 0 || row.unlistedSince ? (
        <Button isSmall onClick={() => showSetAside(row)}>
          {`Show ${number(row.setAside)}`}
        </Button>
      ) : (
        '0'
      ),
  };
  return (
    <Card
      title="Integrations"
      actions={
        mayChange && (
          <Button isSmall icon={Plus} onClick={add}>
            Add integration
          </Button>
        )
      }
    >
      <Loaded query={list}>
        {({ result }) => (
          <Table
            label="Integrations"
            columns={[...COLUMNS, setAside, ...(mayChange ? [actions] : [])]}
            rows={result}
            rowKey={(row) => row.integration.id}
            empty={
              <p>
                Deliver every event to a web hook, a database or a broker, also after an outage.
              </p>
            }
          />
        )}
      </Loaded>
    </Card>
  );
}
