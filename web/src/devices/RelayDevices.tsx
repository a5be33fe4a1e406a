// The end devices of a relay, and the addresses that it hears and does not forward.
import { Repeat } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema, toApiError } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { NameLink } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { sentence } from '../text/format.ts';
import {
  Ago,
  Badge,
  Button,
  Card,
  type Column,
  Dialog,
  Empty,
  Form,
  Hex,
  Table,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';

type Listed = Schema<'RelayDeviceListItem'>;
type Report = Schema<'RelayReport'>;

const DEVICES = '/api/relays/{devEui}/devices';

const add = (devEui: string, deviceDevEui: string) =>
  call(api.POST(DEVICES, { params: { path: { devEui } }, body: { deviceDevEui } }));
const remove = (devEui: string, deviceDevEui: string) =>
  call(api.DELETE(`${DEVICES}/{deviceDevEui}`, { params: { path: { devEui, deviceDevEui } } }));

function RowButton(props: { verb: string; name: string; act: () => Promise<unknown> }) {
  const { run, isBusy } = useAction(() =>
    props.act().catch((error) => toast(sentence(toApiError(error).message), 'bad')),
  );
  return (
    <Button isSmall label={`${props.verb} ${props.name}`} isBusy={isBusy} onClick={() => run()}>
      {props.verb}
    </Button>
  );
}

function AddDialog({ relay, onClose }: { relay: string; onClose: () => void }) {
  const { values, bind } = useValues({ device: '' });
  const save = () => add(relay, values.device.trim()).then(onClose);
  const command = tern('relay add', [relay, values.device || 'DEVICE']);
  return (
    <Dialog title="Add an end device" onClose={onClose}>
      <Form submit="Add" command={command} onSubmit={save} onCancel={onClose}>
        <TextField label="DevEUI or name" isRequired hasFocus {...bind('device')} />
      </Form>
    </Dialog>
  );
}

export function RelayDevices({ devEui, canChange }: { devEui: string; canChange: boolean }) {
  const [isAdding, setAdding] = useState(false);
  const path = { devEui };
  const devices = useQuery(
    (signal) => api.GET(DEVICES, { params: { path, query: { limit: 100 } }, signal }),
    [devEui],
    { everyMs: 5_000 },
  ).data?.result;
  const reports = useQuery(
    (signal) => api.GET('/api/v1/relays/{devEui}/unknown', { params: { path }, signal }),
    [devEui],
    { everyMs: 5_000 },
  ).data?.result;
  const nameOf = (one: Listed | Report) => (
    <NameLink name={one.name} href={link(['devices', one.devEui])} />
  );
  const listed: (Column<Listed> | false)[] = [
    { title: 'Device', cell: nameOf },
    {
      title: 'Trusted',
      cell: (one) => (one.isTrusted ? <Badge tone="good">Yes</Badge> : <Badge>Not yet</Badge>),
    },
    canChange && {
      title: 'Actions',
      kind: 'actions',
      cell: (one) => (
        <RowButton verb="Remove" name={one.name} act={() => remove(devEui, one.devEui)} />
      ),
    },
  ];
  const reported: (Column<Report> | false)[] = [
    { title: 'Address', cell: (one) => <Hex value={one.devAddr} /> },
    { title: 'Device', cell: (one) => (one.devEui ? nameOf(one) : 'not known') },
    { title: 'Signal', isMinor: true, cell: (one) => `${one.rssi} dBm, ${one.snr} dB` },
    { title: 'Reported', cell: (one) => <Ago time={one.reportedAt} /> },
    canChange && {
      title: 'Actions',
      kind: 'actions',
      cell: (one) =>
        one.devEui && <RowButton verb="Add" name={one.name} act={() => add(devEui, one.devEui)} />,
    },
  ];
  const adding = canChange && <Button onClick={() => setAdding(true)}>Add end device</Button>;
  return (
    <>
      {!!reports?.length && (
        <Card title="Heard, but not forwarded" isFlush>
          <Table
            label="Reports"
            columns={reported}
            rows={reports}
            rowKey={(one) => one.devAddr}
            empty={null}
          />
        </Card>
      )}
      {devices && (
        <Card title="End devices" actions={adding} isFlush>
          <Table
            label="End devices"
            columns={listed}
            rows={devices}
            rowKey={(one) => one.devEui}
            empty={<Empty icon={Repeat} title="This relay forwards no device yet" />}
          />
        </Card>
      )}
      {isAdding && <AddDialog relay={devEui} onClose={() => setAdding(false)} />}
    </>
  );
}
