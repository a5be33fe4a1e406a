// Queues a downlink, and follows each one from the queue to its acknowledgement.
import { Send, X } from 'lucide-preact';
import { useRef, useState } from 'preact/hooks';
import { api, call } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { useQuery } from '../api/useQuery.ts';
import { mayChange } from '../codecs/codec.ts';
import type { Open } from '../manage/parts.tsx';
import { useDialog } from '../manage/parts.tsx';
import { useProfile } from '../manage/queries.ts';
import { tern } from '../text/command.ts';
import { count, sentence } from '../text/format.ts';
import { hexOfBase64 } from '../text/hex.ts';
import { isSame } from '../text/merge.ts';
import {
  Ago,
  Badge,
  Button,
  Card,
  CheckField,
  Choice,
  ConfirmDialog,
  Empty,
  Form,
  Hex,
  Loaded,
  Notice,
  NumberField,
  TextField,
  type Tone,
  toast,
  useValues,
} from '../ui/index.ts';
import { DownlinkButtons, SaveDialog } from '../values/SavedDownlinks.tsx';
import { type Delivery, deliveries, type Stage } from './delivery.ts';
import { type Attempt, type Content, enqueue, newAttempt } from './enqueue.ts';
import type { Events } from './events.ts';
import { type Format, payloadOf } from './payload.ts';
import type { Details } from './state.tsx';

const CONTENTS_MAX = 1_000;

const FORMATS = [
  ['hex', 'Hex'],
  ['text', 'Text'],
  ['base64', 'Base64'],
  ['object', 'Object'],
] as const;

const HELP: Record<Format, [example: string, hint: string]> = {
  hex: ['01 ff', 'Bytes in hexadecimal.'],
  text: ['open', 'Sent as UTF-8.'],
  base64: ['Af8=', 'Bytes in base64.'],
  object: ['{"open": true}', 'JSON for the device’s codec, which can also choose the port.'],
};

const STAGES: Record<Stage, [label: string, tone: Tone, meaning: string]> = {
  waiting: ['Queued', 'neutral', 'It waits for an uplink: the device listens only after one.'],
  sending: ['Being sent', 'info', 'It is on its way to a gateway.'],
  awaitsAck: ['Sent', 'info', 'The device can acknowledge it with its next uplink.'],
  sent: ['Sent', 'good', 'A gateway has sent it.'],
  acknowledged: ['Acknowledged', 'good', 'The device has received it.'],
  lost: ['Not acknowledged', 'bad', 'The device may not have received it. It is not sent again.'],
  dropped: ['Dropped', 'bad', ''],
};

/** Events name a downlink only by its id, so the page remembers those that it has seen queued. */
const contents = new Map<string, Content>();

function remember(id: string, content: Content): void {
  contents.set(id, content);
  const [oldest] = contents.keys();
  if (contents.size > CONTENTS_MAX && oldest) contents.delete(oldest);
}

function QueueForm({ device, open }: { device: Details['device']; open: Open }) {
  const { devEui, deviceProfileId } = device;
  const profile = useProfile(deviceProfileId).data?.deviceProfile;
  const { values, bind } = useValues({
    format: 'hex' as Format,
    data: '',
    fPort: 1,
    confirmed: false,
  });
  const { format, fPort, confirmed } = values;
  const payload = payloadOf(format, values.data);
  const content = payload instanceof Error ? undefined : { fPort, confirmed, ...payload };
  const hex = content && hexOfBase64(content.data);
  const typed = values.data;
  const option = {
    hex: { hex: hex ?? typed },
    text: { hex },
    base64: { base64: content?.data ?? typed },
    object: { object: typed },
  }[format];
  const [example, hint] = HELP[format];
  const attempt = useRef<Attempt | undefined>(undefined);
  const [queued, setQueued] = useState<Content>();
  const isQueued = queued !== undefined && isSame(queued, content);
  const send = async () => {
    if (!content) throw payload;
    if (!attempt.current || !isSame(attempt.current.content, content)) {
      attempt.current = newAttempt(content);
    }
    remember(attempt.current.id, content);
    await enqueue(devEui, attempt.current);
    attempt.current = undefined;
    setQueued(content);
    toast('The downlink is queued');
  };
  // The same downlink again has a button of its own, so that it is never queued by a slip.
  const repeat = useAction(send);
  const again = isQueued && (
    <Button isBusy={repeat.isBusy} onClick={repeat.run}>
      Queue it once more
    </Button>
  );
  const save = content && typed && profile && mayChange(profile) && (
    <Button
      kind="quiet"
      onClick={() =>
        open((close) => <SaveDialog profileId={profile.id} content={content} onClose={close} />)
      }
    >
      Save as button
    </Button>
  );
  return (
    <Form
      submit="Queue downlink"
      onSubmit={async () => (isQueued ? toast('This downlink has been queued already') : send())}
      actions={
        <>
          {again}
          {save}
        </>
      }
      command={tern('queue push', [devEui], { fport: fPort, ...option, confirmed })}
    >
      <Choice label="Format" options={FORMATS} {...bind('format')} />
      <TextField
        label="Payload"
        isCode
        placeholder={example}
        rows={format === 'object' ? 3 : 1}
        hint={hex ? count(hex.length / 2, 'byte') : hint}
        {...bind('data')}
      />
      <NumberField label="Port" min={1} max={223} isRequired {...bind('fPort')} />
      <CheckField label="Confirmed" hint="The device must acknowledge it." {...bind('confirmed')} />
      {isQueued && repeat.error && (
        <Notice tone="bad" isAlert>
          {sentence(repeat.error.message)}
        </Notice>
      )}
    </Form>
  );
}

