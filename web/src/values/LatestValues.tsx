// The latest values of one device.
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { count, naturalOrder } from '../text/format.ts';
import { Ago, Button, Card, type Column, Name, Table } from '../ui/index.ts';
import { type Value, ValueText } from './value.tsx';

const COLUMNS: Column<Value>[] = [
  { title: 'Name', cell: (one) => <Name value={one.name} /> },
  { title: 'Value', cell: (one) => <ValueText value={one} /> },
  { title: 'Received', cell: (one) => <Ago time={one.time} /> },
];

export function LatestValues({ device }: { device: Schema<'DeviceSummary'> }) {
  const { values, valuesOmitted, deviceProfileId } = device;
  if (values.length === 0) return null;
  const profile = (
    <Button isSmall href={link(['profiles', deviceProfileId])}>
      Names and units
    </Button>
  );
  return (
    <Card title="Latest values" isFlush actions={profile}>
      <Table
        label="Latest values"
        columns={COLUMNS}
        rows={[...values].sort((a, b) => naturalOrder(a.name, b.name))}
        rowKey={(one) => one.key}
        empty={null}
      />
      {valuesOmitted > 0 && (
        <p class="card-note muted small">
          {`There is no room for ${count(valuesOmitted, 'more value')}. Events have all of them, and a value with a measurement is always kept.`}
        </p>
      )}
    </Card>
  );
}
