// Which charts the traffic, a device, a gateway and a node have, and their series.
import { amount, dateAndTime, number } from '../text/format.ts';
import type { Colour, Series } from '../ui/index.ts';
import type { Graph } from './sources.ts';

export interface Panel {
  title: string;
  /** Tells it from a panel with the same title. */
  key?: string;
  /** `shares` compares the sums of the series, where there are too many for colours. */
  kind: 'bars' | 'counts' | 'levels' | 'shares';
  /** Only those that have something to show. */
  series: Series[];
  note?: string | undefined;
  /** Takes the whole width. */
  isWide?: boolean;
}

type Values = Series['values'];

const MB_IN_MIB = 1.048_576;

export const sum = (values: Values) => values.reduce<number>((all, one) => all + (one ?? 0), 0);

function valuesOf(graph: Graph, name: string): Values {
  return graph.series.find((one) => one.name === name)?.values ?? [];
}

/** What is left of `whole` without its parts. */
function rest(whole: Values, ...parts: Values[]): Values {
  return whole.map((all, at) => Math.max((all ?? 0) - sum(parts.map((one) => one[at] ?? 0)), 0));
}

export function counted(label: string, tone: Colour, values: Values, unit?: string): Series[] {
  const total = sum(values);
  return total > 0 ? [{ label, tone, values, unit, summary: amount(total, unit) }] : [];
}

export function measured(label: string, tone: Colour, values: Values, unit?: string): Series[] {
  const given = values.filter((one) => one !== null);
  if (given.length === 0) return [];
  const [low, high] = [Math.min(...given), Math.max(...given)];
  const from = amount(low) === amount(high) ? '' : `${amount(low)} to `;
  return [{ label, tone, values, unit, summary: from + amount(high, unit) }];
}

function bars(graph: Graph, title: string, ...lines: [string, string, Colour][]): Panel {
  const series = lines.flatMap(([name, label, tone]) =>
    counted(label, tone, valuesOf(graph, name)),
  );
  return { title, kind: 'bars', series };
}

const keyed = (graph: Graph, name: string) => graph.series.filter((one) => one.name === name);

/** DR5, the fastest in most regions, is blue, and slower rates are warmer. */
function dataRates(graph: Graph, title: string, name: string): Panel {
  const series = keyed(graph, name).flatMap(({ key, values }) =>
    counted(`DR${key}`, 21 - Number(key), values),
  );
  return { title, kind: 'bars', series: series.reverse() };
}

function frequencies(graph: Graph, title: string, name: string): Panel {
  const series = keyed(graph, name).flatMap(({ key, values }) =>
    counted(Number(key) ? `${Number(key) / 1e6} MHz` : 'Others', 0, values),
  );
  return { title, kind: 'shares', series };
}

function signal(graph: Graph, note: string): Panel[] {
  const rssi = measured('RSSI', 0, valuesOf(graph, 'rssi'), 'dBm');
  const snr = measured('SNR', 1, valuesOf(graph, 'snr'), 'dB');
  return [
    { title: 'Signal strength', kind: 'levels', series: rssi, note },
    { title: 'Signal-to-noise ratio', kind: 'levels', series: snr, note },
  ];
}

function downlinks(graph: Graph): Panel {
  return bars(graph, 'Downlinks', ['downlinks', 'Sent', 1], ['failedDownlinks', 'Not sent', 'bad']);
}

export function trafficPanels(graph: Graph): Panel[] {
  const received = bars(
    graph,
    'Frames received',
    ['uplinks', 'Uplinks', 0],
    ['joins', 'Joins', 6],
    ['repeated', 'Repeated', 3],
    ['unknown', 'Unknown', 7],
    ['refused', 'Refused', 'bad'],
  );
  return [received, downlinks(graph)];
}

