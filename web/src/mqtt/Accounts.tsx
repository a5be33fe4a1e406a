// The broker's accounts, with what each may read and publish.
import { Lock, MessagesSquare, Pencil, Plus, Trash2 } from 'lucide-preact';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { isAdmin, may, tenants } from '../app/session.ts';
import {
  ListCard,
  listQuery,
  NameLink,
  type Open,
  tenantName,
  useDialog,
} from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { Button, type Column, Command, ConfirmDialog, Empty, Name } from '../ui/index.ts';
import { AddAccount, EditAccount } from './AccountForms.tsx';
import { scopeOf } from './account.ts';
import { Lines, MqttPage } from './MqttPage.tsx';

const RULES_SHOWN = 4;
/** The most that the API lists at once. An application beyond them is shown by its id. */
const APPLICATIONS_MAX = 1_000;

type Account = Schema<'MqttUser'>;
type Applications = readonly Schema<'ApplicationListItem'>[] | undefined;

function Scope({ account, applications }: { account: Account; applications: Applications }) {
  const [kind, id] = scopeOf(account);
  if (kind === 'all') return 'All topics';
  if (kind === 'rules') return 'By its rules';
  const application = applications && (applications.find((one) => one.id === id)?.name ?? id);
  const name = kind === 'tenant' ? tenantName(id) : (application ?? '…');
  return (
    <span>
      <span class="muted">{kind === 'tenant' ? 'Tenant' : 'Application'}</span>{' '}
      <NameLink name={name} href={link([`${kind}s`, id])} />
    </span>
  );
}

function DeleteAccount({ name, onClose }: { name: string; onClose: () => void }) {
  const params = { path: { name } };
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      confirm="Delete account"
      command={tern('mqtt-user delete', [name])}
      onConfirm={() => call(api.DELETE('/api/v1/mqtt-users/{name}', { params }))}
      onClose={onClose}
    >
      <p>Its clients are disconnected, and its sessions end with the messages that wait in them.</p>
    </ConfirmDialog>
  );
}

function Buttons({ account, open }: { account: Account; open: Open }) {
  const { name } = account;
  const edit = () => open((close) => <EditAccount account={account} onClose={close} />);
  const remove = () => open((close) => <DeleteAccount name={name} onClose={close} />);
  return (
    <span class="row tight">
      <Button kind="quiet" isSmall icon={Pencil} label={`Edit: ${name}`} onClick={edit} />
      <Button kind="quiet" isSmall icon={Trash2} label={`Delete: ${name}`} onClick={remove} />
    </span>
  );
}

function publishes(account: Account): string {
  if (scopeOf(account)[0] === 'rules') return 'By its rules';
  return account.canPublish ? 'Yes' : 'No';
}

function columns(applications: Applications, open: Open): (Column<Account> | false)[] {
  return [
    { title: 'User name', cell: (row) => <Name value={row.name} /> },
    { title: 'May read', cell: (row) => <Scope account={row} applications={applications} /> },
    { title: 'May publish', cell: publishes },
    isAdmin.value && {
      title: 'Rules',
      cell: ({ rules }) => (rules?.length ? <Lines lines={rules} max={RULES_SHOWN} /> : null),
    },
    { title: 'Actions', kind: 'actions', cell: (row) => <Buttons account={row} open={open} /> },
  ];
}

function AccountList() {
  const [dialog, open] = useDialog();
  const query = listQuery();
  const list = useQuery(
    (signal) => api.GET('/api/v1/mqtt-users', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const params = { query: { limit: APPLICATIONS_MAX } };
  const applications = useQuery((signal) => api.GET('/api/applications', { params, signal }), []);
  const add = may('devices') && (
    <Button kind="primary" icon={Plus} onClick={() => open((c) => <AddAccount onClose={c} />)}>
      Add account
    </Button>
  );
  return (
    <MqttPage actions={add}>
      <ListCard
        label="MQTT accounts"
        query={list}
        columns={columns(applications.data?.result, open)}
        rowKey={(row) => row.name}
        empty={
          <Empty icon={MessagesSquare} title="No MQTT accounts yet">
            A program needs one to receive the data of devices, or to queue downlinks.
          </Empty>
        }
      />
      <Command text={tern('mqtt-user list', [], { search: query.search })} />
      {dialog}
    </MqttPage>
  );
}

export function Accounts() {
  if (isAdmin.value || tenants.value.some(({ id }) => may('devices', id))) return <AccountList />;
  return (
    <MqttPage>
      <Empty icon={Lock} title="MQTT accounts are for those who administer devices" />
    </MqttPage>
  );
}
