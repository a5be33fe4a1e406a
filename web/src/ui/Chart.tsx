// Values over time, drawn by uPlot in the colours of the theme.
import 'uplot/dist/uPlot.min.css';
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import { isDark } from '../app/theme.ts';
import { dateAndTime, number, timeOfDay } from '../text/format.ts';
import type { Tone } from './feedback.tsx';

export interface Series {
  label: string;
  tone: Tone;
  /** One for each time; `null` leaves a gap. */
  values: readonly (number | null)[];
  /** A series with another unit than the first gets the axis on the right. */
  unit?: string;
}

interface Props {
  /** What the chart shows, for screen readers. */
  label: string;
  /** Unix time in seconds, rising. */
  times: readonly number[];
  series: readonly Series[];
  /** `counts` begin at zero and are filled; `samples` are points on a line. */
  kind: 'counts' | 'samples';
  height?: number;
}

// Around a single point, uPlot would show years.
const TIME_SCALE: uPlot.Scale = {
  range: ({ data: [times] }, min, max) => (times.length === 1 ? [min - 60, min] : [min, max]),
};
const FROM_ZERO: uPlot.Scale = { range: (_, __, max) => [0, Math.max(max * 1.1, 4)] };
const COUNT_SCALES: uPlot.Scales = { y: FROM_ZERO, right: FROM_ZERO };
// The two axes have their margins on opposite sides, so that no series covers the other.
const SAMPLE_SCALES: uPlot.Scales = {
  y: { range: (_, min, max) => [min - 15, max + 5] },
  right: { range: (_, min, max) => [min - 3, max + 9] },
};

function timeLabels(plot: uPlot, ticks: number[], _: number, __: number, stepSeconds: number) {
  const spanSeconds = (plot.scales.x?.max ?? 0) - (plot.scales.x?.min ?? 0);
  return ticks.map((tick) => {
    if (spanSeconds > 86_400) return dateAndTime(tick * 1_000).slice(5, 16);
    return timeOfDay(tick * 1_000).slice(0, stepSeconds < 60 ? 8 : 5);
  });
}

/** A single value makes no line. */
const isSingle = ({ data: [times] }: uPlot) => times.length === 1;

function options({ series, kind, height = 180 }: Props, width: number): uPlot.Options {
  const style = getComputedStyle(document.documentElement);
  const colour = (name: string) => style.getPropertyValue(`--${name}`).trim();
  const isCounts = kind === 'counts';
  const scale = (one: Series) => (one.unit === series[0]?.unit ? 'y' : 'right');
  const axis = {
    stroke: colour('muted'),
    font: `12px ${style.fontFamily}`,
    ticks: { show: false },
  };
  const grid = { stroke: colour('line'), width: 1 };
  const right = { ...axis, scale: 'right', side: 1, size: 40, grid: { show: false } };
  const lines = series.map((one): uPlot.Series => {
    const stroke = colour(one.tone === 'neutral' ? 'muted' : one.tone);
    return {
      label: one.label,
      scale: scale(one),
      stroke,
      width: 2,
      fill: isCounts ? `${stroke}22` : undefined,
      points: { size: 5, fill: stroke, ...(isCounts && { show: isSingle }) },
      value: (_, value) => (value === null ? '' : `${number(value)} ${one.unit ?? ''}`),
    };
  });
  return {
    width,
    height,
    cursor: { y: false, drag: { x: false } },
    scales: { x: TIME_SCALE, ...(isCounts ? COUNT_SCALES : SAMPLE_SCALES) },
    axes: [
      { ...axis, size: 28, space: 90, grid: { show: false }, values: timeLabels },
      { ...axis, size: 48, grid },
      ...(series.some((one) => scale(one) === 'right') ? [right] : []),
    ],
    series: [
      { label: 'Time', value: (_, time) => (time === null ? '' : timeOfDay(time * 1_000)) },
      ...lines,
    ],
  };
}

function dataOf({ times, series }: Props): uPlot.AlignedData {
  return [[...times], ...series.map((one) => [...one.values])];
}

export function Chart(props: Props) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  const shape = JSON.stringify([isDark.value, props.series.map((one) => one.label)]);

  useEffect(() => {
    const element = box.current;
    if (!element || !shape) return;
    const drawn = new uPlot(
      options(latest.current, element.clientWidth),
      dataOf(latest.current),
      element,
    );
    const observer = new ResizeObserver(() => {
      drawn.setSize({ width: element.clientWidth, height: drawn.height });
    });
    observer.observe(element);
    plot.current = drawn;
    return () => {
      observer.disconnect();
      drawn.destroy();
    };
  }, [shape]);
  useEffect(() => plot.current?.setData(dataOf(props)));

  return <div ref={box} class="chart" role="img" aria-label={props.label} />;
}
