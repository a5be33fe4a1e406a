// The graphs of one subject, with the choice of their range and their download.
import './history.css';
import { ChartLine, ChevronLeft, ChevronRight } from 'lucide-preact';
import { useMemo } from 'preact/hooks';
import { setQuery } from '../app/router.ts';
import { amount, dateAndTime } from '../text/format.ts';
import { Button, Card, Chart, Choice, Empty, Loaded, Meter } from '../ui/index.ts';
import { Download } from './Download.tsx';
import { useRangeName } from './opening.ts';
import { type Panel, sum } from './panels.ts';
import { RANGE_NAMES, RANGES, type Range, rangeOfAddress, rangeQuery } from './range.ts';
import { type Graph, type Source, useGraph } from './sources.ts';
import { Warnings } from './Warnings.tsx';

export const RANGE_OPTIONS = RANGE_NAMES.map((name) => [name, RANGES[name].label] as const);

export const chooseRange = (range: string) => setQuery({ range, until: undefined });

/** Says which time is shown, steps to the range before and after it, and downloads it. */
export function RangeBar({ source, range }: { source: Source; range: Range }) {
  const { name, period, until, earlier, later } = range;
  const which = until ? `The ${name} until ${dateAndTime(until).slice(0, 16)}` : `The last ${name}`;
  const step = (to: string | undefined) => () => setQuery({ range: name, until: to });
  return (
    <div class="row range-bar">
      <span class="muted" aria-live="polite">{`${which}, by the ${period}`}</span>
      <Button icon={ChevronLeft} label="Earlier" isDisabled={!earlier} onClick={step(earlier)} />
      <Button icon={ChevronRight} label="Later" isDisabled={!until} onClick={step(later)} />
      <Download name={`${source.name}-${name}`} read={() => source.csv(rangeQuery(range))} />
    </div>
  );
}

function Shares({ title, series }: Panel) {
  const totals = series.map((one) => sum(one.values));
  const [all, most] = [sum(totals), Math.max(...totals)];
  return (
    <ul class="shares" aria-label={title}>
      {series.map(({ label, summary }, at) => (
        <li key={label}>
          <span>{label}</span>
          <Meter label={label} value={totals[at] ?? 0} max={most} />
          <strong>{summary}</strong>
          <span class="muted">{amount((100 * (totals[at] ?? 0)) / all, '%')}</span>
        </li>
      ))}
    </ul>
  );
}

export function PanelChart(props: { panel: Panel; graph: Graph; height?: number }) {
  const { panel, graph, height } = props;
  if (panel.kind === 'shares') return <Shares {...panel} />;
  const period = graph.resolution === 'month' ? undefined : graph.resolution;
  return (
    <Chart
      label={`${panel.title} by the ${graph.resolution}`}
      kind={panel.kind}
      period={period}
      times={graph.times.map((time) => Date.parse(time) / 1_000)}
      series={panel.series}
      height={height}
    />
  );
}

export function NoHistory() {
  return (
    <Empty icon={ChartLine} title="Nothing was recorded in this time">
      Choose a longer range, or an earlier one.
    </Empty>
  );
}

type Panels = (graph: Graph) => Panel[];

function Cards({ graph, panels }: { graph: Graph; panels: Panels }) {
  // The pages around this one read every second, and a year of bars need not be drawn each time.
  return useMemo(() => {
    const all = panels(graph);
    const shown = all.filter((one) => one.series.length > 0);
    const empty = all.filter((one) => one.series.length === 0).map((one) => one.title);
    if (shown.length === 0) {
      return (
        <Card isFlush>
          <NoHistory />
        </Card>
      );
    }
    return (
      <>
        <div class="graphs">
          {shown.map((panel) => (
            <div
              key={`${panel.title} ${panel.note} ${panel.key}`}
              class={panel.isWide ? 'graph-wide' : undefined}
            >
              <Card
                title={panel.title}
                actions={panel.note && <span class="muted small">{panel.note}</span>}
              >
                <PanelChart panel={panel} graph={graph} />
              </Card>
            </div>
          ))}
        </div>
        {empty.length > 0 && (
          <p class="muted small">Nothing in this time: {empty.join(', ').toLowerCase()}.</p>
        )}
      </>
    );
  }, [graph, panels]);
}

export function Graphs({ source, panels }: { source: Source; panels: Panels }) {
  const name = useRangeName(source);
  if (!name) return <div class="skeleton" role="status" aria-label="Loading" />;
  return <OfRange source={source} panels={panels} range={rangeOfAddress(name)} />;
}

function OfRange({ source, panels, range }: { source: Source; panels: Panels; range: Range }) {
  const query = useGraph(source, range);
  return (
    <>
      <div class="row range-head">
        <Choice label="Range" options={RANGE_OPTIONS} value={range.name} onChange={chooseRange} />
        <RangeBar source={source} range={range} />
      </div>
      <Warnings warnings={[query.data?.warning]} />
      <Loaded query={query}>{(graph) => <Cards graph={graph} panels={panels} />}</Loaded>
    </>
  );
}