const isClassA = ({ session }: Details) => !session || session.classEnabled === 'CLASS_A';

function Row({ delivery, details }: { delivery: Delivery; details: Details }) {
  const { id, stage, time, problem, local } = delivery;
  const [label, tone, usual] = STAGES[stage];
  const waitsInBOrC = stage === 'waiting' && !isClassA(details);
  const meaning = waitsInBOrC
    ? details.queueStatus && sentence(`The queue ${details.queueStatus.replace(/^W/, 'w')}`)
    : usual;
  const content = contents.get(id);
  const params = { path: { devEui: details.device.devEui, id } };
  const cancel = useAction(() =>
    call(api.DELETE('/api/v1/devices/{devEui}/queue/{id}', { params })),
  );
  return (
    <li class="stack tight">
      <div class="row spread">
        <div class="row">
          <Badge tone={tone}>{label}</Badge>
          {local && <Badge tone={tone}>only on this node</Badge>}
          {local === 'WAITS_FOR_QUORUM' && <Badge tone={tone}>waits for a majority</Badge>}
          {content?.data && <Hex value={hexOfBase64(content.data)} />}
          <span class="muted">
            {content
              ? `port ${content.fPort}${content.confirmed ? ', confirmed' : ''}`
              : `id ${id.slice(0, 8)}`}
          </span>
        </div>
        {stage === 'waiting' && details.canChange ? (
          <Button kind="quiet" isSmall icon={X} isBusy={cancel.isBusy} onClick={cancel.run}>
            Remove
          </Button>
        ) : (
          time && <Ago time={time} />
        )}
      </div>
      <span class="muted small">{`${problem ? sentence(problem) : ''} ${meaning}`}</span>
      {cancel.error && (
        <Notice tone="bad" isAlert>
          {sentence(cancel.error.message)}
        </Notice>
      )}
    </li>
  );
}

function EmptyQueue({ devEui, waiting }: { devEui: string; waiting: number }) {
  const [isOpen, setOpen] = useState(false);
  const flush = async () => {
    await call(api.DELETE('/api/devices/{devEui}/queue', { params: { path: { devEui } } }));
    toast('The queue is emptied');
  };
  return (
    <>
      <Button isSmall onClick={() => setOpen(true)}>
        Empty the queue
      </Button>
      {isOpen && (
        <ConfirmDialog
          title="Empty the queue"
          confirm="Empty"
          command={tern('queue flush', [devEui])}
          onConfirm={flush}
          onClose={() => setOpen(false)}
        >
          <p>{`This drops ${count(waiting, 'downlink')}. One that is being sent stays.`}</p>
        </ConfirmDialog>
      )}
    </>
  );
}

export function Downlinks({ details, events }: { details: Details; events: Events }) {
  const { devEui } = details.device;
  const [dialog, open] = useDialog();
  const queue = useQuery(
    (signal) => api.GET('/api/devices/{devEui}/queue', { params: { path: { devEui } }, signal }),
    [devEui, events.newest],
    { keepsPrevious: true, everyMs: 3_000 },
  );
  const items = queue.data?.result ?? [];
  for (const item of items) remember(item.id, item);
  const all = deliveries(items, events.query.data ?? []);
  const waiting = all.filter(({ stage }) => stage === 'waiting').length;
  return (
    <div class="columns">
      {details.canChange && (
        <Card title="New downlink">
          <DownlinkButtons device={details.device} />
          <QueueForm device={details.device} open={open} />
          {dialog}
        </Card>
      )}
      <Card
        title="Queued and recent downlinks"
        isFlush
        actions={
          details.canChange && waiting > 1 && <EmptyQueue devEui={devEui} waiting={waiting} />
        }
      >
        <Loaded query={queue}>
          {() =>
            all.length === 0 ? (
              <Empty icon={Send} title="No downlinks">
                {isClassA(details)
                  ? 'A queued downlink is sent after the next uplink of the device.'
                  : 'A queued downlink is sent as soon as the device listens.'}
              </Empty>
            ) : (
              <ul class="list" aria-label="Downlinks" aria-live="polite">
                {all.map((delivery) => (
                  <Row key={delivery.id} delivery={delivery} details={details} />
                ))}
              </ul>
            )
          }
        </Loaded>
      </Card>
    </div>
  );
}
