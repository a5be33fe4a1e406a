// The clients that are connected to any node, and the sessions that the cluster stores.
import { Inbox, Plug, Trash2, Unplug } from 'lucide-preact';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { ListCard, listQuery, type Open, useDialog } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { count, duration, number } from '../text/format.ts';
import {
  Ago,
  Badge,
  Button,
  type Column,
  Command,
  ConfirmDialog,
  Empty,
  Name,
  toast,
} from '../ui/index.ts';
import { Lines, MqttPage, NoAnswer } from './MqttPage.tsx';

const POLLING = { everyMs: 3_000, keepsPrevious: true };
const FILTERS_SHOWN = 4;

type Client = Schema<'MqttClient'>;
type Session = Schema<'MqttSession'>;

const keyOf = ({ user, clientId }: Client | Session) => JSON.stringify([user, clientId]);

const WHO: Column<Client | Session>[] = [
  { title: 'Client ID', cell: (row) => <Name value={row.clientId} /> },
  { title: 'Account', cell: (row) => <Name value={row.user} /> },
];
const MESSAGES: Column<Client | Session>[] = [
  { title: 'Waiting', kind: 'number', cell: (row) => number(row.waiting) },
  {
    title: 'Dropped',
    kind: 'number',
    cell: ({ dropped }) => (dropped > 0 ? <Badge tone="warning">{number(dropped)}</Badge> : '0'),
  },
];

function Disconnect({ client, onClose }: { client: Client; onClose: () => void }) {
  const { user, clientId } = client;
  const disconnect = async () => {
    const params = { path: { name: user, clientId } };
    await call(api.DELETE('/api/v1/mqtt/clients/{name}/{clientId}', { params }));
    toast('The client is disconnected.');
  };
  return (
    <ConfirmDialog
      title={`Disconnect ${clientId}?`}
      confirm="Disconnect"
      command={tern('mqtt kick', [user, clientId])}
      onConfirm={disconnect}
      onClose={onClose}
    >
      <p>
        Its will is published{client.persistent && ', and its session stays'}. Most clients connect
        again at once. To keep one out, delete its account.
      </p>
    </ConfirmDialog>
  );
}

function clientColumns(open: Open): Column<Client>[] {
  return [
    ...WHO,
    { title: 'Node', cell: (row) => <Name value={row.node} /> },
    { title: 'From', cell: (row) => <span class="mono">{row.address}</span>, isMinor: true },
    { title: 'MQTT', cell: (row) => row.protocol, isMinor: true },
    { title: 'Connected', cell: (row) => <Ago time={row.connectedAt} /> },
    { title: 'Filters', kind: 'number', cell: (row) => number(row.subscriptions) },
    ...MESSAGES,
    {
      title: 'Actions',
      kind: 'actions',
      cell: (row) => (
        <Button
          kind="quiet"
          isSmall
          icon={Unplug}
          label={`Disconnect: ${row.clientId}`}
          onClick={() => open((close) => <Disconnect client={row} onClose={close} />)}
        />
      ),
    },
  ];
}

export function Clients() {
  const [dialog, open] = useDialog();
  const query = listQuery();
  const list = useQuery(
    (signal) => api.GET('/api/v1/mqtt/clients', { params: { query }, signal }),
    [query],
    POLLING,
  );
  return (
    <MqttPage>
      <NoAnswer nodes={list.data?.unanswered}>Their clients are missing here.</NoAnswer>
      <ListCard
        label="clients"
        query={list}
        columns={clientColumns(open)}
        rowKey={keyOf}
        empty={
          <Empty icon={Plug} title="No client is connected">
            Clients of all nodes appear here as soon as they have logged in.
          </Empty>
        }
      />
      <Command text={tern('mqtt clients', [], { search: query.search })} />
      {dialog}
    </MqttPage>
  );
}

function EndSession({ session, onClose }: { session: Session; onClose: () => void }) {
  const { user, clientId, filters, waiting, node } = session;
  const params = { path: { name: user, clientId } };
  return (
    <ConfirmDialog
      title={`End the session of ${clientId}?`}
      confirm="End session"
      command={tern('mqtt kick', [user, clientId], { session: true })}
      onConfirm={() => call(api.DELETE('/api/v1/mqtt/sessions/{name}/{clientId}', { params }))}
      onClose={onClose}
    >
      <p>
        This deletes <strong>{count(filters.length, 'subscription')}</strong> and{' '}
        <strong>{count(waiting, 'waiting message')}</strong>
        {node && ', and disconnects the client'}.
      </p>
    </ConfirmDialog>
  );
}

function sessionColumns(open: Open): Column<Session>[] {
  return [
    ...WHO,
    { title: 'Node', cell: ({ node }) => (node ? <Name value={node} /> : <Badge>Offline</Badge>) },
    { title: 'Filters', cell: (row) => <Lines lines={row.filters} max={FILTERS_SHOWN} /> },
    {
      title: 'Kept offline for',
      cell: (row) => duration(row.expiryInterval),
    },
    ...MESSAGES,
    {
      title: 'Actions',
      kind: 'actions',
      cell: (row) => (
        <Button
          kind="quiet"
          isSmall
          icon={Trash2}
          label={`End session: ${row.clientId}`}
          onClick={() => open((close) => <EndSession session={row} onClose={close} />)}
        />
      ),
    },
  ];
}

export function Sessions() {
  const [dialog, open] = useDialog();
  const query = listQuery();
  const list = useQuery(
    (signal) => api.GET('/api/v1/mqtt/sessions', { params: { query }, signal }),
    [query],
    POLLING,
  );
  return (
    <MqttPage>
      <ListCard
        label="sessions"
        query={list}
        columns={sessionColumns(open)}
        rowKey={keyOf}
        empty={
          <Empty icon={Inbox} title="No sessions are stored">
            A client that asks for a persistent session keeps its subscriptions and its messages
            while it is offline.
          </Empty>
        }
      />
      <Command text={tern('mqtt sessions', [], { search: query.search })} />
      {dialog}
    </MqttPage>
  );
}
