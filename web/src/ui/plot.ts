// Tells uPlot how to draw a chart: its scales, axes, lines and bars, in the colours of the theme.
import uPlot from 'uplot';
import { PERIOD_SECONDS, type Period, tickText } from '../text/periods.ts';
import type { Tone } from './feedback.tsx';

/** A number is one of the colours that only tell series apart. */
export type Colour = Tone | number;

export interface Series {
  label: string;
  tone: Colour;
  /** One for each time; `null` leaves a gap. */
  values: readonly (number | null)[];
  /** A series with another unit than the first gets the axis on the right. */
  unit?: string | undefined;
  /** Stands beside the label in the legend: a sum, or a mean. */
  summary?: string | undefined;
}

export interface Plot {
  /** Unix time in seconds, rising. With `period`, the start of each period. */
  times: readonly number[];
  series: readonly Series[];
  /**
   * `counts` begin at zero and are filled. `samples` are points on a line. `bars` stand on each
   * other. `levels` are lines on an axis that fits them.
   */
  kind: 'counts' | 'samples' | 'bars' | 'levels';
  period?: Period | undefined;
  height?: number;
}

const SERIES_COLOURS = 8;
/** With fewer pixels than this for each period, bars touch and lines have no points. */
const ROOMY_PIXELS = 6;
const WHOLE_STEPS = Array.from({ length: 13 }, (_, power) =>
  [1, 2, 5].map((digit) => digit * 10 ** power),
).flat();

const FROM_ZERO: uPlot.Scale = { range: (_, __, max) => [0, Math.max(max * 1.1, 4)] };
const AMOUNTS: uPlot.Scale = { range: (_, __, max) => [0, max * 1.1 || 1] };
const FITTED: uPlot.Scale = {
  range: (_, min, max) => {
    const margin = Math.max((max - min) * 0.2, Math.abs(max) * 0.03, 1);
    return [min < 0 ? min - margin : Math.max(min - margin, 0), max + margin];
  },
};
const SCALES: Record<Plot['kind'], uPlot.Scales> = {
  counts: { y: FROM_ZERO, right: FROM_ZERO },
  bars: { y: FROM_ZERO },
  levels: { y: FITTED, right: FITTED },
  // The two axes have their margins on opposite sides, so that no series covers the other.
  samples: {
    y: { range: (_, min, max) => [min - 15, max + 5] },
    right: { range: (_, min, max) => [min - 3, max + 9] },
  },
};

const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

/** The name of the CSS variable. */
export function colourName(colour: Colour): string {
  if (typeof colour === 'number') return `--series-${(colour % SERIES_COLOURS) + 1}`;
  return `--${colour === 'neutral' ? 'muted' : colour}`;
}

const halfPeriod = ({ period }: Plot) => (period ? PERIOD_SECONDS[period] / 2 : 0);

/** A period is drawn at its middle. Stacked bars come highest first, so that none hides another. */
export function dataOf(plot: Plot): uPlot.AlignedData {
  const times = plot.times.map((time) => time + halfPeriod(plot));
  if (plot.kind !== 'bars') return [times, ...plot.series.map((one) => [...one.values])];
  const heights = times.map(() => 0);
  const stacked = plot.series.map((one) =>
    one.values.map((value, at) => {
      heights[at] = (heights[at] ?? 0) + (value ?? 0);
      return value ? heights[at] : null;
    }),
  );
  return [times, ...stacked.reverse()];
}

function isRoomy({ bbox, data: [times] }: uPlot): boolean {
  return bbox.width / uPlot.pxRatio / times.length >= ROOMY_PIXELS;
}

/** The values between two gaps, which make no line. */
function lonePoints({ data }: uPlot, series: number): number[] {
  const has = (at: number) => typeof data[series]?.[at] === 'number';
  return Array.from(data[0], (_, at) => at).filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}

