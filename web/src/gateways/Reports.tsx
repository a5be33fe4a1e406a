// What a gateway's packet forwarder has counted, from its status reports.
import { ChartLine } from 'lucide-preact';
import type { Schema } from '../api/client.ts';
import type { QueryState } from '../api/useQuery.ts';
import { count, number, timeOfDay } from '../text/format.ts';
import { Card, Chart, Empty, Loaded, Stat } from '../ui/index.ts';

/** Below this share of acknowledged datagrams, the way to the server loses frames. */
const ACK_PERCENT_LOW = 95;

type Report = Schema<'GatewayStat'>;
type Counter = 'rxReceived' | 'rxOk' | 'rxForwarded' | 'txReceived' | 'txEmitted';

/** `undefined` if no report has this counter. */
function total(reports: readonly Report[], counter: Counter): number | undefined {
  const given = reports.flatMap((one) => one[counter] ?? []);
  return given.length > 0 ? given.reduce((sum, value) => sum + value) : undefined;
}

const figure = (value: number | undefined) => (value === undefined ? '–' : number(value));

/** Semtech's forwarder reports 0 % for an interval in which it has sent nothing. */
function ackPercent(reports: readonly Report[]): number | undefined {
  const given = reports.flatMap((one) =>
    one.ackPercent || one.rxForwarded ? (one.ackPercent ?? []) : [],
  );
  return given.length > 0 ? given.reduce((sum, value) => sum + value) / given.length : undefined;
}

function Totals({ reports }: { reports: readonly Report[] }) {
  const shortfall = (all: Counter, good: Counter) =>
    Math.max((total(reports, all) ?? 0) - (total(reports, good) ?? Number.POSITIVE_INFINITY), 0);
  const [damaged, unsent] = [shortfall('rxReceived', 'rxOk'), shortfall('txReceived', 'txEmitted')];
  const acked = ackPercent(reports);
  const isLossy = acked !== undefined && acked < ACK_PERCENT_LOW;
  return (
    <div class="stats">
      <Stat
        label="Frames forwarded"
        value={figure(total(reports, 'rxForwarded'))}
        note={damaged > 0 && `${number(damaged)} more with a wrong checksum`}
      />
      <Stat
        label="Downlinks sent"
        value={figure(total(reports, 'txEmitted'))}
        note={unsent > 0 && `${number(unsent)} not sent`}
        tone="warning"
      />
      <Stat
        label="Datagrams acknowledged"
        value={acked === undefined ? '–' : `${number(acked)} %`}
        note={isLossy && 'The way to the server loses datagrams'}
        tone="warning"
      />
    </div>
  );
}

function Counts({ reports }: { reports: readonly Report[] }) {
  const values = (counter: Counter) => reports.map((one) => one[counter]);
  return (
    <Chart
      label="Frames in each status report"
      kind="counts"
      height={160}
      times={reports.map((one) => Date.parse(one.time) / 1_000)}
      series={[
        { label: 'Received', tone: 'neutral', values: values('rxReceived') },
        { label: 'Forwarded', tone: 'info', values: values('rxForwarded') },
        { label: 'Downlinks', tone: 'good', values: values('txEmitted') },
      ]}
    />
  );
}

export function Reports({ query }: { query: QueryState<Schema<'GatewayStats'>> }) {
  const { reports = [], unreachable = [] } = query.data ?? {};
  const span = reports[0] && (
    <span class="muted small">
      {count(reports.length, 'status report')} since {timeOfDay(reports[0].time)}
    </span>
  );
  return (
    <Card title="Statistics" actions={span}>
      <Loaded query={query}>
        {() => (
          <>
            {reports.length === 0 && (
              <Empty icon={ChartLine} title="No status report yet">
                A packet forwarder reports its counts about every 30 seconds.
              </Empty>
            )}
            {reports.length > 0 && <Totals reports={reports} />}
            {reports.length > 1 && <Counts reports={reports} />}
            {unreachable.length > 0 && (
              <p class="muted small">
                No answer from {unreachable.join(', ')}: reports may be missing.
              </p>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}