export function devicePanels(graph: Graph): Panel[] {
  const [uplinks, lost] = [sum(valuesOf(graph, 'uplinks')), sum(valuesOf(graph, 'lost'))];
  const loss = lost > 0 ? `${amount((100 * lost) / (uplinks + lost), '%')} lost` : 'None lost';
  const errors = keyed(graph, 'errors').flatMap(({ key, values }, at) =>
    counted(key, 4 + at, values),
  );
  const battery = measured('Charge', 2, valuesOf(graph, 'battery'), '%');
  return [
    {
      ...bars(graph, 'Uplinks', ['uplinks', 'Received', 0], ['lost', 'Lost', 'bad']),
      note: loss,
      isWide: true,
    },
    ...signal(graph, 'Mean at the best gateway'),
    dataRates(graph, 'Data rates', 'uplinksByDr'),
    frequencies(graph, 'Frequencies', 'uplinksByFrequency'),
    { title: 'Battery', kind: 'counts', series: battery },
    downlinks(graph),
    bars(
      graph,
      'Other frames',
      ['joins', 'Joins', 6],
      ['repeated', 'Repeated', 3],
      ['refused', 'Refused', 'bad'],
    ),
    { title: 'Errors', kind: 'bars', series: errors },
  ];
}

function airTime(graph: Graph): Panel {
  const [unit, seconds] = graph.resolution === 'day' ? ['min', 60] : ['s', 1];
  const line = (name: string, label: string, tone: Colour) =>
    counted(
      label,
      tone,
      valuesOf(graph, name).map((one) => one && one / seconds),
      unit,
    );
  const series = [...line('receivedAirtime', 'Receiving', 0), ...line('sentAirtime', 'Sending', 1)];
  return { title: 'Air time', kind: 'bars', series };
}

function connection(graph: Graph): Panel {
  const last = graph.times[valuesOf(graph, 'messages').findLastIndex(Boolean)];
  const isOver = last !== undefined && !graph.times.slice(-2).includes(last);
  const when =
    graph.resolution === 'day' ? last?.slice(0, 10) : dateAndTime(last ?? 0).slice(0, 16);
  const note = isOver ? `Last heard ${when}` : 'With keep-alives and reports';
  return { ...bars(graph, 'Connection', ['messages', 'Datagrams', 7]), note };
}

export function gatewayPanels(graph: Graph): Panel[] {
  const [uplinks, joins] = [valuesOf(graph, 'uplinks'), valuesOf(graph, 'joins')];
  const received = [
    ...counted('Uplinks', 0, uplinks),
    ...counted('Joins', 6, joins),
    ...counted('Other frames', 7, rest(valuesOf(graph, 'received'), uplinks, joins)),
  ];
  const roundTrip = measured('Mean', 6, valuesOf(graph, 'roundTrip'), 'ms');
  return [
    { title: 'Frames received', kind: 'bars', series: received, isWide: true },
    downlinks(graph),
    airTime(graph),
    connection(graph),
    { title: 'Round trip', kind: 'counts', series: roundTrip },
    ...signal(graph, 'Mean of all uplinks'),
    dataRates(graph, 'Uplinks by data rate', 'uplinksByDr'),
    frequencies(graph, 'Uplinks by frequency', 'uplinksByFrequency'),
    dataRates(graph, 'Downlinks by data rate', 'downlinksByDr'),
    frequencies(graph, 'Downlinks by frequency', 'downlinksByFrequency'),
  ];
}

export function nodePanels(graph: Graph): Panel[] {
  const level = (title: string, name: string, tone: Colour, unit: string, factor = 1): Panel => {
    const values = valuesOf(graph, name).map((one) => one && one * factor);
    return { title, kind: 'counts', series: measured('Mean', tone, values, unit) };
  };
  const [requests, failed] = [valuesOf(graph, 'requests'), valuesOf(graph, 'failedRequests')];
  const calls = [
    ...counted('Answered', 0, rest(requests, failed)),
    ...counted('Failed', 'bad', failed),
  ];
  return [
    level('Load', 'load', 0, '%'),
    level('Memory in use', 'memory', 6, 'MB', MB_IN_MIB),
    level('Free disk', 'diskFree', 1, 'GB', MB_IN_MIB / 1_000),
    { title: 'API requests', kind: 'bars', series: calls, note: `${number(sum(requests))} in all` },
    bars(graph, 'Frames from gateways', ['received', 'Received', 7]),
    bars(graph, 'Frames decided here', ['uplinks', 'Uplinks', 0], ['downlinks', 'Downlinks', 1]),
  ];
}
