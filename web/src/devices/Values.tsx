// The values that the payload codec has decoded from a device's latest uplinks.
import { Ago, Card, type Column, Name, Table } from '../ui/index.ts';
import type { DeviceEvent } from './events.ts';

const VALUES_MAX = 40;

type Value = { name: string; text: string; time: string | null };

/** `{a: {b: 1}}` is `[['a.b', '1']]`. */
function flattened(value: unknown, path = ''): [name: string, text: string][] {
  if (typeof value !== 'object' || value === null) return [[path, String(value)]];
  return Object.entries(value).flatMap(([name, one]) =>
    flattened(one, path ? `${path}.${name}` : name),
  );
}

const COLUMNS: Column<Value>[] = [
  { title: 'Name', cell: (one) => <Name value={one.name} /> },
  { title: 'Value', cell: (one) => <Name value={one.text} /> },
  { title: 'Received', cell: (one) => <Ago time={one.time} /> },
];

/** `events` are newest first. Devices send different values on different ports. */
export function Values({ events }: { events: readonly DeviceEvent[] }) {
  const latest = new Map<string, Value>();
  for (const { body } of events) {
    for (const [name, text] of flattened(body.object ?? {})) {
      if (!latest.has(name)) latest.set(name, { name, text, time: body.time ?? null });
    }
  }
  if (latest.size === 0) return null;
  const title =
    latest.size > VALUES_MAX ? `${VALUES_MAX} of ${latest.size} latest values` : 'Latest values';
  return (
    <Card title={title} isFlush>
      <Table
        label="Latest values"
        columns={COLUMNS}
        rows={[...latest.values()].slice(0, VALUES_MAX)}
        rowKey={(one) => one.name}
        empty={null}
      />
    </Card>
  );
}
