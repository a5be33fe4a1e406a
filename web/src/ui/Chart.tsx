// Values over time, drawn by uPlot. Pointer, finger and arrow keys show the values of one time.
import 'uplot/dist/uPlot.min.css';
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { isDark } from '../app/theme.ts';
import { amount } from '../text/format.ts';
import { periodText } from '../text/periods.ts';
import { colourName, dataOf, optionsOf, type Plot, type Series } from './plot.ts';

interface Props extends Plot {
  /** What the chart shows, for screen readers. */
  label: string;
}

/** The time that is pointed at, and its distance from the chart's left edge. */
interface Cursor {
  index: number;
  left: number;
}

function valueText({ values, unit }: Series, index: number): string {
  const value = values[index];
  return typeof value === 'number' ? amount(value, unit) : 'no data';
}

function Key({ series, value }: { series: Series; value: string | undefined }) {
  return (
    <li>
      <span class="chart-colour" style={{ background: `var(${colourName(series.tone)})` }} />
      {series.label} {value && <strong>{value}</strong>}
    </li>
  );
}

function Tooltip({ plot, cursor, width }: { plot: Plot; cursor: Cursor; width: number }) {
  const time = plot.times[cursor.index];
  if (time === undefined) return null;
  const side = cursor.left < width / 2 ? 'left' : 'right';
  const distance = side === 'left' ? cursor.left : width - cursor.left;
  return (
    <div class="chart-tooltip" aria-hidden="true" style={{ [side]: `${distance + 10}px` }}>
      <span class="muted">{periodText(time, plot.period)}</span>
      <ul>
        {plot.series.map((one) => (
          <Key key={one.label} series={one} value={valueText(one, cursor.index)} />
        ))}
      </ul>
    </div>
  );
}

/** A slider that is not seen. The browser gives it its keys, and a screen reader reads its text. */
function Keys({ plot, point }: { plot: Props; point: (index: number | undefined) => void }) {
  const { label, times, series, period } = plot;
  const [chosen, choose] = useState<number>();
  const index = Math.min(chosen ?? times.length, times.length - 1);
  const values = series.map((one) => `${one.label} ${valueText(one, index)}`);
  return (
    <input
      type="range"
      class="visually-hidden"
      min={0}
      max={times.length - 1}
      value={index}
      aria-label={`${label}: time`}
      aria-valuetext={`${periodText(times[index] ?? 0, period)}: ${values.join(', ')}`}
      onFocus={() => point(index)}
      onBlur={() => point(undefined)}
      onKeyDown={({ key }) => key === 'Escape' && point(undefined)}
      onInput={({ currentTarget }) => {
        choose(currentTarget.valueAsNumber);
        point(currentTarget.valueAsNumber);
      }}
    />
  );
}

function cursorOf({ cursor: { idx: index, left = -1 }, over }: uPlot): Cursor | undefined {
  return typeof index === 'number' && left >= 0
    ? { index, left: left + over.offsetLeft }
    : undefined;
}

export function Chart(props: Props) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [cursor, setCursor] = useState<Cursor>();
  const latest = useRef(props);
  latest.current = props;
  const { label, times, series, period, height = 180 } = props;
  const looks = series.map((one) => [one.label, one.unit]);
  const shape = JSON.stringify([isDark.value, period, looks]);

  useEffect(() => {
    const element = box.current;
    if (!element || !shape) return;
    const hooks = { setCursor: [(moved: uPlot) => setCursor(cursorOf(moved))] };
    const options = { ...optionsOf(latest.current, element.clientWidth), hooks };
    const drawn = new uPlot(options, dataOf(latest.current), element);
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
  // A move of the cursor renders this component with the same props, and draws nothing anew.
  useEffect(() => plot.current?.setData(dataOf(props)), [props]);

  const point = (index: number | undefined) => {
    const time = index === undefined ? undefined : plot.current?.data[0][index];
    const left = time === undefined ? -10 : Math.max(plot.current?.valToPos(time, 'x') ?? 0, 0);
    plot.current?.setCursor({ left, top: time === undefined ? -10 : 1 });
  };
  const touch = ({ pointerType, clientX }: PointerEvent) => {
    const area = plot.current?.over.getBoundingClientRect();
    if (area && pointerType === 'touch') point(plot.current?.posToIdx(clientX - area.left));
  };
  return (
    <div class="chart">
      {times.length > 0 && <Keys plot={props} point={point} />}
      <div
        ref={box}
        class="chart-plot"
        style={{ height: `${height}px` }}
        role="img"
        aria-label={label}
        onPointerMove={touch}
        onPointerCancel={() => point(undefined)}
      />
      {cursor && <Tooltip plot={props} cursor={cursor} width={box.current?.clientWidth ?? 0} />}
      <ul class="chart-legend">
        {series.map((one) => (
          <Key key={one.label} series={one} value={one.summary} />
        ))}
      </ul>
    </div>
  );
}
