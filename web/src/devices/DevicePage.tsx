// One device: its head with the actions, and the tab that the address names.

import { Pencil, Trash2 } from 'lucide-preact';
import { useCallback, useEffect, useState } from 'preact/hooks';
import { Changes } from '../access/Records.tsx';
import { api, call } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { go, link } from '../app/router.ts';
import { may } from '../app/session.ts';
import { FramesTab } from '../frames/FrameList.tsx';
import { Graphs } from '../history/Graphs.tsx';
import { devicePanels } from '../history/panels.ts';
import { deviceSource, type Graph } from '../history/sources.ts';
import { tern } from '../text/command.ts';
import { count } from '../text/format.ts';
import { className } from '../text/radio.ts';
import {
  Badge,
  Button,
  Card,
  ConfirmDialog,
  Hex,
  Loaded,
  Name,
  Page,
  Tabs,
  tabsOf,
  toast,
} from '../ui/index.ts';
import { valuePanels } from '../values/panels.ts';
import { DeviceProblems } from './DeviceProblems.tsx';
import { Downlinks } from './Downlinks.tsx';
import { EditDialog } from './EditDialog.tsx';
import { EventList } from './EventList.tsx';
import { useEvents } from './events.ts';
import { Keys } from './Keys.tsx';
import { Overview } from './Overview.tsx';
import { RelayDevices } from './RelayDevices.tsx';
import { Session } from './Session.tsx';
import { type Details, type Device, StateBadge } from './state.tsx';

const PARENT: [string, string] = ['Devices', link(['devices'])];
const TABS = [
  ['', 'Overview'],
  ['graphs', 'Graphs'],
  ['frames', 'Frames'],
  ['events', 'Events'],
  ['downlinks', 'Downlinks'],
  ['session', 'MAC state'],
  ['keys', 'Keys'],
  ['changes', 'Changes'],
] as const;

function DeleteDialog({ device, onClose }: { device: Device; onClose: () => void }) {
  const { devEui, name, devAddr, queued } = device;
  const remove = async () => {
    await call(api.DELETE('/api/devices/{devEui}', { params: { path: { devEui } } }));
    toast('The device is deleted');
    go(link(['devices']));
  };
  const lost = [
    'its keys',
    devAddr && 'its session',
    queued > 0 && count(queued, 'queued downlink'),
  ];
  const all = new Intl.ListFormat('en').format(lost.filter((one): one is string => Boolean(one)));
  return (
    <ConfirmDialog
      title="Delete device"
      confirm="Delete device"
      command={tern('device delete', [devEui])}
      onConfirm={remove}
      onClose={onClose}
    >
      <p>
        This deletes <Name value={name} isStrong /> with {all}. It cannot be undone.
      </p>
    </ConfirmDialog>
  );
}

function DeviceGraphs({ device: { devEui, values } }: { device: Device }) {
  // The graphs are drawn anew for a new name or unit, but not for each new value.
  const described = JSON.stringify(
    values.map(({ key, name, unit, kind }) => ({ key, name, unit, kind })),
  );
  const panels = useCallback(
    (graph: Graph) => [...valuePanels(graph, JSON.parse(described)), ...devicePanels(graph)],
    [described],
  );
  return <Graphs source={deviceSource(devEui)} panels={panels} />;
}

interface Props {
  details: Details;
  isStale: boolean;
  /** Called with the sequence number of each new event. */
  onEvent: (sequence: number) => void;
}

function Found({ details, isStale, onEvent }: Props) {
  const { device, canChange } = details;
  const events = useEvents(device.devEui);
  useEffect(() => onEvent(events.newest), [events.newest, onEvent]);
  const [dialog, setDialog] = useState<'edit' | 'delete'>();
  const close = () => setDialog(undefined);
  const offered = TABS.filter(([name]) => name !== 'keys' || canChange).filter(
    ([name]) => name !== 'changes' || may('tenant', device.tenantId),
  );
  const { tab, tabs } = tabsOf(offered, (name) => link(['devices', device.devEui], { tab: name }));
  const actions = (
    <>
      <Button icon={Pencil} onClick={() => setDialog('edit')}>
        Edit
      </Button>
      <Button icon={Trash2} onClick={() => setDialog('delete')}>
        Delete
      </Button>
    </>
  );
  return (
    <Page
      title={device.name}
      parent={PARENT}
      status={
        <>
          <StateBadge state={device.state} />
          {details.session && <Badge>{className(details.session.classEnabled)}</Badge>}
        </>
      }
      subtitle={
        <>
          <Hex value={device.devEui} /> in <Name value={device.applicationName} />
        </>
      }
      actions={canChange && actions}
    >
      <Tabs tabs={tabs} />
      {tab === '' && <DeviceProblems devEui={device.devEui} />}
      {tab === '' && details.isRelay && (
        <RelayDevices devEui={device.devEui} canChange={canChange} />
      )}
      <Loaded query={{ data: details, error: undefined, isStale, isLoading: false }}>
        {() => (
          <>
            {tab === '' && (
              <Overview details={details} events={events} onEdit={() => setDialog('edit')} />
            )}
            {tab === 'frames' && <FramesTab devEui={device.devEui} />}
            {tab === 'graphs' && <DeviceGraphs device={device} />}
            {tab === 'events' && <EventList events={events} known={device.values} />}
            {tab === 'downlinks' && <Downlinks details={details} events={events} />}
            {tab === 'session' && <Session details={details} />}
            {tab === 'changes' && <Changes object={device.devEui} tenantId={device.tenantId} />}
            {tab === 'keys' && <Keys details={details} />}
          </>
        )}
      </Loaded>
      {dialog === 'edit' && <EditDialog device={device} onClose={close} />}
      {dialog === 'delete' && <DeleteDialog device={device} onClose={close} />}
    </Page>
  );
}

/** `id` is a DevEUI or a name. */
export function DevicePage({ id }: { id: string }) {
  const [newest, setNewest] = useState(0);
  const params = { path: { devEui: id } };
  const state = useQuery(
    (signal) => api.GET('/api/v1/devices/{devEui}/state', { params, signal }),
    [id, newest],
    { keepsPrevious: true },
  );
  if (state.data) {
    const { data, isStale } = state;
    return <Found key={data.device.devEui} details={data} isStale={isStale} onEvent={setNewest} />;
  }
  return (
    <Page title="Device" parent={PARENT}>
      <Card isFlush>
        <Loaded query={state}>{() => null}</Loaded>
      </Card>
    </Page>
  );
}
