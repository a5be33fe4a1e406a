// What a tenant has used in each month, and its quotas.
import { Gauge } from 'lucide-preact';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { amount, number, sentence } from '../text/format.ts';
import { Card, type Column, Empty, Facts, Loaded, Notice, Table } from '../ui/index.ts';

/** Each read adds up a year of the history. */
const EVERY_MS = 60_000;

export const QUOTA_LABELS = {
  callsPerMinute: 'API calls a minute',
  downlinksPerHour: 'Downlinks an hour',
  codecMsPerMinute: 'Codec time a minute (ms)',
  integrations: 'Integrations',
};

const seconds = (ms: number) => amount(Math.round(ms / 100) / 10, 's');
const COLUMNS: Column<Schema<'MonthlyUsage'>>[] = [
  { title: 'Month (UTC)', cell: (row) => row.month },
  { title: 'Uplinks', kind: 'number', cell: (row) => number(row.uplinks) },
  { title: 'Uplink air time', kind: 'number', cell: (row) => seconds(row.uplinkAirtimeMs) },
  { title: 'Downlinks', kind: 'number', cell: (row) => number(row.downlinks) },
  { title: 'Downlink air time', kind: 'number', cell: (row) => seconds(row.downlinkAirtimeMs) },
];

function Quotas({ quotas, downlinksThisHour }: Schema<'Usage'>) {
  if (Object.values(quotas).every((limit) => limit === 0)) return null;
  const shown = (limit: number) => (limit > 0 ? `at most ${number(limit)}` : 'no limit');
  const used = quotas.downlinksPerHour > 0 ? `; ${number(downlinksThisHour)} used` : '';
  return (
    <Card title="Quotas">
      <Facts
        facts={[
          [QUOTA_LABELS.callsPerMinute, shown(quotas.callsPerMinute)],
          [QUOTA_LABELS.downlinksPerHour, shown(quotas.downlinksPerHour) + used],
          [QUOTA_LABELS.codecMsPerMinute, shown(quotas.codecMsPerMinute)],
          [QUOTA_LABELS.integrations, shown(quotas.integrations)],
        ]}
      />
    </Card>
  );
}

export function Usage({ id }: { id: string }) {
  const params = { path: { id } };
  const query = useQuery(
    (signal) => api.GET('/api/v1/tenants/{id}/usage', { params, signal }),
    [id],
    { everyMs: EVERY_MS },
  );
  return (
    <>
      <Card title="Usage" isFlush>
        <Loaded query={query}>
          {({ months, warning }) => (
            <>
              {warning && <Notice tone="warning">{sentence(warning)}</Notice>}
              <Table
                label="usage by month"
                columns={COLUMNS}
                rows={months.filter((one) => one.uplinkAirtimeMs + one.downlinks > 0).reverse()}
                rowKey={(row) => row.month}
                empty={<Empty icon={Gauge} title="No frames in the last thirteen months" />}
              />
            </>
          )}
        </Loaded>
      </Card>
      {query.data && <Quotas {...query.data} />}
    </>
  );
}