/** Each edge lies on a whole pixel, and touching bars share theirs: otherwise stripes appear. */
function bars(plot: Plot): uPlot.Series.PathBuilder {
  return (drawn, series) => {
    const fill = new Path2D();
    const pixel = (value: number, scale: string) => Math.round(drawn.valToPos(value, scale, true));
    const [half, floor] = [halfPeriod(plot) * (isRoomy(drawn) ? 0.78 : 1), pixel(0, 'y')];
    for (const [at, time] of Array.from(drawn.data[0]).entries()) {
      const value = drawn.data[series]?.[at];
      if (!value) continue;
      const [left, right] = [pixel(time - half, 'x'), pixel(time + half, 'x')];
      const height = Math.max(floor - pixel(value, 'y'), 1);
      fill.rect(left, floor - height, Math.max(right - left, 1), height);
    }
    return { fill };
  };
}

function lookOf(plot: Plot, colour: string): uPlot.Series {
  if (plot.kind === 'bars') {
    return { fill: colour, width: 0, paths: bars(plot), points: { show: false } };
  }
  const isCounts = plot.kind === 'counts';
  const points = { size: 5, fill: colour };
  return {
    stroke: colour,
    width: plot.times.length > 200 ? 1.5 : 2,
    fill: isCounts ? `${colour}22` : undefined,
    points: plot.kind === 'samples' ? points : { ...points, show: false, filter: lonePoints },
  };
}

function timeScale(plot: Plot): uPlot.Scale {
  const half = halfPeriod(plot);
  return {
    range: ({ data: [times] }) => {
      const [first = 0, last = 0] = [times[0], times[times.length - 1]];
      // Around a single point, uPlot would show years.
      return half === 0 && first === last ? [first - 60, first] : [first - half, last + half];
    },
  };
}

function valueAxis(series: Series | undefined): uPlot.Axis {
  const unit = series?.unit ? ` ${series.unit}` : '';
  return {
    size: unit ? 42 + unit.length * 7 : 46,
    space: 24,
    values: (_, ticks) => ticks.map((tick) => compact.format(tick).replace('-', '−') + unit),
  };
}

export function optionsOf(plot: Plot, width: number): uPlot.Options {
  const { series, kind, height = 180 } = plot;
  const style = getComputedStyle(document.documentElement);
  const colour = (name: string) => style.getPropertyValue(name).trim();
  const scale = (one: Series) => (one.unit === series[0]?.unit ? 'y' : 'right');
  const isUtc = plot.period === 'day';
  const axis: uPlot.Axis = {
    stroke: colour('--muted'),
    font: `12px ${style.fontFamily}`,
    ticks: { show: false },
    grid: { show: false },
  };
  const time: uPlot.Axis = {
    ...axis,
    size: 28,
    space: 70,
    values: (_, ticks, __, ___, step) => ticks.map((tick) => tickText(tick, step, isUtc)),
  };
  // Bars with a unit can be far below 1. All other axes have whole steps.
  const isAmounts = kind === 'bars' && Boolean(series[0]?.unit);
  const steps = !isAmounts && { incrs: WHOLE_STEPS };
  const grid = { stroke: colour('--line'), width: 1 };
  const left = { ...axis, ...valueAxis(series[0]), ...steps, grid };
  const other = series.find((one) => scale(one) === 'right');
  const right = other
    ? [{ ...axis, ...valueAxis(other), ...steps, scale: 'right', side: 1, space: 40 }]
    : [];
  const lines = series.map((one) => ({
    scale: scale(one),
    ...lookOf(plot, colour(colourName(one.tone))),
  }));
  return {
    width,
    height,
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, ...(kind === 'bars' && { points: { show: false } }) },
    scales: { x: timeScale(plot), ...SCALES[kind], ...(isAmounts && { y: AMOUNTS }) },
    axes: [time, left, ...right],
    series: [{}, ...(kind === 'bars' ? lines.reverse() : lines)],
    ...(isUtc && { tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1_000), 'Etc/UTC') }),
  };
}
