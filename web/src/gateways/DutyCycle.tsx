// The air time that a gateway has used in each sub-band with a duty cycle.
import type { Schema } from '../api/client.ts';
import { amount } from '../text/format.ts';
import { Badge, Card, type Column, Table } from '../ui/index.ts';

type SubBand = Schema<'SubBandUse'>;

/** The server holds back queued downlinks at 75 % and answers at 90 %, less the next frame. */
function State({ used, allowed }: SubBand) {
  if (used >= 0.85 * allowed) return <Badge tone="bad">Used up</Badge>;
  if (used >= 0.7 * allowed) return <Badge tone="warning">Only answers</Badge>;
  return <Badge tone="good">Free</Badge>;
}

function usedText({ used, allowed, assumed }: SubBand): string {
  const text = `${amount(used)} of ${amount(allowed, 's')}`;
  return assumed > 0 ? `${text}, with ${amount(assumed, 's')} assumed after a start` : text;
}

const COLUMNS: Column<SubBand>[] = [
  { title: 'Sub-band', cell: (one) => `${one.minFrequency / 1e6}–${one.maxFrequency / 1e6} MHz` },
  { title: 'Limit', cell: (one) => amount(one.dutyCycle, '%') },
  { title: 'Air time in the last hour', cell: usedText },
  { title: 'State', cell: (one) => <State {...one} /> },
];

export function DutyCycle({ subBands }: { subBands: readonly SubBand[] }) {
  if (subBands.length === 0) return null;
  return (
    <Card title="Duty cycle" isFlush>
      <Table
        label="Duty cycle"
        columns={COLUMNS}
        rows={subBands}
        rowKey={(one) => `${one.minFrequency} ${one.maxFrequency}`}
        empty={null}
      />
    </Card>
  );
}
