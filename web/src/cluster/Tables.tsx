// The copy that one member has of each table, under the labels of ejabberd's web admin.
// Source: `src/ejabberd_web_admin.erl` in the processone/ejabberd repository.
import { useState } from 'preact/hooks';
import { api, call, type Schema, toApiError } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { Warnings } from '../history/Warnings.tsx';
import { tern } from '../text/command.ts';
import { count, number, sentence, size } from '../text/format.ts';
import {
  Button,
  Card,
  type Column,
  ConfirmDialog,
  Loaded,
  Meter,
  Select,
  Table,
  toast,
} from '../ui/index.ts';
import { UNKNOWN } from './status.tsx';
import { EVERY_MS } from './useCluster.ts';
import type { Member } from './verdict.ts';

type Kind = Schema<'CopyType'>;

interface Row extends Schema<'DbCopy'> {
  table: string;
  isReplicated: boolean;
  /** The member's own report, for a table of the history. */
  part: Schema<'HistoryTable'> | undefined;
}

/** The kinds that are chosen but not submitted, by table. */
type Draft = Readonly<Record<string, Kind>>;
type Change = readonly [table: string, kind: Kind];

const LABELS: Record<Kind, string> = {
  ram: 'RAM copy',
  disc: 'RAM and disc copy',
  disc_only: 'Disc only copy',
  none: 'Remote copy',
};
const EFFECTS: Record<Kind, string> = {
  ram: 'After a restart the node copies the table from the others.',
  disc: 'The node reads the table from memory, and keeps it through a restart.',
  disc_only: 'The node reads the table from its disk.',
  none: 'The node hands its rows to the others, and asks them from then on.',
};
const SCHEMA_EFFECTS: Partial<Record<Kind, string>> = {
  ram: 'The node loses its vote and its devices, and writes no log.',
  disc: 'The node writes the log to its disk, and gets a vote.',
};

function rowsOf({ tables, members }: Schema<'DbInfo'>, { nodeId }: Member): Row[] {
  const parts = members.find((one) => one.nodeId === nodeId)?.history?.tables;
  return tables.flatMap(({ name, replicated, copies }) => {
    const part = parts?.find((one) => one.name === name);
    const own = copies.filter((copy) => copy.nodeId === nodeId);
    return own.map((copy) => ({ ...copy, table: name, isReplicated: replicated, part }));
  });
}

function Progress({ row: { table, progress, part } }: { row: Row }) {
  if (!progress) return null;
  const filled = part?.unfilled ? { value: part.held - part.unfilled, max: part.held } : { max: 1 };
  const moved = typeof part?.movedBytes === 'number' && { value: part.movedBytes, max: part.bytes };
  return (
    <span class="cluster-progress">
      <Meter label={`Progress of ${table}`} {...(moved || filled)} />
      <span class="muted small">{sentence(progress)}</span>
    </span>
  );
}

function columnsOf(draft: Draft, choose: (table: string, kind: Kind) => void): Column<Row>[] {
  const kind = (row: Row) =>
    row.choices.length === 0 ? (
      <span class="cluster-kind muted">{LABELS[row.kind]}</span>
    ) : (
      <span class={(draft[row.table] ?? row.kind) === row.kind ? undefined : 'cluster-changed'}>
        <Select
          label={`Storage type of ${row.table}`}
          options={row.choices.map((one) => [one, LABELS[one]])}
          value={draft[row.table] ?? row.kind}
          onChange={(chosen) => choose(row.table, chosen)}
        />
      </span>
    );
  const figure = (value: number | null, text: typeof size) =>
    value === null ? UNKNOWN : text(value);
  return [
    { title: 'Name', cell: (row) => <span class="mono">{row.table}</span> },
    { title: 'Storage type', cell: kind },
    { title: 'Rows', kind: 'number', cell: (row) => figure(row.rows, number) },
    { title: 'Size', kind: 'number', cell: (row) => figure(row.bytes, size) },
    { title: 'Progress', cell: (row) => <Progress row={row} /> },
  ];
}

function Followers({ rows }: { rows: readonly Row[] }) {
  return (
    <div class="card-body stack tight cluster-followers">
      <p class="muted">Every node has all rows of these tables, and stores them like its schema:</p>
      <div class="row tight">
        {rows.map((row) => (
          <span key={row.table} class="tag">
            <span class="mono">{row.table}</span> <span class="muted">{number(row.rows ?? 0)}</span>
          </span>
        ))}
      </div>
    </div>
  );
}

