// One integration: how far it has come, what it has not delivered, and why.
import { Changes } from '../access/Records.tsx';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { mayChangeApplication } from '../app/session.ts';
import { NameLink, useDialog } from '../manage/parts.tsx';
import { useApplication } from '../manage/queries.ts';
import { count, number, sentence } from '../text/format.ts';
import {
  Ago,
  Card,
  type Column,
  Facts,
  Loaded,
  Name,
  Notice,
  Page,
  Stat,
  Table,
} from '../ui/index.ts';
import { Actions } from './Actions.tsx';
import { type Details, kindName } from './IntegrationForms.tsx';
import { SetAside } from './SetAside.tsx';
import { EVERY_MS, lagText, State } from './state.tsx';

const SKIPPED: Column<Schema<'SkippedEvent'>>[] = [
  { title: 'Event', cell: (row) => `Event ${row.sequence}` },
  { title: 'Reason', cell: (row) => <Name value={row.reason} /> },
];

/** A password or a token can be in any other part of a URL. */
const schemeAndHost = (url: string) => url.replace(/\/\/(?:[^/?#]*@)?([^/?#]*).*/s, '//$1');

function Progress({ details }: { details: Details }) {
  const { lastError, lost, delivered, setAside } = details;
  return (
    <>
      {lastError && (
        <Notice tone="bad" title="The last attempt to deliver failed">
          <Name value={sentence(lastError)} />
        </Notice>
      )}
      {lost > 0 && (
        <Notice tone="bad" title="Events may be missing at the target">
          {`The event log dropped ${count(lost, 'event')} that this integration had not read.`}
        </Notice>
      )}
      <div class="stats">
        <Stat label="Lag" value={lagText(details)} note="age of the oldest waiting event" />
        <Stat label="Delivered" value={number(delivered)} note="taken by the target" />
        <Stat label="Set aside" value={number(setAside)} note="can be sent again" />
      </div>
    </>
  );
}

function Settings({ details, application }: { details: Details; application: string }) {
  const { url, events, site, applicationId } = details.integration;
  const href = link(['applications', applicationId]);
  return (
    <Card title="Details">
      <Facts
        facts={[
          ['Application', application && <NameLink name={application} href={href} />],
          ['Kind', kindName(details.integration)],
          ['Target', <Name key="target" value={schemeAndHost(url)} />],
          ['Events', events.join(', ') || 'all'],
          ['Site', site && <Name value={site} />],
          ['Delivering node', details.servedBy],
          ['Changed', <Ago key="changed" time={details.updatedAt} />],
        ]}
      />
    </Card>
  );
}

function Skipped({ skipped, latestSkipped }: Details) {
  if (skipped === 0) return null;
  return (
    <Card>
      <details>
        <summary>{`${count(skipped, 'event')} skipped or set aside so far`}</summary>
        <Table
          label="The latest skipped events"
          columns={SKIPPED}
          rows={[...latestSkipped].reverse()}
          rowKey={(row) => String(latestSkipped.indexOf(row))}
          empty={null}
        />
      </details>
    </Card>
  );
}

export function IntegrationPage({ id }: { id: string }) {
  const [dialog, open] = useDialog();
  const query = useQuery(
    (signal) => api.GET('/api/v1/integrations/{id}', { params: { path: { id } }, signal }),
    [id],
    { everyMs: EVERY_MS },
  );
  const { data } = query;
  const application = useApplication(data?.integration.applicationId ?? '').data?.application;
  const mayChange = application && mayChangeApplication(application.id, application.tenantId);
  return (
    <Page
      title={data?.integration.name ?? 'Integration'}
      parent={['Integrations', link(['integrations'])]}
      status={data && <State {...data} />}
      actions={data && mayChange && <Actions details={data} open={open} />}
    >
      <Loaded query={query}>
        {(details) => (
          <>
            <Progress details={details} />
            <SetAside details={details} open={mayChange ? open : undefined} />
            <Settings details={details} application={application?.name ?? ''} />
            <Changes object={details.integration.id} tenantId={application?.tenantId} />
            <Skipped {...details} />
          </>
        )}
      </Loaded>
      {dialog}
    </Page>
  );
}
