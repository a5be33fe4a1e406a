// The thresholds of an application, with the dialogs that add and delete one.
import { BellPlus, Plus, Trash2 } from 'lucide-preact';
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { mayChangeApplication } from '../app/session.ts';
import type { Open } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { timeSpan } from '../text/format.ts';
import { isSame } from '../text/merge.ts';
import {
  Button,
  Card,
  type Column,
  ConfirmDialog,
  Dialog,
  Empty,
  Form,
  Name,
  NumberField,
  SelectField,
  Table,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { changeApplication } from './change.ts';
import { useValuesOf } from './queries.ts';
import { commonValues, type Value, valueText } from './value.tsx';

type Application = Schema<'Application'>;
type Threshold = Schema<'Threshold'>;

/** Takes a decimal comma and a typographic minus. An empty text is no limit. */
function limitOf(text: string): number | null {
  const plain = text.trim().replace('−', '-').replace(',', '.');
  // "1,000" can be one or a thousand.
  if (!/^([+-]?\d*\.?\d+)?$/.test(plain) || /[1-9]\d*,\d{3}$/.test(text.trim())) return Number.NaN;
  return plain === '' ? null : Number(plain);
}

interface DialogProps {
  id: string;
  onClose: () => void;
}

function AddDialog({ id, known, onClose }: DialogProps & { known: readonly Value[] }) {
  const numbers = known.filter((one) => one.number !== null);
  const blank = { key: numbers[0]?.key ?? '', device: '', above: '', below: '', minutes: 10 };
  const { values, bind } = useValues(blank);
  const { key, device } = values;
  const [above, below] = [limitOf(values.above), limitOf(values.below)];
  const duration = Math.round(values.minutes * 60);
  const unit = numbers.find((one) => one.key === key)?.unit;
  const add = async () => {
    if ([above, below].some(Number.isNaN)) throw new Error('A limit is a number like -15 or 0.5');
    if (above === null && below === null) throw new Error('Enter at least one of the two limits');
    const added = { key, devEui: device.trim(), above, below, duration };
    await changeApplication(id, ({ thresholds }) => ({
      thresholds: [...thresholds.filter((one) => !isSame(one, added)), added],
    }));
    toast('The threshold is added.');
    onClose();
  };
  const options = { device, above, below, for: `${duration}s` };
  return (
    <Dialog title="Add a threshold" onClose={onClose}>
      <Form
        submit="Add threshold"
        command={tern('threshold add', [id, key || 'KEY'], options)}
        onSubmit={add}
        onCancel={onClose}
      >
        {numbers.length > 0 ? (
          <SelectField
            label="Value"
            options={numbers.map((one) => [one.key, one.name] as const)}
            {...bind('key')}
          />
        ) : (
          <TextField
            label="Value"
            hint="Its key in the decoded object."
            isCode
            isRequired
            {...bind('key')}
          />
        )}
        <div class="field-row">
          <TextField label="Above" hint={unit && `In ${unit}.`} {...bind('above')} />
          <TextField label="Below" hint={unit && `In ${unit}.`} {...bind('below')} />
        </div>
        <NumberField
          label="For minutes"
          hint="The alert ends when the value has been back in range for as long."
          min={0}
          step="any"
          {...bind('minutes')}
        />
        <TextField label="Only this device" hint="A name or a DevEUI." {...bind('device')} />
      </Form>
    </Dialog>
  );
}

function DeleteDialog({ id, threshold, onClose }: DialogProps & { threshold: Threshold }) {
  const remove = async () => {
    await changeApplication(id, ({ thresholds }) => ({
      thresholds: thresholds.filter((one) => !isSame(one, threshold)),
    }));
    toast('The threshold is deleted.');
  };
  return (
    <ConfirmDialog
      title="Delete the threshold?"
      confirm="Delete threshold"
      command={tern('threshold delete', [id, threshold.key], {
        device: threshold.devEui,
        above: threshold.above,
        below: threshold.below,
      })}
      onConfirm={remove}
      onClose={onClose}
    >
      <p>Its open alerts end.</p>
    </ConfirmDialog>
  );
}

function rangeText({ above, below }: Threshold, unit = ''): string {
  const side = (word: string, number: number | null) =>
    number === null ? [] : `${word} ${valueText({ text: String(number), number, unit })}`;
  return [side('above', above), side('below', below)].flat().join(' or ');
}

export function Thresholds({ application, open }: { application: Application; open: Open }) {
  const { id, thresholds, tenantId } = application;
  const list = useValuesOf({ applicationId: id });
  const devices = list.data?.result ?? [];
  const known = commonValues(devices);
  const valueOfKey = (key: string) => known.find((one) => one.key === key);
  const nameOf = (devEui: string) => devices.find((one) => one.devEui === devEui)?.name ?? devEui;
  const mayChange = mayChangeApplication(application.id, tenantId);
  const columns: (Column<Threshold> | false)[] = [
    { title: 'Value', cell: ({ key }) => <Name value={valueOfKey(key)?.name ?? key} /> },
    {
      title: 'Alert if',
      cell: (one) => <Name value={rangeText(one, valueOfKey(one.key)?.unit)} />,
    },
    { title: 'For', cell: (one) => timeSpan(one.duration) },
    {
      title: 'Devices',
      cell: ({ devEui }) =>
        devEui ? (
          <a href={link(['devices', devEui])}>
            <Name value={nameOf(devEui)} />
          </a>
        ) : (
          'All'
        ),
    },
    mayChange && {
      title: 'Delete',
      kind: 'actions',
      cell: (one) => (
        <Button
          kind="quiet"
          isSmall
          icon={Trash2}
          label={`Delete the threshold of ${one.key}`}
          onClick={() => open((close) => <DeleteDialog id={id} threshold={one} onClose={close} />)}
        />
      ),
    },
  ];
  const add = (
    <Button
      isSmall
      icon={Plus}
      isDisabled={list.isLoading}
      onClick={() => open((close) => <AddDialog id={id} known={known} onClose={close} />)}
    >
      Add threshold
    </Button>
  );
  return (
    <Card title="Thresholds" isFlush actions={mayChange && add}>
      <Table
        label="Thresholds"
        columns={columns}
        rows={thresholds}
        rowKey={(one) => String(thresholds.indexOf(one))}
        empty={
          <Empty icon={BellPlus} title="No thresholds">
            Get an alert when a value stays too high or too low, like a freezer above −15 °C.
          </Empty>
        }
      />
    </Card>
  );
}