interface DialogProps {
  member: Member;
  changes: readonly Change[];
  /** Called after each change that was made, with what it puts at risk. */
  onChanged: (table: string, warnings: string[]) => void;
  onClose: () => void;
}

function SubmitDialog({ member, changes, onChanged, onClose }: DialogProps) {
  const submit = async () => {
    for (const [table, kind] of changes) {
      const request = {
        params: { path: { table, member: String(member.nodeId) } },
        body: { kind },
      };
      const change = call(api.PUT('/api/v1/tables/{table}/copies/{member}', request));
      const { warnings } = await change.catch((error) => {
        throw new Error(`Table ${table}: ${toApiError(error).message}`);
      });
      onChanged(table, warnings);
    }
    toast(`${count(changes.length, 'table is', 'tables are')} being changed.`);
  };
  const commands = changes.map(([table, kind]) => tern('db set-copy', [table, member.name, kind]));
  return (
    <ConfirmDialog
      title={`Change the copies on ${member.name}?`}
      confirm="Change the copies"
      command={commands.join('\n')}
      isDangerous={changes.some(([, kind]) => kind === 'ram')}
      onConfirm={submit}
      onClose={onClose}
    >
      <ul class="cluster-effects">
        {changes.map(([table, kind]) => (
          <li key={table}>
            <code>{table}</code> becomes a <strong>{LABELS[kind]}</strong>.{' '}
            {(table === 'schema' ? SCHEMA_EFFECTS : EFFECTS)[kind]}
          </li>
        ))}
      </ul>
    </ConfirmDialog>
  );
}

export function Tables({ member }: { member: Member }) {
  const query = useQuery((signal) => api.GET('/api/v1/tables', { signal }), [], {
    everyMs: EVERY_MS,
  });
  const [draft, setDraft] = useState<Draft>({});
  const [asked, ask] = useState<readonly Change[]>();
  const [risks, setRisks] = useState<readonly string[]>([]);
  const rows = query.data ? rowsOf(query.data, member) : [];
  const changes = rows.flatMap(({ table, kind }): Change[] => {
    const chosen = draft[table];
    return chosen && chosen !== kind ? [[table, chosen]] : [];
  });
  const columns = columnsOf(draft, (table, kind) => setDraft({ ...draft, [table]: kind }));
  const onChanged = (table: string, warnings: string[]) => {
    setDraft(({ [table]: _, ...others }) => others);
    setRisks((last) => [...new Set([...last, ...warnings])]);
  };
  const submit = () => {
    setRisks([]);
    ask(changes);
  };
  const table = (label: string, shown: Row[]) => (
    <Table label={label} columns={columns} rows={shown} rowKey={(row) => row.table} empty={null} />
  );
  const [replicated, history] = [
    rows.filter((row) => row.isReplicated),
    rows.filter((row) => !row.isReplicated),
  ];
  return (
    <Loaded query={query}>
      {({ warnings, replicationFactor }) => (
        <div class="stack cluster-tables">
          <Warnings warnings={warnings} />
          <Warnings warnings={risks} />
          <Card title="Replicated tables" isFlush>
            {table(
              'Schema',
              replicated.filter((row) => row.table === 'schema'),
            )}
            <Followers rows={replicated.filter((row) => row.table !== 'schema')} />
          </Card>
          {history.length > 0 && (
            <Card
              title="History"
              actions={
                <span class="muted small">
                  Each row is stored on {count(replicationFactor, 'node')}
                </span>
              }
              isFlush
            >
              {table('History', history)}
            </Card>
          )}
          {changes.length > 0 && (
            <div class="card row cluster-submit">
              <strong>{count(changes.length, 'change')}</strong>
              <Button onClick={() => setDraft({})}>Discard</Button>
              <Button kind="primary" onClick={submit}>
                Submit
              </Button>
            </div>
          )}
          {asked && (
            <SubmitDialog
              member={member}
              changes={asked}
              onChanged={onChanged}
              onClose={() => ask(undefined)}
            />
          )}
        </div>
      )}
    </Loaded>
  );
}
