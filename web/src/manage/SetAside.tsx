// The events that an integration has set aside, and the buttons that resend or discard them.
import { RotateCcw, Trash2 } from 'lucide-preact';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { lowerCase, number } from '../text/format.ts';
import { Button, type Column, ConfirmDialog, Dialog, Loaded, Name, Table } from '../ui/index.ts';
import type { Details } from './IntegrationForms.tsx';
import type { Open } from './parts.tsx';

const SHOWN = 100;

const COLUMNS: Column<Schema<'SetAsideEvent'>>[] = [
  { title: 'Event', cell: (row) => row.sequence },
  { title: 'Device', cell: (row) => <code>{row.devEui}</code> },
  { title: 'Reason', cell: (row) => <Name value={row.reason} /> },
  { title: 'State', cell: (row) => (row.isRequested ? 'is sent again' : 'set aside') },
];

const ACTIONS = [
  {
    verb: 'Resend',
    icon: RotateCcw,
    path: '/api/v1/integrations/{id}/resend',
    text: 'The events are sent again. One that fails again stays in the list.',
  },
  {
    verb: 'Discard',
    icon: Trash2,
    path: '/api/v1/integrations/{id}/discard',
    text: 'The events will not be delivered. They stay in the event log.',
  },
] as const;

export function SetAsideDialog(props: {
  row: Details;
  /** Without it, the user may only look. */
  open: Open | undefined;
  onClose: () => void;
}) {
  const { row, open, onClose } = props;
  const { id, name } = row.integration;
  const params = { path: { id }, query: { limit: SHOWN } };
  const list = useQuery(
    (signal) => api.GET('/api/v1/integrations/{id}/set-aside', { params, signal }),
    [params],
  );
  const confirm = ({ verb, path, text }: (typeof ACTIONS)[number]) =>
    open?.((close) => (
      <ConfirmDialog
        title={`${verb}: ${name}`}
        confirm={verb}
        command={tern(`integration ${lowerCase(verb)}`, [id])}
        isDangerous={verb === 'Discard'}
        onConfirm={() => call(api.POST(path, { params: { path: { id } }, body: {} }))}
        onClose={close}
      >
        <p>{text}</p>
      </ConfirmDialog>
    ));
  return (
    <Dialog title={`Set aside by ${name}`} isWide onClose={onClose}>
      <p>
        The target did not take these events while it took others.
        {row.setAside > SHOWN && ` These are the oldest of ${number(row.setAside)}.`}
        {row.expired > 0 && ` The event log has dropped ${number(row.expired)} more.`}
        {row.unlistedSince && ` More are not listed: replay since ${row.unlistedSince}.`}
      </p>
      <Loaded query={list}>
        {({ result }) => (
          <Table
            label="Events that are set aside"
            columns={COLUMNS}
            rows={result}
            rowKey={(event) => String(event.sequence)}
            empty={<p>No event is set aside.</p>}
          />
        )}
      </Loaded>
      {open && (
        <div class="row">
          {ACTIONS.map((action) => (
            <Button key={action.verb} icon={action.icon} onClick={() => confirm(action)}>
              {`${action.verb} all`}
            </Button>
          ))}
        </div>
      )}
    </Dialog>
  );
}
