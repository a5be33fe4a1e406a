// The list of applications, and one application with the way to its devices and its data.

import { Activity, Boxes, Cpu, Pencil, Plus, Trash2 } from 'lucide-preact';
import { Changes } from '../access/Records.tsx';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { may, mayChangeApplication, tenantId, tenants } from '../app/session.ts';
import { Integrations } from '../integrations/Integrations.tsx';
import { AddAccount } from '../mqtt/AccountForms.tsx';
import { ClientExamples } from '../mqtt/ClientExamples.tsx';
import { tern } from '../text/command.ts';
import { count } from '../text/format.ts';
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
  Tags,
} from '../ui/index.ts';
import { Board } from '../values/Board.tsx';
import { Thresholds } from '../values/Thresholds.tsx';
import { AddApplication, EditApplication } from './ApplicationForms.tsx';
import { DeleteDialog } from './DeleteDialog.tsx';
import {
  chosenTenantName,
  ListCard,
  listQuery,
  NameLink,
  type Open,
  tenantName,
  useDialog,
} from './parts.tsx';

type Details = Schema<'ApplicationDetails'>;

function columns(): (Column<Schema<'ApplicationListItem'>> | false)[] {
  const hasMany = !tenantId.value && tenants.value.length > 1;
  return [
    {
      title: 'Name',
      cell: (row) => <NameLink name={row.name} href={link(['applications', row.id])} />,
    },
    hasMany && { title: 'Tenant', cell: (row) => <Name value={tenantName(row.tenantId)} /> },
    { title: 'Description', cell: (row) => row.description && <Name value={row.description} /> },
    { title: 'Added', cell: (row) => <Ago time={row.createdAt} />, isMinor: true },
    {
      title: 'Devices',
      kind: 'actions',
      cell: ({ id, name }) => (
        <Button
          isSmall
          icon={Cpu}
          label={`Devices of ${name}`}
          href={link(['devices'], { applicationId: id })}
        >
          Devices
        </Button>
      ),
    },
  ];
}

export function ApplicationList() {
  const [dialog, open] = useDialog();
  const query = { ...listQuery(), tenantId: tenantId.value };
  const list = useQuery(
    (signal) => api.GET('/api/applications', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const add = may('devices') && (
    <Button kind="primary" icon={Plus} onClick={() => open((c) => <AddApplication onClose={c} />)}>
      Add application
    </Button>
  );
  const options = { tenant: chosenTenantName(), search: query.search };
  return (
    <Page
      title="Applications"
      subtitle="Groups of devices whose data goes to the same place."
      actions={add}
    >
      <ListCard
        label="applications"
        query={list}
        columns={columns()}
        rowKey={(row) => row.id}
        empty={
          <Empty icon={Boxes} title="No applications yet">
            Every device belongs to one. Each application has its own MQTT topics.
          </Empty>
        }
      />
      <Command text={tern('application list', [], options)} />
      {dialog}
    </Page>
  );
}

function About({ details: { application, createdAt, updatedAt } }: { details: Details }) {
  const { id: applicationId, tenantId: owner, tags } = application;
  const query = { limit: 1, applicationId };
  const { data } = useQuery(
    (signal) => api.GET('/api/devices', { params: { query }, signal }),
    [query],
  );
  const tenant = <NameLink name={tenantName(owner)} href={link(['tenants', owner])} />;
  return (
    <Card title="Details">
      <Facts
        facts={[
          ['Tenant', tenant],
          ['ID', <Hex key="id" value={applicationId} />],
          ['Tags', Object.keys(tags).length > 0 && <Tags tags={tags} />],
          ['Added', <Ago key="added" time={createdAt} />],
          ['Changed', updatedAt !== createdAt && <Ago time={updatedAt} />],
        ]}
      />
      <div class="row">
        <Button icon={Cpu} href={link(['devices'], { applicationId })}>
          {data ? count(data.totalCount, 'device') : 'Its devices'}
        </Button>
        <Button icon={Activity} href={link(['frames'], { applicationId })}>
          Its frames
        </Button>
      </div>
    </Card>
  );
}

function Data({ application, open }: { application: Schema<'Application'>; open: Open }) {
  const mayAdd = may('devices', application.tenantId);
  const add = () => open((close) => <AddAccount applicationId={application.id} onClose={close} />);
  return (
    <Card
      title="Get its data by MQTT"
      actions={
        mayAdd && (
          <Button isSmall icon={Plus} onClick={add}>
            Add MQTT account
          </Button>
        )
      }
    >
      <p>
        Every node is an MQTT broker, and has the events of all devices. A client needs an MQTT
        account{mayAdd ? '.' : ', which an administrator of the tenant can add.'}
      </p>
      <ClientExamples topic={`application/${application.id}/device/+/event/+`} canPublish />
    </Card>
  );
}

function Actions({ details, open }: { details: Details; open: Open }) {
  const { id, name, tenantId: owner } = details.application;
  if (!mayChangeApplication(id, owner)) return null;
  const edit = () => open((close) => <EditApplication details={details} onClose={close} />);
  const remove = () =>
    open((close) => <DeleteDialog kind="application" id={id} name={name} onClose={close} />);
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

export function ApplicationPage({ id }: { id: string }) {
  const [dialog, open] = useDialog();
  const query = useQuery(
    (signal) => api.GET('/api/applications/{id}', { params: { path: { id } }, signal }),
    [id],
  );
  const application = query.data?.application;
  return (
    <Page
      title={application?.name ?? 'Application'}
      parent={['Applications', link(['applications'])]}
      subtitle={application?.description && <Name value={application.description} />}
      actions={query.data && <Actions details={query.data} open={open} />}
    >
      <Loaded query={query}>
        {(details) => (
          <>
            <Board applicationId={details.application.id} />
            <Thresholds application={details.application} open={open} />
            <About details={details} />
            <Data application={details.application} open={open} />
            <Integrations application={details.application} open={open} />
            <Changes object={details.application.id} tenantId={details.application.tenantId} />
            <Command text={tern('application get', [details.application.id])} />
          </>
        )}
      </Loaded>
      {dialog}
    </Page>
  );
}
