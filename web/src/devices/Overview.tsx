// The first tab of a device: what is wrong with its remedy, the figures, signal and registration.
import { api } from '../api/client.ts';
import { nodeState } from '../api/connection.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { SignalChart } from '../frames/SignalChart.tsx';
import { measure } from '../frames/words.ts';
import { Note } from '../history/Note.tsx';
import { NameLink } from '../manage/parts.tsx';
import { dateAndTime, duration, number } from '../text/format.ts';
import { Ago, Button, Card, Facts, Hex, Loaded, Name, Notice, Stat, Tags } from '../ui/index.ts';
import { LatestValues } from '../values/LatestValues.tsx';
import { DownlinkButtons } from '../values/SavedDownlinks.tsx';
import { EventTable } from './EventList.tsx';
import { bestReception, type Events } from './events.ts';
import { batteryText, type Details } from './state.tsx';

const EVENTS_SHOWN = 5;
const GROUPS_SHOWN = 100;

interface Props {
  details: Details;
  events: Events;
  onEdit: () => void;
}

function Advice({ details, onEdit }: Omit<Props, 'events'>) {
  const { device, canChange, supportsOtaa } = details;
  const tab = (name: string, label: string) => (
    <Button href={link(['devices', device.devEui], { tab: name })}>{label}</Button>
  );
  switch (device.state) {
    case 'ACTIVE':
      return null;
    case 'DISABLED':
      return (
        <Notice
          tone="warning"
          title="The device is disabled"
          action={canChange && <Button onClick={onEdit}>Change this</Button>}
        >
          The server ignores all its frames.
        </Notice>
      );
    case 'NO_KEYS':
      return (
        <Notice
          tone="bad"
          title="The device has no keys"
          action={canChange && tab('keys', 'Enter keys')}
        >
          {supportsOtaa
            ? 'It cannot join without its AppKey.'
            : 'Its uplinks are refused until it has a DevAddr and session keys.'}
        </Notice>
      );
    case 'NEVER_SEEN':
      return (
        <Notice
          title="No frame of this device has been accepted yet"
          action={tab('frames', 'See its frames')}
        >
          {nodeState.value === 'noquorum'
            ? 'A join or uplink that this node has stored counts when the majority is back.'
            : 'Switch it on near a gateway. If a frame arrives and is refused, the frame says why.'}
        </Notice>
      );
    case 'SILENT':
      return (
        <Notice
          tone="warning"
          title={`No frame for more than ${duration(details.silentAfter)}`}
          action={tab('frames', 'See its frames')}
        >
          If it shows no refused frames, check its battery and the gateways that heard it last.
        </Notice>
      );
    case 'JOINING':
      return (
        <Notice
          title={
            details.pendingSession
              ? 'It has joined, and has sent no uplink yet'
              : 'It has to join again'
          }
          action={tab('frames', 'See its frames')}
        >
          {details.pendingSession
            ? 'If it joins again and again, it does not hear the answer of the gateway.'
            : 'Its session has ended. Many devices join only after a restart.'}
        </Notice>
      );
  }
}

function Figures({ details, events }: Omit<Props, 'onEdit'>) {
  const { device, session, statusAt } = details;
  const uplink = events.query.data?.find(({ event }) => event === 'up');
  const best = uplink && bestReception(uplink);
  const isLow = device.battery === 'LOW';
  return (
    <div class="stats">
      <Stat
        label="Last seen"
        value={<Ago time={device.lastSeenAt} />}
        note={session?.lastUplinkAt && `FCnt ${number(session.fCntUp - 1)} at DR${session.dr}`}
      />
      <Stat
        label="Signal"
        value={best ? measure(best.rssi, 'dBm') : '–'}
        note={best ? `SNR ${measure(best.snr, 'dB')}` : 'No recent uplink'}
      />
      <Stat
        label="Battery"
        value={batteryText(device)}
        tone={isLow ? 'bad' : 'neutral'}
        note={
          statusAt ? (
            <>
              {isLow ? 'Low, reported' : 'Reported'} <Ago time={statusAt} />
            </>
          ) : (
            'Not reported'
          )
        }
      />
      <Stat
        label="Queued downlinks"
        value={number(device.queued)}
        note={details.queueStatus}
        href={link(['devices', device.devEui], { tab: 'downlinks' })}
      />
    </div>
  );
}

function Registration({ details: { device: summary, region } }: { details: Details }) {
  const params = { path: { devEui: summary.devEui } };
  const read = useQuery((signal) => api.GET('/api/devices/{devEui}', { params, signal }), [params]);
  const query = {
    limit: GROUPS_SHOWN,
    applicationId: summary.applicationId,
    devEui: summary.devEui,
  };
  const groups = useQuery(
    (signal) => api.GET('/api/multicast-groups', { params: { query }, signal }),
    [query],
  );
  const groupLinks = (groups.data?.result ?? []).map(({ id, name }) => (
    <NameLink key={id} name={name} href={link(['multicast', id])} />
  ));
  const among = (filter: Record<string, string>, name: string) => (
    <a href={link(['devices'], filter)}>
      <Name value={name} />
    </a>
  );
  return (
    <Loaded query={read}>
      {({ device, createdAt }) => (
        <Facts
          facts={[
            ['Description', device.description && <Name key="text" value={device.description} />],
            ['DevEUI', <Hex key="eui" value={device.devEui} />],
            ['JoinEUI', /[^0]/.test(device.joinEui) && <Hex key="join" value={device.joinEui} />],
            ['DevAddr', summary.devAddr && <Hex key="address" value={summary.devAddr} />],
            [
              'Application',
              among({ applicationId: summary.applicationId }, summary.applicationName),
            ],
            [
              'Device profile',
              among({ deviceProfileId: summary.deviceProfileId }, summary.deviceProfileName),
            ],
            ['Region', region],
            ['Multicast groups', groupLinks.length > 0 && <span class="row">{groupLinks}</span>],
            ['Tags', Object.keys(device.tags).length > 0 && <Tags key="tags" tags={device.tags} />],
            ['Registered', createdAt && dateAndTime(createdAt)],
          ]}
        />
      )}
    </Loaded>
  );
}

export function Overview({ details, events, onEdit }: Props) {
  const { devEui } = details.device;
  const all = (
    <Button isSmall href={link(['devices', devEui], { tab: 'events' })}>
      All events
    </Button>
  );
  return (
    <>
      <Advice details={details} onEdit={onEdit} />
      {details.canChange && <DownlinkButtons device={details.device} />}
      <LatestValues device={details.device} />
      <Figures details={details} events={events} />
      <Note kind="device" id={devEui} canChange={details.canChange} />
      <div class="columns device-cards">
        <Card title="Signal">
          <SignalChart devEui={devEui} />
        </Card>
        <Card title="Registration">
          <Registration details={details} />
        </Card>
      </div>
      <Card title="Recent events" isFlush actions={events.newest > 0 && all}>
        <EventTable events={events} known={details.device.values} limit={EVENTS_SHOWN} />
      </Card>
    </>
  );
}
