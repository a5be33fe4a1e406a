// The measurements of a profile: those that it has, and the keys that its devices have sent.
import { Pencil } from 'lucide-preact';
import type { Schema } from '../api/client.ts';
import { mayChange } from '../codecs/codec.ts';
import type { Open } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { naturalOrder } from '../text/format.ts';
import {
  Button,
  Card,
  type Column,
  Dialog,
  Form,
  Name,
  SelectField,
  Table,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { changeProfile } from './change.ts';
import { useValuesOf } from './queries.ts';
import { commonValues, type Value, ValueText } from './value.tsx';

type Profile = Schema<'DeviceProfile'>;

const KINDS = [
  ['gauge', 'Gauge', 'A level, like a temperature. The graph shows its mean.'],
  ['counter', 'Counter', 'A meter reading. The graph shows its increase per hour.'],
  ['absolute', 'Absolute', 'An amount since the last uplink. The graph shows its sum.'],
  ['string', 'Text', 'It has no graph.'],
] as const;
type Kind = (typeof KINDS)[number][0];

interface Row {
  key: string;
  name: string;
  unit: string;
  kind: Kind;
  /** Of one of the devices. */
  example: Value | undefined;
}

function rowsOf({ measurements }: Profile, seen: readonly Value[]): Row[] {
  const stored = new Map(Object.entries(measurements));
  const keys = new Set([...stored.keys(), ...seen.map((one) => one.key)]);
  return [...keys].sort(naturalOrder).map((key) => {
    const [own, example] = [stored.get(key), seen.find((one) => one.key === key)];
    const detected = example?.number === null ? 'string' : 'gauge';
    const kind = KINDS.find(([one]) => one === own?.kind.toLowerCase())?.[0] ?? detected;
    return { key, name: own?.name ?? '', unit: own?.unit ?? example?.unit ?? '', kind, example };
  });
}

function EditDialog({ id, row, onClose }: { id: string; row: Row; onClose: () => void }) {
  const { values, bind } = useValues({ name: row.name, unit: row.unit, kind: row.kind });
  const save = async () => {
    const measurement = { ...values, kind: values.kind.toUpperCase() as Uppercase<Kind> };
    await changeProfile(id, ({ measurements }) => ({
      measurements: { ...measurements, [row.key]: measurement },
    }));
    toast('The measurement is saved.');
    onClose();
  };
  return (
    <Dialog title="Edit the measurement" onClose={onClose}>
      <Form
        submit="Save"
        command={tern('profile measurement', [id, row.key], values)}
        onSubmit={save}
        onCancel={onClose}
      >
        <div class="field-row">
          <TextField label="Name" placeholder={row.key} hasFocus {...bind('name')} />
          <TextField label="Unit" placeholder="°C" {...bind('unit')} />
        </div>
        <SelectField
          label="Kind"
          options={KINDS.map(([kind, label]) => [kind, label] as const)}
          hint={KINDS.find(([kind]) => kind === values.kind)?.[2]}
          {...bind('kind')}
        />
      </Form>
    </Dialog>
  );
}

export function Measurements({ profile, open }: { profile: Profile; open: Open }) {
  const { id } = profile;
  const devices = useValuesOf({ deviceProfileId: id }).data?.result ?? [];
  const rows = rowsOf(profile, commonValues(devices));
  if (rows.length === 0) return null;
  const columns: (Column<Row> | false)[] = [
    { title: 'Key', cell: (row) => <Name value={row.key} /> },
    { title: 'Name', cell: (row) => row.name && <Name value={row.name} /> },
    { title: 'Unit', cell: (row) => row.unit && <Name value={row.unit} /> },
    { title: 'Kind', cell: (row) => KINDS.find(([kind]) => kind === row.kind)?.[1] },
    { title: 'Example', cell: (row) => row.example && <ValueText value={row.example} /> },
    mayChange(profile) && {
      title: 'Edit',
      kind: 'actions',
      cell: (row) => (
        <Button
          kind="quiet"
          isSmall
          icon={Pencil}
          label={`Edit the measurement ${row.key}`}
          onClick={() => open((close) => <EditDialog id={id} row={row} onClose={close} />)}
        />
      ),
    },
  ];
  return (
    <Card title="Measurements" isFlush>
      <Table
        label="Measurements"
        columns={columns}
        rows={rows}
        rowKey={(row) => row.key}
        empty={null}
      />
    </Card>
  );
}
