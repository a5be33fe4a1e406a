// The event log of all devices, newest first: what the applications have been told.
import './frames.css';
import { Braces, ScrollText, SearchX } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { link, queryParam, setQuery } from '../app/router.ts';
import { tenantId } from '../app/session.ts';
import { Content, kindOf } from '../devices/EventList.tsx';
import type { DeviceEvent } from '../devices/events.ts';
import { tern } from '../text/command.ts';
import {
  Ago,
  Badge,
  Button,
  Card,
  Code,
  type Column,
  Command,
  Dialog,
  Empty,
  Facts,
  Hex,
  Loaded,
  Name,
  type Options,
  Page,
  SearchBox,
  Select,
  Table,
} from '../ui/index.ts';
import { type EventLog, useEventLog } from './useEventLog.ts';

const PAGE_SIZE = 50;
const EVERY_MS = 2_000;
const KINDS: Options = [
  ['', 'All events'],
  ['up', 'Uplinks'],
  ['join', 'Joins'],
  ['status', 'Status reports'],
  ['txack', 'Downlinks'],
  ['ack', 'Acknowledgements'],
  ['log', 'Errors and notes'],
];

function Device({ item }: { item: DeviceEvent }) {
  const { deviceInfo } = item.body as { deviceInfo?: { devEui: string; deviceName: string } };
  if (!deviceInfo) return null;
  return (
    <a href={link(['devices', deviceInfo.devEui])}>
      <Name value={deviceInfo.deviceName} />
    </a>
  );
}

function columns(open: (item: DeviceEvent) => void): Column<DeviceEvent>[] {
  return [
    { title: 'Device', cell: (item) => <Device item={item} /> },
    { title: 'Event', cell: (item) => <Badge tone={kindOf(item)[1]}>{kindOf(item)[0]}</Badge> },
    { title: 'Time', cell: (item) => <Ago time={item.body.time} /> },
    { title: 'Content', cell: (item) => <Content item={item} /> },
    {
      title: 'JSON',
      kind: 'actions',
      cell: (item) => (
        <Button
          kind="quiet"
          isSmall
          icon={Braces}
          label={`JSON of event ${item.sequence}`}
          onClick={() => open(item)}
        />
      ),
    },
  ];
}

function Nothing({ log }: { log: EventLog }) {
  if (log.older > 0) {
    return (
      <Empty icon={SearchX} title="None among these 50,000 events">
        The search can go on with older ones.
      </Empty>
    );
  }
  if (['devEui', 'event', 'before'].some(queryParam)) {
    const all = <Button href={link(['events'])}>Show all events</Button>;
    return <Empty icon={SearchX} title="No event fits" action={all} />;
  }
  return (
    <Empty icon={ScrollText} title="No events yet">
      Joins, readings and the results of downlinks appear here as the applications get them.
    </Empty>
  );
}

function Pages({ log }: { log: EventLog }) {
  const [devEui, event, before] = ['devEui', 'event', 'before'].map(queryParam);
  if (!before && log.older === 0) return null;
  return (
    <div class="pager">
      {before && <Button href={link(['events'], { devEui, event })}>Newest</Button>}
      {log.older > 0 && (
        <Button href={link(['events'], { devEui, event, before: log.older })}>Older</Button>
      )}
    </div>
  );
}

export function EventsPage() {
  const [opened, open] = useState<DeviceEvent>();
  const [devEui, event] = [queryParam('devEui'), queryParam('event')];
  const before = Number(queryParam('before')) || undefined;
  const filter = { devEui: devEui.trim(), event, before, tenantId: tenantId.value };
  const query = useEventLog({ ...filter, limit: PAGE_SIZE }, EVERY_MS);
  const change = (name: string) => (value: string) => setQuery({ [name]: value, before: '' });
  return (
    <Page title="Events" subtitle="What the applications have been told, newest first.">
      <div class="row frame-filters">
        <SearchBox label="Device name or EUI" value={devEui} onChange={change('devEui')} />
        <Select label="Kind" options={KINDS} value={event} onChange={change('event')} />
      </div>
      <Card isFlush>
        <Loaded query={query}>
          {(log) => (
            <div class="event-log">
              <Table
                label="Events"
                columns={columns(open)}
                rows={log.events}
                rowKey={(item) => String(item.sequence)}
                empty={<Nothing log={log} />}
              />
              <Pages log={log} />
            </div>
          )}
        </Loaded>
      </Card>
      <Command text={tern('events', [], { follow: true, device: filter.devEui })} />
      {opened && (
        <Dialog title={`Event ${opened.sequence}`} isWide onClose={() => open(undefined)}>
          <Facts facts={[['MQTT topic', <Hex key="topic" value={opened.topic} />]]} />
          <Code text={JSON.stringify(opened.body, null, 2)} what="the event" />
        </Dialog>
      )}
    </Page>
  );
}
