// How the state and the battery of a device are named and coloured.
import { BatteryFull, BatteryLow, BatteryMedium, Plug } from 'lucide-preact';
import type { Schema } from '../api/client.ts';
import { Badge, type Tone } from '../ui/index.ts';

export type Device = Schema<'DeviceSummary'>;
export type Details = Schema<'DeviceStateDetails'>;

export const STATES: Record<Device['state'], [label: string, tone: Tone]> = {
  ACTIVE: ['Active', 'good'],
  JOINING: ['Joining', 'info'],
  SILENT: ['Silent', 'warning'],
  NEVER_SEEN: ['Never seen', 'neutral'],
  NO_KEYS: ['No keys', 'bad'],
  DISABLED: ['Disabled', 'neutral'],
};

export function StateBadge({ state }: { state: Device['state'] }) {
  const [label, tone] = STATES[state];
  return <Badge tone={tone}>{label}</Badge>;
}

/** Rounds down, so that a low battery never shows as 20 %. */
export function batteryText({ battery, deviceStatus }: Device): string {
  if (battery === 'EXTERNAL') return 'External';
  return battery === 'UNKNOWN' ? '–' : `${Math.floor(deviceStatus?.batteryLevel ?? 0)} %`;
}

export function Battery({ device }: { device: Device }) {
  if (device.battery === 'UNKNOWN') return <span class="muted">–</span>;
  const charged = (device.deviceStatus?.batteryLevel ?? 0) < 70 ? BatteryMedium : BatteryFull;
  const Icon = { EXTERNAL: Plug, LOW: BatteryLow, OK: charged }[device.battery];
  return (
    <span class={device.battery === 'LOW' ? 'device-battery toned tone-bad' : 'device-battery'}>
      <Icon size={16} aria-hidden="true" />
      {batteryText(device)}
    </span>
  );
}
