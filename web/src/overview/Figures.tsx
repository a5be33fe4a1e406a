// The overview's figures, and its chart of the frames: live, or from the history.
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { chooseRange, RANGE_OPTIONS } from '../history/Graphs.tsx';
import { rangeNameOfAddress } from '../history/range.ts';
import { TrafficHistory } from '../history/TrafficHistory.tsx';
import { count, number } from '../text/format.ts';
import { Card, Chart, Choice, Loaded, type Series, Stat } from '../ui/index.ts';
import type { Network, Summary } from './queries.ts';

type Minute = Schema<'TrafficMinute'>;

/** A buffered uplink is counted again when it is committed, so it is left out. */
const received = (one: Minute) =>
  one.uplinks + one.joins + one.repeated + one.refused + one.unknown;

function Share({ part, whole }: { part: number; whole: number }) {
  return (
    <>
      {number(part)} <span class="stat-whole">of {number(whole)}</span>
    </>
  );
}

function TrafficStats({ minutes }: { minutes: readonly Minute[] | undefined }) {
  const sum = (of: (one: Minute) => number) => minutes?.reduce((all, one) => all + of(one), 0) ?? 0;
  const [last, present] = [minutes?.at(-2), minutes?.at(-1)];
  const refused = sum((one) => one.refused);
  return (
    <>
      <Stat
        label="Frames per minute"
        // The present minute is not over, but a network that has just begun has no other.
        value={last && present ? number(Math.max(received(last), received(present))) : '–'}
        note={minutes && `${number(sum(received))} in the last hour`}
        href={link(['frames'])}
      />
      <Stat
        label="Joins in the last hour"
        value={minutes ? number(sum((one) => one.joins)) : '–'}
        note={minutes && `${count(refused, 'frame')} refused`}
        href={link(['frames'], { kind: 'join' })}
      />
    </>
  );
}

function FleetStats({ summary: { devices, gateways } }: { summary: Summary }) {
  const parts = (...all: [number, string][]) =>
    all.flatMap(([total, state]) => (total > 0 ? `${number(total)} ${state}` : [])).join(', ');
  return (
    <>
      <Stat
        label="Active devices"
        value={<Share part={devices.active} whole={devices.total} />}
        note={parts([devices.silent, 'silent'], [devices.neverSeen, 'never seen']) || 'none silent'}
        tone={devices.silent > 0 ? 'warning' : 'neutral'}
        href={link(['devices'])}
      />
      <Stat
        label="Gateways online"
        value={<Share part={gateways.online} whole={gateways.total} />}
        note={
          parts([gateways.offline, 'offline'], [gateways.neverSeen, 'not heard']) || 'none offline'
        }
        tone={gateways.offline > 0 ? 'bad' : 'neutral'}
        href={link(['gateways'])}
      />
    </>
  );
}

export function Figures({ network: { summary, traffic } }: { network: Network }) {
  return (
    <Loaded query={summary}>
      {(data) => (
        <div class="stats">
          <FleetStats summary={data} />
          <TrafficStats minutes={traffic.data?.minutes} />
        </div>
      )}
    </Loaded>
  );
}

/** Leaves out the minutes before the first member started, which would look like an outage. */
function sinceStart(minutes: readonly Minute[], cluster: Network['cluster']): readonly Minute[] {
  const uptimes = cluster.data?.members.flatMap(({ report }) => report?.uptime ?? []) ?? [];
  if (uptimes.length === 0) return minutes;
  return minutes.slice(-Math.ceil(Math.max(...uptimes) / 60) - 2);
}

function Minutes(props: { traffic: Schema<'Traffic'>; cluster: Network['cluster'] }) {
  const { unreachable } = props.traffic;
  const minutes = sinceStart(props.traffic.minutes, props.cluster);
  // A minute that has just begun would look like an outage, so it is shown once it has caught up.
  const [last, present] = minutes.slice(-2).map(received);
  const shown = (present ?? 0) < (last ?? 0) ? minutes.slice(0, -1) : minutes;
  // A series without frames is left out: its line would cover the others at zero.
  const series: Series[] = [
    { label: 'Accepted', tone: 'info', values: shown.map((one) => one.uplinks + one.joins) },
    { label: 'Downlinks', tone: 'good', values: shown.map((one) => one.downlinks) },
    { label: 'Unknown', tone: 'neutral', values: shown.map((one) => one.unknown) },
    { label: 'Refused', tone: 'bad', values: shown.map((one) => one.refused) },
  ];
  return (
    <>
      <Chart
        label="Frames per minute in the last hour"
        kind="counts"
        times={shown.map((one) => Date.parse(one.time) / 1_000)}
        series={series.filter((one, index) => index === 0 || one.values.some(Boolean))}
      />
      {unreachable.length > 0 && (
        <p class="muted small">Without the frames of {unreachable.join(', ')}: no answer.</p>
      )}
    </>
  );
}

/** It opens on the live minutes, which the figures need anyway: the history is read on demand. */
export function TrafficCard({ network: { traffic, cluster } }: { network: Network }) {
  const range = rangeNameOfAddress();
  const options = [['', 'Live'] as const, ...RANGE_OPTIONS];
  const choice = (
    <Choice label="Range" options={options} value={range ?? ''} onChange={chooseRange} />
  );
  return (
    <Card title={range ? 'Frames' : 'Frames per minute'} actions={choice}>
      {range ? (
        <TrafficHistory name={range} />
      ) : (
        <Loaded query={traffic}>{(data) => <Minutes traffic={data} cluster={cluster} />}</Loaded>
      )}
    </Card>
  );
}
