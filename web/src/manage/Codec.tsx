// The payload codec of a profile: its editor, and trials on typed bytes or on a device's uplinks.
import { History, Play } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { tern } from '../text/command.ts';
import { sentence } from '../text/format.ts';
import { base64OfHex, hexOfBase64, parsePayload } from '../text/hex.ts';
import {
  Button,
  Card,
  Code,
  Form,
  Notice,
  NumberField,
  SelectField,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { RedecodeDialog } from './Redecode.tsx';

const RUNTIMES = [
  ['NONE', 'None'],
  ['CAYENNE_LPP', 'Cayenne LPP'],
  ['JS', 'JavaScript'],
] as const;
const INPUTS = [
  ['bytes', 'Bytes to decode'],
  ['uplinks', 'The last uplinks of a device'],
  ['object', 'An object to encode'],
] as const;
const UPLINKS_TRIED = 5;

type Details = Schema<'DeviceProfileDetails'>;
type Codec = Pick<Schema<'DeviceProfile'>, 'payloadCodecRuntime' | 'payloadCodecScript'>;
type Input = { fPort: number; data?: string; object?: Record<string, unknown>; devEui?: string };
type Typed = { kind: (typeof INPUTS)[number][0]; text: string; fPort: number };
type Tried = { input: Input; result: Schema<'CodecResult'> };

export const runtimeName = (runtime: string) => RUNTIMES.find(([one]) => one === runtime)?.[1];

const codecOf = ({ deviceProfile: { payloadCodecRuntime, payloadCodecScript } }: Details) => ({
  payloadCodecRuntime,
  payloadCodecScript,
});

async function inputsOf({ kind, text, fPort }: Typed): Promise<Input[]> {
  if (kind === 'object') return [{ fPort, object: JSON.parse(text) }];
  if (kind === 'bytes') {
    const hex = parsePayload(text);
    if (hex === undefined) throw new Error('The payload must be whole bytes in hexadecimal');
    return [{ fPort, data: base64OfHex(hex) }];
  }
  const devEui = text.trim();
  const query = { devEui, event: 'up', newestFirst: true, limit: UPLINKS_TRIED } as const;
  const { events } = devEui
    ? await call(api.GET('/api/v1/events', { params: { query } }))
    : { events: [] };
  const inputs = events
    .map(({ body }) => ({ devEui, fPort: Number(body.fPort), data: String(body.data) }))
    .filter((input) => input.fPort > 0);
  if (inputs.length === 0) throw new Error('The latest events have no payload of this device');
  return inputs;
}

function Result({ input, result }: Tried) {
  const { object, data, fPort, error, line, warnings, console: lines } = result;
  const encoded = `${hexOfBase64(data ?? '')} on port ${fPort ?? input.fPort}`;
  return (
    <>
      {input.devEui && (
        <p class="mono">{`Port ${input.fPort}: ${hexOfBase64(input.data ?? '')}`}</p>
      )}
      {error === null ? (
        <Code text={object ? JSON.stringify(object, null, 2) : encoded} what="result" />
      ) : (
        <Notice tone="bad" title={line ? `Error in line ${line}` : 'Error'} isAlert>
          {error}
        </Notice>
      )}
      {warnings.length > 0 && (
        <Notice tone="warning" title="Warnings">
          {warnings.join('; ')}
        </Notice>
      )}
      {lines.length > 0 && <Code text={lines.join('\n')} what="console output" />}
    </>
  );
}

function Trial({ codec }: { codec: Codec }) {
  const { values, bind } = useValues<Typed>({ kind: 'bytes', text: '', fPort: 1 });
  const [tried, setTried] = useState<Tried[]>([]);
  const trial = useAction(async () => {
    setTried([]);
    const all: Tried[] = [];
    for (const input of await inputsOf(values)) {
      const body = { ...codec, ...input };
      all.push({ input, result: await call(api.POST('/api/v1/codecs/try', { body })) });
    }
    setTried(all);
  });
  const [label, placeholder] = {
    bytes: ['Payload', '01 ff'],
    uplinks: ['Device', 'DevEUI or name'],
    object: ['Object', '{"open": true}'],
  }[values.kind];
  return (
    <Card title="Try it">
      <div class="field-row">
        <SelectField label="Input" options={INPUTS} {...bind('kind')} />
        {values.kind !== 'uplinks' && (
          <NumberField label="Port" min={1} max={255} {...bind('fPort')} />
        )}
      </div>
      <TextField label={label ?? ''} placeholder={placeholder ?? ''} isCode {...bind('text')} />
      <div class="row">
        <Button icon={Play} isBusy={trial.isBusy} onClick={trial.run}>
          Run
        </Button>
      </div>
      {trial.error && (
        <Notice tone="bad" isAlert>
          {sentence(trial.error.message)}
        </Notice>
      )}
      {tried.map((one, at) => (
        <Result key={at} {...one} />
      ))}
    </Card>
  );
}

export function CodecEditor({ details }: { details: Details }) {
  const { deviceProfile, updatedAt } = details;
  const { id } = deviceProfile;
  const { values, bind } = useValues(codecOf(details));
  const [base, setBase] = useState(codecOf(details));
  const [isRedecoding, setRedecoding] = useState(false);
  const save = async () => {
    const stored = JSON.stringify(codecOf(details));
    if (stored !== JSON.stringify(base) && stored !== JSON.stringify(values)) {
      setBase(codecOf(details));
      throw new Error('Somebody else has changed this codec. Save again to replace theirs');
    }
    const params = { path: { id }, query: { ifUpdatedAt: updatedAt ?? '' } };
    const body = { deviceProfile: { ...deviceProfile, ...values } };
    await call(api.PUT('/api/device-profiles/{id}', { params, body }));
    setBase(values);
    toast('The codec is saved.');
  };
  const runtime = values.payloadCodecRuntime;
  const codec = runtime === 'JS' ? 'codec.js' : runtime.toLowerCase().replace('_', '-');
  return (
    <div class="columns">
      <Card title="Payload codec">
        <Form submit="Save codec" onSubmit={save} command={tern('profile update', [id], { codec })}>
          <SelectField<string> label="Codec" options={RUNTIMES} {...bind('payloadCodecRuntime')} />
          {runtime === 'JS' && (
            <TextField
              label="Script"
              hint="With decodeUplink, and encodeDownlink for commands."
              rows={18}
              isCode
              {...bind('payloadCodecScript')}
            />
          )}
        </Form>
        {base.payloadCodecRuntime !== 'NONE' && (
          <div class="row">
            <Button icon={History} onClick={() => setRedecoding(true)}>
              Decode anew
            </Button>
          </div>
        )}
      </Card>
      {isRedecoding && <RedecodeDialog profileId={id} onClose={() => setRedecoding(false)} />}
      {runtime !== 'NONE' && <Trial codec={values} />}
    </div>
  );
}
