// The dialogs that move or delete a selection: a dry run first, then the change with its progress.
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { type ApiError, api, call, toApiError } from '../api/client.ts';
import { tern } from '../text/command.ts';
import { count, number, sentence } from '../text/format.ts';
import {
  ApplicationField,
  Button,
  CheckField,
  Dialog,
  Form,
  Hex,
  Meter,
  Notice,
  ProfileField,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import {
  batches,
  collect,
  type Progress,
  type Report,
  type Selection,
  type Send,
  START,
  sizeOf,
  sourceOf,
  withoutMissing,
} from './batch.ts';

const REFUSED_SHOWN = 5;
/** A deletion of more devices than this asks for their number. */
const UNTYPED_MAX = 10;
/** A longer list makes the command line unreadable. */
const NAMED_MAX = 20;

interface Props {
  selection: Selection;
  /** Called when devices have been changed. */
  onChanged: () => void;
  onClose: () => void;
}

interface Preview {
  key?: string;
  step?: string;
  done?: number;
  result?: { devEuis: string[]; report: Report };
  error?: ApiError;
}

/** Makes the dry run anew for each `key`. An empty key waits. */
function usePreview(selection: Selection, send: Send, key: string): Preview {
  const [preview, setPreview] = useState<Preview>({});
  const collected = useRef<string[] | undefined>(undefined);
  const latestSend = useRef(send);
  latestSend.current = send;
  useEffect(() => {
    if (!key) return;
    const abort = new AbortController();
    const show = (next: Preview) => abort.signal.aborted || setPreview({ key, ...next });
    const run = async () => {
      const onProgress = (done: number) => show({ step: 'Listing the devices', done });
      collected.current ??= await collect(selection, abort.signal, onProgress);
      const devEuis = collected.current;
      let report = START;
      for await (report of batches(devEuis, START, (batch) => latestSend.current(batch, true))) {
        if (abort.signal.aborted) return;
        show({ done: report.done });
      }
      show({ result: { devEuis, report } });
    };
    run().catch((error) => show({ error: toApiError(error) }));
    return () => abort.abort();
  }, [selection, key]);
  return preview.key === key ? preview : {};
}

function Working({ step, done, total }: { step: string; done: number; total: number }) {
  return (
    <div class="stack tight">
      <span class="muted">{`${step}: ${number(done)} of ${number(total)}`}</span>
      <Meter label={step} value={done} max={total} />
    </div>
  );
}

/** The first of the devices that stay as they are, each with the reason. */
function Refused({ refused }: Pick<Report, 'refused'>) {
  if (refused.length === 0) return null;
  const rest = refused.length - REFUSED_SHOWN;
  return (
    <Notice tone="warning" title={`${count(refused.length, 'device')} refused`}>
      {refused.slice(0, REFUSED_SHOWN).map(({ devEui, reason }) => (
        <p key={devEui}>
          <Hex value={devEui} /> {sentence(reason)}
        </p>
      ))}
      {rest > 0 && <p>{`And ${number(rest)} more.`}</p>}
    </Notice>
  );
}

type Verb = 'Move' | 'Delete';

/** "744 devices deleted, 256 gone already". */
function outcome(verb: Verb, { changed, unchanged }: Report): string {
  const already = `, ${number(unchanged)} ${verb === 'Move' ? 'there' : 'gone'} already`;
  return `${count(changed, 'device')} ${verb.toLowerCase()}d${unchanged > 0 ? already : ''}`;
}

/** Sends the batches. After an error it goes on where it stopped; closing the dialog stops it. */
function useRun(send: Send, verb: Verb, { onChanged, onClose }: Props) {
  const [progress, setProgress] = useState<Progress>();
  const isOpen = useRef(true);
  useEffect(
    () => () => {
      isOpen.current = false;
    },
    [],
  );
  const isInDoubt = useRef(false);
  const write = async (batch: string[]) => {
    const report = await send(batch, false);
    const wasRepeated = isInDoubt.current;
    isInDoubt.current = false;
    return wasRepeated && verb === 'Delete' ? withoutMissing(report) : report;
  };
  const run = async (devEuis: string[]) => {
    let sum = progress ?? START;
    setProgress(sum);
    const told = () => outcome(verb, sum);
    try {
      for await (sum of batches(devEuis, sum, write)) {
        setProgress(sum);
        onChanged();
        if (!isOpen.current) break;
      }
    } catch (error) {
      isInDoubt.current ||= toApiError(error).isInDoubt;
      if (!isOpen.current) toast(`${told()}, then: ${toApiError(error).message}`, 'bad');
      throw error;
    }
    const left = devEuis.length - sum.done;
    if (left > 0) return toast(`Stopped: ${told()}, ${number(left)} left as they were`, 'bad');
    if (sum.refused.length > 0 && isOpen.current) return;
    toast(told());
    if (isOpen.current) onClose();
  };
  return { progress, run };
}

interface BatchProps extends Props {
  verb: Verb;
  send: Send;
  /** Names what `send` does; empty while the form is incomplete. */
  target: string;
  command: string | undefined;
  /** Says in words what the dry run has found. */
  outlook: (report: Report) => string;
  children?: ComponentChildren;
}

function BatchDialog(props: BatchProps) {
  const { selection, verb, send, target, onClose } = props;
  const { result, error, step = 'Checking', done = 0 } = usePreview(selection, send, target);
  const { progress, run } = useRun(send, verb, props);
  const [typed, setTyped] = useState('');
  const total = result?.devEuis.length ?? sizeOf(selection);
  const changed = result?.report.changed ?? 0;
  const title = `${verb} ${count(total, 'device')}`;
  if (progress?.done === total) {
    return (
      <Dialog title={title} onClose={onClose}>
        <p>{`${outcome(verb, progress)}.`}</p>
        <Refused refused={progress.refused} />
        <div class="row">
          <Button onClick={onClose}>Done</Button>
        </div>
      </Dialog>
    );
  }
  const asksNumber = verb === 'Delete' && changed > UNTYPED_MAX;
  return (
    <Dialog title={title} onClose={onClose}>
      <Form
        submit={changed > 0 ? `${verb} ${count(changed, 'device')}` : verb}
        isDangerous={verb === 'Delete'}
        isDisabled={changed === 0 || (asksNumber && typed.replace(/\D/g, '') !== String(changed))}
        command={props.command}
        onSubmit={() => run(result?.devEuis ?? [])}
        onCancel={onClose}
      >
        <fieldset class="stack" disabled={progress !== undefined}>
          {props.children}
          {target && !result && !error && <Working step={step} done={done} total={total} />}
          {error && (
            <Notice tone="bad" title="The preview has failed, and nothing was changed" isAlert>
              {sentence(error.message)}
            </Notice>
          )}
          {result && <p role="status">{props.outlook(result.report)}</p>}
          {result && <Refused refused={result.report.refused} />}
          {asksNumber && (
            <TextField label={`Type “${changed}” to confirm`} value={typed} onChange={setTyped} />
          )}
        </fieldset>
        {progress && <Working step="Done" done={progress.done} total={total} />}
      </Form>
    </Dialog>
  );
}

function named({ devices }: Selection): readonly string[] {
  return 'total' in devices || devices.length > NAMED_MAX ? ['DEVICE...'] : devices;
}

function moveOutlook({ changed, unchanged, warnings }: Report): string {
  const there = unchanged > 0 ? ` Already there: ${number(unchanged)}.` : '';
  if (changed === 0) return `No device will move.${there}`;
  const moves = `${count(changed, 'device')} will move. Sessions and queued downlinks are kept.`;
  return [moves, ...warnings].join(' ') + there;
}

export function MoveDialog(props: Props) {
  const { tenant } = props.selection;
  const fromApplicationId = sourceOf(props.selection);
  const { values, bind } = useValues({
    hasApplication: true,
    hasProfile: false,
    applicationId: '',
    deviceProfileId: '',
  });
  const applicationId = values.hasApplication ? values.applicationId : '';
  const deviceProfileId = values.hasProfile ? values.deviceProfileId : '';
  const isComplete =
    values.hasApplication === (applicationId !== '') &&
    values.hasProfile === (deviceProfileId !== '');
  const send: Send = (devEuis, dryRun) =>
    call(
      api.POST('/api/v1/devices/move-many', {
        body: { devEuis, fromApplicationId, applicationId, deviceProfileId, dryRun },
      }),
    );
  const options = { application: applicationId, profile: deviceProfileId };
  const target = isComplete ? applicationId + deviceProfileId : '';
  return (
    <BatchDialog
      {...props}
      verb="Move"
      send={send}
      target={target}
      command={target ? tern('device move', named(props.selection), options) : undefined}
      outlook={moveOutlook}
    >
      <CheckField label="To another application" {...bind('hasApplication')} />
      {values.hasApplication && (
        <ApplicationField
          tenant={tenant}
          hint="Events then go to the MQTT topics of this application."
          {...bind('applicationId')}
        />
      )}
      <CheckField label="To another device profile" {...bind('hasProfile')} />
      {values.hasProfile && <ProfileField tenant={tenant} {...bind('deviceProfileId')} />}
    </BatchDialog>
  );
}

function deleteOutlook({ changed, activated, queued }: Report): string {
  if (changed === 0) return 'No device will be deleted.';
  const lost = ['all keys'];
  if (activated > 0) lost.push(count(activated, 'session'));
  if (queued > 0) lost.push(count(queued, 'queued downlink'));
  const all = new Intl.ListFormat('en').format(lost);
  return `${count(changed, 'device')} will be deleted, with ${all}. This cannot be undone.`;
}

export function DeleteDialog(props: Props) {
  const fromApplicationId = sourceOf(props.selection);
  return (
    <BatchDialog
      {...props}
      verb="Delete"
      send={(devEuis, dryRun) =>
        call(
          api.POST('/api/v1/devices/delete-many', { body: { devEuis, fromApplicationId, dryRun } }),
        )
      }
      target="delete"
      command={tern('device delete', named(props.selection))}
      outlook={deleteOutlook}
    />
  );
}
