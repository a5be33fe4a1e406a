// One value of several devices in one graph.
import { useState } from 'preact/hooks';
import type { Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { chooseRange, NoHistory, PanelChart, RANGE_OPTIONS } from '../history/Graphs.tsx';
import { useRangeName } from '../history/opening.ts';
import { type Range, rangeOfAddress, rangeQuery } from '../history/range.ts';
import { deviceSource, type Graph } from '../history/sources.ts';
import { Warnings } from '../history/Warnings.tsx';
import { Card, Choice, Loaded, Select } from '../ui/index.ts';
import { valuePanel } from './panels.ts';
import { commonValues, type Value, withoutPosition } from './value.tsx';

type Device = Schema<'DeviceSummary'>;

/** More lines have no colours that can be told apart. */
const LINES_MAX = 6;
const EVERY_MS = 30_000;

function useGraphs(devices: readonly Device[], range: Range) {
  const query = rangeQuery(range);
  const ids = devices.map((one) => one.devEui);
  const read = async (signal: AbortSignal) => {
    const all = await Promise.all(ids.map((id) => deviceSource(id).graph(query, signal)));
    const { error, response } = all.find((one) => !one.response.ok) ?? (all[0] as (typeof all)[0]);
    return { error, response, data: all.flatMap((one) => one.data ?? []) };
  };
  return useQuery(read, [ids, query], { everyMs: EVERY_MS });
}

/** A period can begin between two of the reads. */
function onTimesOf(first: Graph, graph: Graph): Graph {
  const places = first.times.map((time) => graph.times.indexOf(time));
  const series = graph.series.map((one) => ({
    ...one,
    values: places.map((at) => one.values[at] ?? null),
  }));
  return { ...graph, series };
}

function Lines(props: { devices: readonly Device[]; value: Value; range: Range }) {
  const { devices, value, range } = props;
  const query = useGraphs(devices, range);
  const draw = (graphs: Graph[]) => {
    const [first] = graphs;
    if (!first) return <NoHistory />;
    const panels = graphs.map((graph, at) => {
      const own = devices[at]?.values.find((one) => one.key === value.key) ?? value;
      return valuePanel(onTimesOf(first, graph), own, { label: devices[at]?.name ?? '', tone: at });
    });
    const drawn = panels.find((one) => one.series.length > 0);
    if (!drawn) return <NoHistory />;
    const series = panels.flatMap((one) => one.series);
    return <PanelChart panel={{ ...drawn, series }} graph={first} />;
  };
  return (
    <>
      <Warnings warnings={(query.data ?? []).map((one) => one.warning)} />
      <Loaded query={query}>{draw}</Loaded>
    </>
  );
}

function OfValue({ devices, value }: { devices: readonly Device[]; value: Value }) {
  const name = useRangeName(deviceSource(devices[0]?.devEui ?? ''));
  if (!name) return <div class="skeleton" role="status" aria-label="Loading" />;
  return (
    <>
      <div class="row spread">
        <Choice label="Range" options={RANGE_OPTIONS} value={name} onChange={chooseRange} />
        {devices.length > LINES_MAX && (
          <span class="muted small">{`The first ${LINES_MAX} devices of the table`}</span>
        )}
      </div>
      <Lines devices={devices.slice(0, LINES_MAX)} value={value} range={rangeOfAddress(name)} />
    </>
  );
}

export function Comparison({ devices }: { devices: readonly Device[] }) {
  const [key, setKey] = useState<string>();
  const isNumber = (one: Value) => one.number !== null && one.kind !== 'STRING';
  const offered = withoutPosition(commonValues(devices)).filter(isNumber);
  const value = offered.find((one) => one.key === key) ?? offered[0];
  if (!value) return null;
  const options = offered.map((one) => [one.key, one.name] as const);
  const having = devices.filter(({ values }) => values.some((one) => one.key === value.key));
  return (
    <Card
      title="Over time"
      actions={<Select label="Graph of" options={options} value={value.key} onChange={setKey} />}
    >
      <OfValue devices={having} value={value} />
    </Card>
  );
}
