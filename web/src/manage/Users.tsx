// The list of users, and one user with their roles. For administrators of the server.

import {
  Building,
  KeyRound,
  Link,
  Pencil,
  Plus,
  Trash2,
  UserCheck,
  Users,
  UserX,
} from 'lucide-preact';
import { Logins } from '../access/Logins.tsx';
import { Changes } from '../access/Records.tsx';
import { RemoveSecondFactor } from '../access/SecondFactor.tsx';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { profile } from '../app/session.ts';
import { tern } from '../text/command.ts';
import {
  Ago,
  Badge,
  Button,
  Card,
  type Column,
  Command,
  Empty,
  Facts,
  Hex,
  Loaded,
  Name,
  Page,
  pageQuery,
} from '../ui/index.ts';
import { ListCard, listQuery, NameLink, type Open, useDialog } from './parts.tsx';
import { AddRole, accessText, RoleButtons } from './Roles.tsx';
import {
  AddUser,
  DeleteUser,
  EditUser,
  PasswordLink,
  ResetPassword,
  SwitchUser,
} from './UserForms.tsx';

function State({ isActive }: { isActive: boolean }) {
  return isActive ? <Badge tone="good">Active</Badge> : <Badge>Deactivated</Badge>;
}

const accessOf = (user: { isAdmin: boolean }) =>
  user.isAdmin ? 'Administrator of the server' : 'By role in each tenant';

function loginOf(user: { isFromProvider: boolean; hasSecondFactor: boolean }): string {
  if (user.isFromProvider) return 'Single sign-on';
  return user.hasSecondFactor ? 'Password and code' : 'Password';
}

const COLUMNS: Column<Schema<'UserListItem'>>[] = [
  { title: 'User', cell: (row) => <NameLink name={row.email} href={link(['users', row.id])} /> },
  { title: 'State', cell: (row) => <State isActive={row.isActive} /> },
  { title: 'Access', cell: accessOf },
  { title: 'Logs in by', cell: loginOf, isMinor: true },
  { title: 'Added', cell: (row) => <Ago time={row.createdAt} />, isMinor: true },
];

export function UserList() {
  const [dialog, open] = useDialog();
  const query = listQuery();
  const list = useQuery((signal) => api.GET('/api/users', { params: { query }, signal }), [query], {
    keepsPrevious: true,
  });
  const actions = (
    <>
      <Button href={link(['users', 'sign-on'])}>Single sign-on and second factor</Button>
      <Button kind="primary" icon={Plus} onClick={() => open((c) => <AddUser onClose={c} />)}>
        Add user
      </Button>
    </>
  );
  return (
    <Page
      title="Users"
      subtitle="The people who can log in. Programs use API keys."
      actions={actions}
    >
      <ListCard
        label="users"
        query={list}
        columns={COLUMNS}
        rowKey={(row) => row.id}
        empty={<Empty icon={Users} title="No users on this page" />}
      />
      <Command text={tern('user list', [], { search: query.search })} />
      {dialog}
    </Page>
  );
}

/** The API lists a user's tenants without the roles. */
function RoleIn(props: { tenant: Schema<'TenantListItem'>; userId: string; open: Open }) {
  const { tenant, userId, open } = props;
  const path = { id: tenant.id, userId };
  const { data, error } = useQuery(
    (signal) => api.GET('/api/tenants/{id}/users/{userId}', { params: { path }, signal }),
    [path],
    { everyMs: Number.POSITIVE_INFINITY },
  );
  if (!data) return <span class="muted">{error?.message ?? '…'}</span>;
  return (
    <span class="row spread">
      {accessText(data.tenantUser)}
      <RoleButtons member={data.tenantUser} name={tenant.name} open={open} />
    </span>
  );
}

function TenantsOf({ user, open }: { user: Schema<'User'>; open: Open }) {
  const query = { ...pageQuery(), userId: user.id };
  const list = useQuery(
    (signal) => api.GET('/api/tenants', { params: { query }, signal }),
    [query],
  );
  const add = () => open((close) => <AddRole email={user.email} onClose={close} />);
  return (
    <ListCard
      title="Roles"
      label="tenants of the user"
      actions={
        <Button isSmall icon={Plus} onClick={add}>
          Give access
        </Button>
      }
      query={list}
      rowKey={(row) => row.id}
      columns={[
        {
          title: 'Tenant',
          cell: (row) => <NameLink name={row.name} href={link(['tenants', row.id])} />,
        },
        { title: 'Role', cell: (row) => <RoleIn tenant={row} userId={user.id} open={open} /> },
      ]}
      empty={
        <Empty icon={Building} title="No role in any tenant">
          {user.isAdmin
            ? 'An administrator of the server needs none.'
            : 'The user sees no devices and no gateways.'}
        </Empty>
      }
    />
  );
}

function Actions({ details, open }: { details: Schema<'UserDetails'>; open: Open }) {
  const { user } = details;
  const show = (Shown: typeof DeleteUser) => () => open((c) => <Shown user={user} onClose={c} />);
  return (
    <>
      <Button icon={Pencil} onClick={() => open((c) => <EditUser details={details} onClose={c} />)}>
        Edit
      </Button>
      {user.id === profile.value?.user.id ? (
        <Button icon={KeyRound} href={link(['account'])}>
          Change your password
        </Button>
      ) : (
        <>
          {!details.isFromProvider && (
            <>
              <Button icon={KeyRound} onClick={show(ResetPassword)}>
                Reset password
              </Button>
              <Button icon={Link} onClick={show(PasswordLink)}>
                Password link
              </Button>
            </>
          )}
          {details.hasSecondFactor && (
            <Button onClick={show(RemoveSecondFactor)}>Remove second factor</Button>
          )}
          <Button icon={user.isActive ? UserX : UserCheck} onClick={show(SwitchUser)}>
            {user.isActive ? 'Deactivate' : 'Activate'}
          </Button>
          <Button icon={Trash2} onClick={show(DeleteUser)}>
            Delete
          </Button>
        </>
      )}
    </>
  );
}

export function UserPage({ id }: { id: string }) {
  const [dialog, open] = useDialog();
  const query = useQuery(
    (signal) => api.GET('/api/users/{id}', { params: { path: { id } }, signal }),
    [id],
  );
  const details = query.data;
  return (
    <Page
      title={details?.user.email ?? 'User'}
      parent={['Users', link(['users'])]}
      status={details && <State isActive={details.user.isActive} />}
      subtitle={details?.user.note && <Name value={details.user.note} />}
      actions={details && <Actions details={details} open={open} />}
    >
      <Loaded query={query}>
        {({ user, createdAt, updatedAt, ...ways }) => (
          <>
            <TenantsOf user={user} open={open} />
            <Card title="Details">
              <Facts
                facts={[
                  ['Access', accessOf(user)],
                  ['Logs in by', loginOf(ways)],
                  ['ID', <Hex key="id" value={user.id} />],
                  ['Added', <Ago key="added" time={createdAt} />],
                  ['Changed', updatedAt !== createdAt && <Ago time={updatedAt} />],
                ]}
              />
            </Card>
            <Logins user={user} open={open} />
            <Changes object={user.id} />
            <Command text={tern('user get', [user.email])} />
          </>
        )}
      </Loaded>
      {dialog}
    </Page>
  );
}
