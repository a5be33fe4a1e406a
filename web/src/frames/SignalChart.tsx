// The signal of a device's last uplinks, at the gateway that heard each best.
import { Signal } from 'lucide-preact';
import { bestReception } from '../devices/events.ts';
import { count } from '../text/format.ts';
import { Chart, Empty, Loaded, type Series } from '../ui/index.ts';
import { type EventLog, useEventLog } from './useEventLog.ts';
import { measure } from './words.ts';

const UPLINKS_MAX = 100;
const EVERY_MS = 5_000;

function Samples({ log }: { log: EventLog }) {
  const samples = log.events
    .map((event) => ({ time: Date.parse(event.body.time ?? '') / 1e3, best: bestReception(event) }))
    .filter(({ time, best }) => time && best)
    .sort((one, other) => one.time - other.time);
  const last = samples.at(-1)?.best;
  if (!last) {
    return (
      <Empty icon={Signal} title="No recent uplink">
        Signal strength and signal-to-noise ratio appear here with the next one.
      </Empty>
    );
  }
  const values = (name: 'rssi' | 'snr') => samples.map(({ best }) => best?.[name] ?? null);
  const series: Series[] = [
    { label: 'RSSI', tone: 'info', unit: 'dBm', values: values('rssi') },
    { label: 'SNR', tone: 'good', unit: 'dB', values: values('snr') },
  ];
  const label = `Signal of the last ${count(samples.length, 'uplink')}`;
  const times = samples.map(({ time }) => time);
  return (
    <div class="stack tight">
      <p class="muted">
        {`Last uplink: RSSI ${measure(last.rssi, 'dBm')}, SNR ${measure(last.snr, 'dB')}`}
      </p>
      {samples.length > 1 && <Chart label={label} kind="samples" times={times} series={series} />}
    </div>
  );
}

export function SignalChart({ devEui }: { devEui: string }) {
  const query = useEventLog({ devEui, event: 'up', limit: UPLINKS_MAX }, EVERY_MS);
  return <Loaded query={query}>{(log) => <Samples log={log} />}</Loaded>;
}
