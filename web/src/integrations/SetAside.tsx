// The events that an integration has set aside, and the buttons that resend or discard them.
import { CircleCheck, RotateCcw, Trash2 } from 'lucide-preact';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { ListCard, type Open } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { count, dateAndTime, lowerCase } from '../text/format.ts';
import {
  Ago,
  Badge,
  Button,
  type Column,
  ConfirmDialog,
  Empty,
  Name,
  Notice,
  pageQuery,
} from '../ui/index.ts';
import type { Details } from './IntegrationForms.tsx';

const COLUMNS: Column<Schema<'SetAsideEvent'>>[] = [
  {
    title: 'Event',
    cell: (row) => (
      <>
        Event {row.sequence} {row.isRequested && <Badge tone="info">being resent</Badge>}
      </>
    ),
  },
  { title: 'Time', cell: (row) => <Ago time={row.time} /> },
  {
    title: 'Device',
    cell: ({ devEui }) =>
      devEui && (
        <a class="mono" href={link(['devices', devEui])}>
          {devEui}
        </a>
      ),
  },
  { title: 'Reason', cell: (row) => <Name value={row.reason} /> },
];

const ACTIONS = [
  {
    verb: 'Resend',
    icon: RotateCcw,
    path: '/api/v1/integrations/{id}/resend',
    text: 'An event that fails again stays in the list.',
  },
  {
    verb: 'Discard',
    icon: Trash2,
    path: '/api/v1/integrations/{id}/discard',
    text: 'A discarded event is not delivered. It stays in the event log.',
  },
] as const;

/** Without `sequence`, they act on all events. */
function Buttons({ id, sequence, open }: { id: string; sequence?: number; open: Open }) {
  const isAll = sequence === undefined;
  const buttons = ACTIONS.map(({ verb, icon, path, text }) => {
    const label = isAll ? `${verb} all` : `${verb} event ${sequence}`;
    const ask = () =>
      open((close) => (
        <ConfirmDialog
          title={`${label}?`}
          confirm={verb}
          command={tern(`integration ${lowerCase(verb)}`, [id], { event: sequence })}
          isDangerous={verb === 'Discard'}
          onConfirm={() => call(api.POST(path, { params: { path: { id } }, body: { sequence } }))}
          onClose={close}
        >
          <p>{text}</p>
        </ConfirmDialog>
      ));
    return (
      <Button key={verb} isSmall icon={icon} label={label} onClick={ask}>
        {isAll ? label : verb}
      </Button>
    );
  });
  return <div class="row">{buttons}</div>;
}

/** Without `open`, the user may only look. */
export function SetAside({ details, open }: { details: Details; open: Open | undefined }) {
  const { setAside, expired, unlistedSince } = details;
  const { id } = details.integration;
  const params = { path: { id }, query: pageQuery() };
  const list = useQuery(
    (signal) => api.GET('/api/v1/integrations/{id}/set-aside', { params, signal }),
    [params, setAside],
    { keepsPrevious: true },
  );
  const hasUnlisted = expired > 0 || Boolean(unlistedSince);
  return (
    <>
      {hasUnlisted && (
        <Notice tone="warning" title="More events were set aside than are listed">
          {expired > 0 && `The event log has dropped ${count(expired, 'event')}. `}
          {unlistedSince &&
            `The list was full. Replay since ${dateAndTime(unlistedSince)} to send the rest.`}
        </Notice>
      )}
      <ListCard
        title="Events that are set aside"
        label="events that are set aside"
        query={list}
        actions={open && (setAside > 0 || hasUnlisted) && <Buttons id={id} open={open} />}
        columns={[
          ...COLUMNS,
          open !== undefined && {
            title: 'Actions',
            kind: 'actions',
            cell: (row) => <Buttons id={id} sequence={row.sequence} open={open} />,
          },
        ]}
        rowKey={(row) => String(row.sequence)}
        empty={
          <Empty icon={CircleCheck} title="No event is set aside">
            An event is set aside if the target refuses it while it takes others.
          </Empty>
        }
      />
    </>
  );
}
