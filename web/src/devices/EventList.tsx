// The events of a device as its application gets them, each in one line and as JSON.
import { Braces, Inbox } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { useAction } from '../api/useAction.ts';
import { mention } from '../text/command.ts';
import { count, number, sentence } from '../text/format.ts';
import { asText, hexOfBase64 } from '../text/hex.ts';
import {
  Ago,
  Badge,
  Button,
  Card,
  Code,
  type Column,
  Dialog,
  Empty,
  Facts,
  Hex,
  Loaded,
  Table,
  type Tone,
} from '../ui/index.ts';
import { Decoded, hasValues } from '../values/Decoded.tsx';
import type { Value } from '../values/value.tsx';
import { type DeviceEvent, EVENTS_MAX, type Events } from './events.ts';

export function kindOf({ event, body }: DeviceEvent): [label: string, tone: Tone] {
  switch (event) {
    case 'up':
      return ['Uplink', 'good'];
    case 'join':
      return ['Join', 'info'];
    case 'status':
      return ['Status', 'neutral'];
    case 'txack':
      return ['Downlink', 'info'];
    case 'ack':
      return body.acknowledged ? ['Acknowledged', 'good'] : ['Not acknowledged', 'bad'];
    case 'log':
      if (body.level === 'INFO') return ['Note', 'neutral'];
      return body.level === 'ERROR' ? ['Error', 'bad'] : ['Warning', 'warning'];
  }
}

function power({ body }: DeviceEvent): string {
  if (body.externalPowerSource) return 'External power';
  if (body.batteryLevelUnavailable) return 'Battery unknown';
  return `Battery ${Math.floor(body.batteryLevel ?? 0)} %`;
}

/** The values whose names and units are known. */
type Known = readonly Value[];

function Payload({ item: { body }, known }: { item: DeviceEvent; known: Known }) {
  if (hasValues(body.object)) return <Decoded object={body.object} known={known} />;
  return (
    <>
      {body.data ? <Hex value={hexOfBase64(body.data)} /> : 'No payload'}
      {asText(body.data ?? '')}
    </>
  );
}

export function Content({ item, known = [] }: { item: DeviceEvent; known?: Known }) {
  const { body } = item;
  switch (item.event) {
    case 'up':
      return (
        <>
          <Payload item={item} known={known} />{' '}
          <span class="muted">
            {`port ${body.fPort}, FCnt ${body.fCnt}, ${count(body.rxInfo?.length ?? 0, 'gateway')}`}
          </span>
        </>
      );
    case 'join':
      return (
        <>
          New session with DevAddr <Hex value={body.devAddr ?? ''} />
        </>
      );
    case 'status':
      return <>{`${power(item)}, margin ${body.margin} dB`}</>;
    case 'txack':
      return (
        <>
          {`FCnt ${body.fCntDown}, sent by gateway `}
          <Hex value={body.gatewayId ?? ''} />
        </>
      );
    case 'ack':
      return <>{`The confirmed downlink with FCnt ${body.fCntDown}`}</>;
    case 'log':
      return <>{sentence(body.description ?? '')}</>;
  }
}

export function EventTable(props: { events: Events; known: Known; limit?: number }) {
  const { events, known, limit } = props;
  const [opened, open] = useState<DeviceEvent>();
  const columns: Column<DeviceEvent>[] = [
    {
      title: 'Event',
      cell: (item) => {
        const [label, tone] = kindOf(item);
        return <Badge tone={tone}>{label}</Badge>;
      },
    },
    { title: 'Time', cell: (item) => <Ago time={item.body.time} /> },
    { title: 'Content', cell: (item) => <Content item={item} known={known} /> },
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
  const empty = (
    <Empty icon={Inbox} title="No recent events">
      Joins, readings and the results of downlinks appear here as the application gets them.
    </Empty>
  );
  return (
    <div class="device-events">
      <Loaded query={events.query}>
        {(all) => (
          <Table
            label="Events"
            columns={columns}
            rows={all.slice(0, limit)}
            rowKey={(item) => String(item.sequence)}
            empty={empty}
          />
        )}
      </Loaded>
      {opened && (
        <Dialog title={`Event ${opened.sequence}`} isWide onClose={() => open(undefined)}>
          <Facts
            facts={[
              ['MQTT topic', <Hex key="topic" value={opened.topic} />],
              [
                'Payload',
                opened.body.data && <Hex key="data" value={hexOfBase64(opened.body.data)} />,
              ],
            ]}
          />
          <Code text={JSON.stringify(opened.body, null, 2)} what="the event" />
        </Dialog>
      )}
    </div>
  );
}

export function EventList({ events, known }: { events: Events; known: Known }) {
  const older = useAction(events.readOlder);
  const isFull = (events.query.data?.length ?? 0) >= EVENTS_MAX;
  return (
    <Card isFlush>
      <EventTable events={events} known={known} />
      {events.hasOlder && (
        <div class="pager">
          {older.error && <span role="alert">{sentence(older.error.message)}</span>}
          {isFull ? (
            <span class="muted">
              {`The page keeps ${number(EVENTS_MAX)} events. `}
              <code>{mention('events')}</code> reads all.
            </span>
          ) : (
            <Button isBusy={older.isBusy} onClick={older.run}>
              Look for older events
            </Button>
          )}
        </div>
      )}
    </Card>
  );
}
