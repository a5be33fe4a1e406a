// The payload codec of a profile: its form beside its trial, or only its text for a reader.
import { FileCode, History } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { type Schema, toApiError } from '../api/client.ts';
import { tern } from '../text/command.ts';
import { Button, Card, Facts, Form, Notice, SelectField, toast } from '../ui/index.ts';
import {
  type Codec,
  mayChange,
  RUNTIMES,
  runtimeName,
  type ScriptError,
  TEMPLATE,
} from './codec.ts';
import { isOnlyInMemory } from './drafts.ts';
import { RedecodeDialog } from './Redecode.tsx';
import { ScriptField } from './ScriptField.tsx';
import { Trial } from './Trial.tsx';
import { DiscardDraft, UnsavableDraft } from './Unsaved.tsx';
import { useCodecEdit } from './useCodecEdit.ts';

type Props = { details: Schema<'DeviceProfileDetails'> };

function Saved({ label, codec }: { label: string; codec: Codec }) {
  const { payloadCodecRuntime: runtime, payloadCodecScript: script } = codec;
  if (runtime === 'JS') return <ScriptField label={label} value={script} />;
  return <Facts facts={[['Saved codec', runtimeName(runtime)]]} />;
}

function Conflict({ theirs, onKeep }: { theirs: Codec; onKeep: () => void }) {
  const keep = <Button onClick={onKeep}>Keep mine</Button>;
  return (
    <>
      <Notice tone="warning" title="Somebody else has changed this codec" action={keep} isAlert>
        Yours is not saved. Copy what you need from theirs, then keep yours and save it, or discard
        your changes.
      </Notice>
      <Saved label="Their script" codec={theirs} />
    </>
  );
}

function DraftState({ id, isChanged }: { id: string; isChanged: boolean }) {
  if (isOnlyInMemory(id)) {
    return (
      <Notice tone="warning" isAlert>
        This browser has no room to keep your changes. Save them before you close or reload the
        page.
      </Notice>
    );
  }
  const text = isChanged
    ? 'Not saved yet. This browser keeps your changes.'
    : 'No unsaved changes.';
  return <p class="muted small">{text}</p>;
}

/** The server ends the reason why a script does not compile with its line. */
function compileError(thrown: unknown, script: string): ScriptError | undefined {
  const reason = toApiError(thrown).fields.payloadCodecScript ?? '';
  const [, message, line] = /^[^:]*: (.*) \(line (\d+)\)$/s.exec(reason) ?? [];
  return message ? { script, message, line: Number(line) } : undefined;
}

function Editable({ details }: Props) {
  const { id } = details.deviceProfile;
  const edit = useCodecEdit(details);
  const { payloadCodecRuntime: runtime, payloadCodecScript: script } = edit.codec;
  const [error, setError] = useState<ScriptError>();
  const [isRedecoding, setRedecoding] = useState(false);
  const setScript = (payloadCodecScript: string) => edit.change({ payloadCodecScript });
  const save = async () => {
    try {
      if (await edit.save()) toast('The codec is saved.');
    } catch (thrown) {
      const found = compileError(thrown, script);
      setError(found);
      throw found
        ? new Error(`The codec was not saved: line ${found.line} did not compile`)
        : thrown;
    }
  };
  const actions = (
    <>
      {runtime === 'JS' && !script.trim() && (
        <Button icon={FileCode} onClick={() => setScript(TEMPLATE)}>
          Insert a template
        </Button>
      )}
      {edit.stored.payloadCodecRuntime !== 'NONE' && (
        <Button icon={History} onClick={() => setRedecoding(true)}>
          Decode again
        </Button>
      )}
    </>
  );
  const codec = runtime === 'JS' ? 'codec.js' : runtime.toLowerCase().replace('_', '-');
  return (
    <div class={runtime === 'JS' ? 'columns codec' : 'columns'}>
      <Card title="Payload codec" actions={edit.isChanged && <DiscardDraft id={id} />}>
        <Form
          submit="Save codec"
          onSubmit={save}
          isDisabled={edit.hasConflict}
          actions={actions}
          command={tern('profile update', [id], { codec })}
        >
          <SelectField<string>
            label="Codec"
            options={RUNTIMES}
            value={runtime}
            onChange={(payloadCodecRuntime) => edit.change({ payloadCodecRuntime })}
          />
          {runtime === 'JS' && (
            <ScriptField label="Script" value={script} onChange={setScript} error={error} />
          )}
          {edit.hasConflict && <Conflict theirs={edit.stored} onKeep={edit.keepMine} />}
          <DraftState id={id} isChanged={edit.isChanged} />
        </Form>
      </Card>
      {isRedecoding && <RedecodeDialog profileId={id} onClose={() => setRedecoding(false)} />}
      {runtime !== 'NONE' && <Trial profileId={id} codec={edit.codec} onError={setError} />}
    </div>
  );
}

export function CodecEditor({ details }: Props) {
  const profile = details.deviceProfile;
  if (mayChange(profile)) return <Editable key={profile.id} details={details} />;
  return (
    <>
      <Card title="Payload codec">
        <p class="muted">You can read this codec, but not change it.</p>
        <Saved label="Script" codec={profile} />
      </Card>
      <UnsavableDraft id={profile.id} />
    </>
  );
}
