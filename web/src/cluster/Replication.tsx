// The history in the cluster terminal: its replication factor, and each member's housekeeping and
// waiting transfers.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { Warnings } from '../history/Warnings.tsx';
import { tern } from '../text/command.ts';
import { count, duration, number, size } from '../text/format.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  ConfirmDialog,
  Name,
  NumberField,
  Table,
  toast,
} from '../ui/index.ts';
import { UNKNOWN } from './status.tsx';
import { type Member, memberLink } from './verdict.ts';

type Report = Schema<'HistoryReport'>;

function FactorDialog(props: { factor: number; members: number; onClose: () => void }) {
  const [factor, setFactor] = useState(props.factor);
  const change = async () => {
    await call(api.PUT('/api/v1/tables/replication', { body: { factor } }));
    toast(`The replication factor is ${factor}.`);
  };
  const less = 'Members drop the copies that they no longer need to keep.';
  const risk = factor === 1 ? ' The loss of one node then costs its part of the history.' : '';
  return (
    <ConfirmDialog
      title="Change the replication factor"
      confirm="Change the factor"
      command={tern('db set-factor', [String(factor)])}
      isDangerous={factor < props.factor}
      isDisabled={factor === props.factor}
      onConfirm={change}
      onClose={props.onClose}
    >
      <NumberField
        label="Replication factor"
        name="factor"
        hint={`How many members store each row of the history. The cluster has ${props.members}.`}
        min={0}
        max={255}
        value={factor}
        onChange={setFactor}
      />
      {factor > 0 && factor < props.factor && <p>{less + risk}</p>}
    </ConfirmDialog>
  );
}

function Housekeeping({ report: { housekeeping } }: { report: Report }) {
  const { rounds, lastRoundAgeMs: age, rowsFetched, rowsRepaired, rowsExpired } = housekeeping;
  if (age === null) return <span class="muted">No round yet</span>;
  const rows = { fetched: rowsFetched, repaired: rowsRepaired, expired: rowsExpired };
  const done = Object.entries(rows).map(([what, total]) => `${number(total)} ${what}`);
  return (
    <>
      {`Round ${number(rounds)}, ${duration(age / 1_000)} ago`}
      <p class="muted small">Rows: {done.join(', ')}</p>
    </>
  );
}

function Transfers({ report, members }: { report: Report; members: readonly Member[] }) {
  // While frames arrive, some rows are always on their way to a member that runs.
  const waiting = report.transfers.flatMap(({ to, nodeId, tables, partitions, unconfirmed }) => {
    const isRunning = members.some((one) => one.nodeId === nodeId && one.running);
    const total = isRunning ? unconfirmed : partitions;
    return total > 0 ? [{ to, tables, total }] : [];
  });
  if (waiting.length === 0) return <span class="muted">None</span>;
  return waiting.map(({ to, tables, total }) => (
    <p key={to} title={tables.join(', ')}>
      {count(total, 'partition')} for <Name value={to} />
    </p>
  ));
}

function State({ report }: { report: Report }) {
  if (report.diskFull) return <Badge tone="bad">Disk full</Badge>;
  return report.level ? <Badge tone="good">In sync</Badge> : <Badge tone="info">Catching up</Badge>;
}

function columnsOf(members: readonly Member[]): Column<Member>[] {
  const of = (cell: Column<Report>['cell']) => (member: Member) =>
    member.report?.history ? cell(member.report.history) : UNKNOWN;
  const name = (member: Member) => (
    <a href={`${memberLink(member)}?tab=database`}>
      <Name value={member.name} />
    </a>
  );
  return [
    { title: 'Member', cell: name },
    { title: 'State', cell: of((report) => <State report={report} />) },
    { title: 'Rows', kind: 'number', cell: of(({ rows }) => number(rows)) },
    { title: 'Size', kind: 'number', cell: of(({ bytes }) => size(bytes)) },
    { title: 'Housekeeping', cell: of((report) => <Housekeeping report={report} />) },
    {
      title: 'Waiting transfers',
      cell: of((report) => <Transfers report={report} members={members} />),
    },
  ];
}

export function Replication(props: { state: Schema<'EliasState'>; members: readonly Member[] }) {
  const { members, state } = props;
  const [isAsked, setAsked] = useState(false);
  const actions = (
    <>
      <span>
        Replication factor <strong>{state.replication}</strong>
      </span>
      <Button isSmall label="Change the replication factor" onClick={() => setAsked(true)}>
        Change
      </Button>
    </>
  );
  return (
    <>
      <Warnings warnings={state.warnings} />
      <Card title="History" actions={actions} isFlush>
        <Table
          label="History by member"
          columns={columnsOf(members)}
          rows={members}
          rowKey={(one) => String(one.nodeId)}
          empty={null}
        />
      </Card>
      {isAsked && (
        <FactorDialog
          factor={state.replication}
          members={members.length}
          onClose={() => setAsked(false)}
        />
      )}
    </>
  );
}
