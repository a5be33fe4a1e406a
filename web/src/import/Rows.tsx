// Lists the rows of a file by what the import does with them, the refused ones first.
import { useState } from 'preact/hooks';
import type { Schema } from '../api/client.ts';
import { number, sentence } from '../text/format.ts';
import { Button, Card, Hex, Name, Table, type Tone } from '../ui/index.ts';
import type { Report } from './upload.ts';

/** Rows that are shown before the user asks for more. */
const SHOWN_FIRST = 10;

type Row = Schema<'FileRow'>;

interface Group {
  title: string;
  tone: Tone;
  count: (report: Report) => number;
  has: (row: Row) => boolean;
}

const GROUPS: readonly Group[] = [
  { title: 'Refused', tone: 'bad', count: (r) => r.refused, has: (r) => r.action === 'REFUSED' },
  {
    title: 'Doubtful',
    tone: 'warning',
    count: (report) => report.doubtful,
    has: (row) => row.action !== 'REFUSED' && row.reasons.length > 0,
  },
  { title: 'Changed', tone: 'info', count: (r) => r.changed, has: (r) => r.action === 'CHANGED' },
  { title: 'New', tone: 'good', count: (r) => r.created, has: (r) => r.action === 'CREATED' },
  {
    title: 'Left as they are',
    tone: 'neutral',
    count: (report) => report.unchanged + report.kept,
    has: (row) => row.action === 'UNCHANGED' || row.action === 'KEPT',
  },
];

const ACTIONS: Record<Row['action'], string> = {
  CREATED: 'A new device.',
  CHANGED: '',
  UNCHANGED: 'It is here already, with the same values.',
  KEPT: 'It is here already.',
  REFUSED: '',
};

/** The server's messages put what they quote from the file between backticks. */
export function Message({ text }: { text: string }) {
  const parts = sentence(text).split('`');
  return <>{parts.map((part, at) => (at % 2 ? <Quoted key={part} text={part} /> : part))}</>;
}

function Quoted({ text }: { text: string }) {
  return (
    <code>
      <bdi>{text}</bdi>
    </code>
  );
}

/** The server words a missing application or profile for callers of the API. */
function inPageWords(reason: string): string {
  return reason.replace(/^id: say which (.+), by id or name$/, 'it names no $1: choose one above');
}

function Details({ row }: { row: Row }) {
  if (row.reasons.length + row.changes.length === 0) {
    return <span class="muted">{ACTIONS[row.action]}</span>;
  }
  return (
    <div class="import-details">
      {row.reasons.map((reason) => (
        <p key={reason}>
          <Message text={inPageWords(reason)} />
        </p>
      ))}
      {row.changes.map(({ field, from, to }) => (
        <p key={field}>
          {from || to ? `${field}: ` : `Sets its ${field}.`}
          {from && <Quoted text={from} />}
          {from && ' → '}
          {to && <Quoted text={to} />}
        </p>
      ))}
    </div>
  );
}

function name(row: Row) {
  if (!row.name) return null;
  return (
    <div class="import-name">
      <Name value={row.name} />
    </div>
  );
}

export function Rows({ report }: { report: Report }) {
  const [{ title, shown }, setView] = useState({ title: '', shown: SHOWN_FIRST });
  const groups = GROUPS.filter((one) => one.count(report) > 0);
  const group = groups.find((one) => one.title === title) ?? groups[0];
  if (!group) return null;
  const rows = report.rows.filter(group.has);
  const [listed, all] = [Math.min(shown, rows.length), group.count(report)];
  const buttons = groups.map((one) => (
    <button
      key={one.title}
      type="button"
      class={`import-group tone-${one.tone}`}
      aria-pressed={one === group}
      onClick={() => setView({ title: one.title, shown: SHOWN_FIRST })}
    >
      {one.title} <strong>{number(one.count(report))}</strong>
    </button>
  ));
  const more = () => setView({ title: group.title, shown: shown * 5 });
  return (
    <Card title="Rows" actions={buttons} isFlush>
      <Table
        label={`Rows: ${group.title}`}
        rows={rows.slice(0, shown)}
        rowKey={(row) => String(report.rows.indexOf(row))}
        empty={null}
        columns={[
          { title: 'Line', cell: (row) => <span class="nowrap">Line {row.line}</span> },
          { title: 'DevEUI', cell: (row) => (row.devEui ? <Hex value={row.devEui} /> : null) },
          rows.some((row) => row.name) && { title: 'Name', cell: name },
          { title: 'Result', cell: (row) => <Details row={row} /> },
        ]}
      />
      {listed < all && (
        <div class="pager">
          <span class="muted">{`${number(listed)} of ${number(all)}`}</span>
          {listed < rows.length && <Button onClick={more}>Show more</Button>}
        </div>
      )}
    </Card>
  );
}
