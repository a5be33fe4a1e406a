// The list of tenants, and one tenant with its users.

import { Building, MailPlus, Pencil, Plus, Trash2, UserPlus, Users } from 'lucide-preact';
import { Invitations, Invite } from '../access/Invitations.tsx';
import { Changes } from '../access/Records.tsx';
import { Usage } from '../access/Usage.tsx';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { isAdmin, may, profile } from '../app/session.ts';
import { tern } from '../text/command.ts';
import { number } from '../text/format.ts';
import {
  Ago,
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
  Stat,
  Tags,
} from '../ui/index.ts';
import { DeleteDialog } from './DeleteDialog.tsx';
import { ListCard, listQuery, NameLink, type Open, useDialog } from './parts.tsx';
import { AddRole, accessText, RoleButtons, roleName } from './Roles.tsx';
import { AddTenant, EditTenant } from './TenantForms.tsx';

const limitText = (limit: number) => (limit === 0 ? 'no limit' : `at most ${number(limit)}`);

function gatewayLimit(tenant: { canHaveGateways: boolean; maxGatewayCount: number }): string {
  return tenant.canHaveGateways ? limitText(tenant.maxGatewayCount) : 'not allowed';
}

function ownRole(id: string): string {
  const rights = profile.value?.tenants.find((one) => one.tenantId === id);
  if (rights?.isLimited) return 'Only some applications';
  return rights ? roleName(rights) : '';
}

export function TenantList() {
  const [dialog, open] = useDialog();
  const query = listQuery();
  const list = useQuery(
    (signal) => api.GET('/api/tenants', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const add = isAdmin.value && (
    <Button kind="primary" icon={Plus} onClick={() => open((c) => <AddTenant onClose={c} />)}>
      Add tenant
    </Button>
  );
  const columns: (Column<Schema<'TenantListItem'>> | false)[] = [
    { title: 'Name', cell: (row) => <NameLink name={row.name} href={link(['tenants', row.id])} /> },
    !isAdmin.value && { title: 'Your role', cell: (row) => ownRole(row.id) },
    { title: 'Devices allowed', cell: (row) => limitText(row.maxDeviceCount) },
    { title: 'Gateways allowed', cell: gatewayLimit },
    { title: 'Added', cell: (row) => <Ago time={row.createdAt} />, isMinor: true },
  ];
  const empty = (
    <Empty icon={Building} title={add ? 'No tenants yet' : 'You have a role in no tenant'}>
      {add ? 'Add one to hold applications and gateways.' : 'An administrator can give you one.'}
    </Empty>
  );
  return (
    <Page
      title="Tenants"
      subtitle="Each tenant owns its applications, devices and gateways, and sees no other's."
      actions={add}
    >
      <ListCard
        label="tenants"
        query={list}
        columns={columns}
        rowKey={(row) => row.id}
        empty={empty}
      />
      <Command text={tern('tenant list', [], { search: query.search })} />
      {dialog}
    </Page>
  );
}

function Figures({ tenant }: { tenant: Schema<'Tenant'> }) {
  const query = { tenantId: tenant.id };
  const { data } = useQuery(
    (signal) => api.GET('/api/v1/summary', { params: { query }, signal }),
    [query],
  );
  const figure = (value: number | undefined) => (value === undefined ? '–' : number(value));
  const deviceLimit = limitText(tenant.maxDeviceCount);
  return (
    <div class="stats">
      <Stat label="Applications" value={figure(data?.applications)} />
      <Stat label="Devices" value={figure(data?.devices.total)} note={deviceLimit} />
      <Stat label="Gateways" value={figure(data?.gateways.total)} note={gatewayLimit(tenant)} />
    </div>
  );
}

function Members({ id, open }: { id: string; open: Open }) {
  const params = { path: { id }, query: pageQuery() };
  const list = useQuery(
    (signal) => api.GET('/api/tenants/{id}/users', { params, signal }),
    [params],
  );
  const mayChange = may('tenant', id);
  const user = ({ email, userId }: Schema<'TenantUser'>) =>
    isAdmin.value ? (
      <NameLink name={email} href={link(['users', userId])} />
    ) : (
      <Name value={email} />
    );
  const add = () => open((close) => <AddRole tenantId={id} onClose={close} />);
  return (
    <ListCard
      title="Users"
      label="users of the tenant"
      actions={
        mayChange && (
          <>
            {isAdmin.value && (
              <Button isSmall icon={UserPlus} onClick={add}>
                Give access
              </Button>
            )}
            <Button
              isSmall
              icon={MailPlus}
              onClick={() => open((c) => <Invite id={id} onClose={c} />)}
            >
              Invite
            </Button>
          </>
        )
      }
      query={list}
      rowKey={(row) => row.userId}
      columns={[
        { title: 'User', cell: user },
        { title: 'Role', cell: accessText },
        { title: 'Since', cell: (row) => <Ago time={row.createdAt} />, isMinor: true },
        mayChange && {
          title: 'Actions',
          kind: 'actions',
          cell: (row) => <RoleButtons member={row} name={row.email} open={open} />,
        },
      ]}
      empty={
        <Empty icon={Users} title="Nobody has a role here">
          Only administrators of the server can see this tenant.
        </Empty>
      }
    />
  );
}

function Actions({ details, open }: { details: Schema<'TenantDetails'>; open: Open }) {
  const { id, name } = details.tenant;
  const edit = () => open((close) => <EditTenant details={details} onClose={close} />);
  const remove = () => open((c) => <DeleteDialog kind="tenant" id={id} name={name} onClose={c} />);
  return (
    <>
      <Button icon={Pencil} onClick={edit}>
        Edit
      </Button>
      <Button icon={Trash2} onClick={remove}>
        Delete
      </Button>
    </>
  );
}

export function TenantPage({ id }: { id: string }) {
  const [dialog, open] = useDialog();
  const query = useQuery(
    (signal) => api.GET('/api/tenants/{id}', { params: { path: { id } }, signal }),
    [id],
  );
  const details = query.data;
  return (
    <Page
      title={details?.tenant.name ?? 'Tenant'}
      parent={['Tenants', link(['tenants'])]}
      subtitle={details?.tenant.description && <Name value={details.tenant.description} />}
      actions={details && isAdmin.value && <Actions details={details} open={open} />}
    >
      <Loaded query={query}>
        {({ tenant, createdAt, updatedAt }) => (
          <>
            <Figures tenant={tenant} />
            <Members id={tenant.id} open={open} />
            {may('tenant', tenant.id) && <Invitations id={tenant.id} open={open} />}
            {may('tenant', tenant.id) && <Usage id={tenant.id} />}
            <Card title="Details">
              <Facts
                facts={[
                  ['ID', <Hex key="id" value={tenant.id} />],
                  ['DevAddr prefixes', tenant.devAddrPrefixes?.join(', ')],
                  ['Tags', Object.keys(tenant.tags).length > 0 && <Tags tags={tenant.tags} />],
                  ['Added', <Ago key="added" time={createdAt} />],
                  ['Changed', updatedAt !== createdAt && <Ago time={updatedAt} />],
                ]}
              />
            </Card>
            <Changes object={tenant.id} tenantId={tenant.id} />
            <Command text={tern('tenant get', [tenant.name])} />
          </>
        )}
      </Loaded>
      {dialog}
    </Page>
  );
}
