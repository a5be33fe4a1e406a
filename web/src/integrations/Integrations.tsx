// The lists of integrations: all that the user can see, and those of one application.
import { Plus, Webhook } from 'lucide-preact';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link, queryParam } from '../app/router.ts';
import { mayChangeApplication, mayChangeDevices, tenantId } from '../app/session.ts';
import { ListCard, NameLink, type Open, useDialog } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { number } from '../text/format.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  Command,
  Empty,
  Loaded,
  Name,
  Page,
  pageQuery,
  Table,
} from '../ui/index.ts';
import { type Details, IntegrationDialog, kindName } from './IntegrationForms.tsx';
import { EVERY_MS, lagText, State } from './state.tsx';

/** A cluster has no more than these. */
const INTEGRATIONS_MAX = 256;
const APPLICATIONS_AT_ONCE = 1_000;

const NAME: Column<Details> = {
  title: 'Name',
  cell: ({ integration: { id, name } }) => (
    <NameLink name={name} href={link(['integrations', id])} />
  ),
};

function Undelivered({ setAside, expired, lost }: Details) {
  return (
    <span class="row tight">
      {setAside > 0 ? <Badge tone="warning">{number(setAside)}</Badge> : '0'}
      {expired + lost > 0 && <Badge tone="bad">{`${number(expired + lost)} dropped`}</Badge>}
    </span>
  );
}

const COLUMNS: Column<Details>[] = [
  {
    title: 'Kind',
    cell: (row) => <span class="nowrap">{kindName(row.integration)}</span>,
    isMinor: true,
  },
  {
    title: 'State',
    cell: (row) => (
      <>
        <State {...row} /> <Name value={row.lastError} />
      </>
    ),
  },
  { title: 'Lag', cell: (row) => <span class="nowrap">{lagText(row)}</span> },
  { title: 'Delivered', cell: (row) => number(row.delivered), isMinor: true },
  { title: 'Set aside', cell: (row) => <Undelivered {...row} /> },
];

function NoneYet() {
  return (
    <Empty icon={Webhook} title="No integrations yet">
      Deliver every event to a webhook, a database or a broker, also after an outage.
    </Empty>
  );
}

function useIntegrations(filter: { applicationId?: string; search?: string }) {
  const query = { ...filter, limit: INTEGRATIONS_MAX };
  return useQuery(
    (signal) => api.GET('/api/v1/integrations', { params: { query }, signal }),
    [query],
    { keepsPrevious: true, everyMs: EVERY_MS },
  );
}

/** The names of the chosen tenant's applications. The API cannot list integrations by tenant. */
function useApplicationNames() {
  const tenant = tenantId.value;
  const read = async (signal: AbortSignal) => {
    const names = new Map<string, string>();
    for (let offset = 0; ; offset += APPLICATIONS_AT_ONCE) {
      const query = { tenantId: tenant, limit: APPLICATIONS_AT_ONCE, offset };
      const answer = await api.GET('/api/applications', { params: { query }, signal });
      const found = answer.data?.result ?? [];
      for (const { id, name } of found) names.set(id, name);
      if (found.length < APPLICATIONS_AT_ONCE) return { ...answer, data: names };
    }
  };
  return useQuery(read, [tenant]);
}

export function IntegrationList() {
  const [dialog, open] = useDialog();
  const list = useIntegrations({ search: queryParam('search') });
  const { data: names, error } = useApplicationNames();
  const { offset, limit } = pageQuery();
  const rows = names && list.data?.result.filter((row) => names.has(row.integration.applicationId));
  const data = rows && { totalCount: rows.length, result: rows.slice(offset, offset + limit) };
  const application: Column<Details> = {
    title: 'Application',
    cell: ({ integration: { applicationId: id } }) => (
      <NameLink name={names?.get(id) ?? id} href={link(['applications', id])} />
    ),
  };
  const add = () => open((close) => <IntegrationDialog onClose={close} />);
  return (
    <Page
      title="Integrations"
      subtitle="An integration sends an application’s events to another system."
      actions={
        mayChangeDevices() && (
          <Button kind="primary" icon={Plus} onClick={add}>
            Add integration
          </Button>
        )
      }
    >
      <ListCard
        label="integrations"
        query={{ ...list, data, error: list.error ?? error }}
        columns={[NAME, application, ...COLUMNS]}
        rowKey={(row) => row.integration.id}
        empty={<NoneYet />}
      />
      <Command text={tern('integration list', [])} />
      {dialog}
    </Page>
  );
}

export function Integrations(props: { application: Schema<'Application'>; open: Open }) {
  const { application, open } = props;
  const list = useIntegrations({ applicationId: application.id });
  const add = () =>
    open((close) => <IntegrationDialog applicationId={application.id} onClose={close} />);
  return (
    <Card
      title="Integrations"
      isFlush
      actions={
        mayChangeApplication(application.id, application.tenantId) && (
          <Button isSmall icon={Plus} onClick={add}>
            Add integration
          </Button>
        )
      }
    >
      <Loaded query={list}>
        {({ result }) => (
          <Table
            label="Integrations"
            columns={[NAME, ...COLUMNS]}
            rows={result}
            rowKey={(row) => row.integration.id}
            empty={<NoneYet />}
          />
        )}
      </Loaded>
    </Card>
  );
}
