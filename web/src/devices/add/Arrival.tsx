// Follows a new device from its registration to its first uplink, and says what stops it.
import { Circle, CircleCheck, LoaderCircle } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { api, type Schema } from '../../api/client.ts';
import { useQuery } from '../../api/useQuery.ts';
import { link } from '../../app/router.ts';
import { mayChangeDevices } from '../../app/session.ts';
import { sentence } from '../../text/format.ts';
import { hexOfBase64 } from '../../text/hex.ts';
import { Ago, Button, Hex, Loaded, Name, Notice } from '../../ui/index.ts';
import './arrival.css';
import { reversed } from './label.ts';

const EVERY_MS = 1_000;
const FRAMES_MAX = 20;

type Frame = Schema<'Frame'>;
type State = 'done' | 'waiting' | 'later';

const ICONS = { done: CircleCheck, waiting: LoaderCircle, later: Circle };

function Step(props: { state: State; title: string; children?: ComponentChildren }) {
  const Icon = ICONS[props.state];
  return (
    <li data-state={props.state}>
      <Icon size={20} class={props.state === 'waiting' ? 'spin' : undefined} aria-hidden="true" />
      <div class="stack tight">
        <strong>{props.title}</strong>
        {props.children}
      </div>
    </li>
  );
}

function Heard({ frame }: { frame: Frame }) {
  const [best] = frame.receptions;
  return (
    <span class="muted">
      <Ago time={frame.time} />
      {best && ', heard by '}
      {best && <Name value={best.gatewayName ?? best.gatewayId} />}
      {typeof best?.rssi === 'number' && ` at ${best.rssi} dBm`}
    </span>
  );
}

function Problem({ frame }: { frame: Frame }) {
  const isRefused = frame.outcome === 'refused';
  const { verdict, remedy } = (!isRefused && frame.answer) || frame;
  const what = frame.kind === 'join' ? 'join-request' : 'uplink';
  const title = isRefused ? `Its ${what} was refused` : 'The join-accept was not sent';
  const href = link(['devices', frame.devEui ?? ''], { tab: 'keys' });
  const keys = /key/i.test(remedy ?? '') && mayChangeDevices() && (
    <Button href={href}>Check the keys</Button>
  );
  return (
    <Notice tone="bad" title={title} action={keys}>
      <p>
        <bdi>{sentence(verdict)}</bdi> {remedy && sentence(remedy)}
      </p>
      <Heard frame={frame} />
    </Notice>
  );
}

function useFrames(devEui: string, isEnabled = true, everyMs = EVERY_MS) {
  const query = { devEui, limit: FRAMES_MAX };
  return useQuery((signal) => api.GET('/api/v1/frames', { params: { query }, signal }), [query], {
    everyMs,
    isEnabled,
  });
}

/** Tells of a device that is not registered, and has this DevEUI backwards. */
function Backwards({ devEui }: { devEui: string }) {
  const turned = reversed(devEui);
  const { data } = useFrames(turned, turned !== devEui, 3 * EVERY_MS);
  if (data?.frames[0]?.outcome !== 'unknown') return null;
  const href = link(['devices', 'new'], { devEui: turned });
  return (
    <Notice
      tone="warning"
      title="A device sends this DevEUI backwards"
      action={<Button href={href}>Add it that way</Button>}
    >
      It calls itself <Hex value={turned} />. Reverse the EUIs in its firmware, or add it as it is.
    </Notice>
  );
}

function Steps({ details, frames }: { details: Schema<'DeviceDetails'>; frames: Frame[] }) {
  const { device, createdAt, lastSeenAt } = details;
  const path = { id: device.deviceProfileId ?? '' };
  const profile = useQuery(
    (signal) => api.GET('/api/device-profiles/{id}', { params: { path }, signal }),
    [path],
  );
  const isOtaa = profile.data?.deviceProfile.supportsOtaa ?? true;
  const since = Date.parse(createdAt ?? '') || 0;
  const own = frames.filter((one) => Date.parse(one.time) >= since && one.outcome !== 'unknown');
  const taken = own.filter((one) => one.outcome !== 'refused');
  const joins = taken.filter((one) => one.kind === 'join' && one.outcome === 'accepted');
  const join = joins.find((one) => one.answer?.sent !== false);
  const uplink = taken.findLast((one) => one.kind === 'uplink');
  const hasSent = Boolean(uplink ?? (own.length === 0 && lastSeenAt));
  const hasJoined = !isOtaa || hasSent || join !== undefined;
  const [newest] = own;
  const isStopped = newest?.outcome === 'refused' || (newest === joins[0] && newest !== join);
  const problem = newest && isStopped && !hasSent && <Problem frame={newest} />;
  return (
    <ol class="arrival" aria-live="polite">
      <Step state="done" title="Registered">
        <span class="muted">
          {device.name !== device.devEui && <Name value={device.name} />}{' '}
          <Hex value={device.devEui} />
        </span>
      </Step>
      {isOtaa && hasJoined && (
        <Step state="done" title="Joined">
          {join && <Heard frame={join} />}
        </Step>
      )}
      {!hasJoined && (
        <Step state="waiting" title="Waiting for its join">
          {problem || <span class="muted">Switch the device on, or reset it, near a gateway.</span>}
          {!newest && <Backwards devEui={device.devEui} />}
        </Step>
      )}
      {hasSent ? (
        <Step state="done" title="First uplink received">
          {uplink && <Heard frame={uplink} />}
          {uplink?.data && (
            <span>
              Port {uplink.fPort}: <Hex value={hexOfBase64(uplink.data)} />
            </span>
          )}
        </Step>
      ) : (
        <Step state={hasJoined ? 'waiting' : 'later'} title="Waiting for its first uplink">
          {hasJoined && problem}
          {joins.length > 1 && join && (
            <Notice tone="warning" title="It keeps joining">
              The device may not hear the join-accept. Check its region and its antenna.
            </Notice>
          )}
        </Step>
      )}
    </ol>
  );
}

export function Arrival({ devEui }: { devEui: string }) {
  const device = useQuery(
    (signal) => api.GET('/api/devices/{devEui}', { params: { path: { devEui } }, signal }),
    [devEui],
  );
  const frames = useFrames(devEui, device.data !== undefined);
  return (
    <Loaded query={device}>
      {(details) => (
        <Loaded query={frames}>{(page) => <Steps details={details} frames={page.frames} />}</Loaded>
      )}
    </Loaded>
  );
}
