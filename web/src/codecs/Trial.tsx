// Runs a codec, saved or not, on typed bytes, on a device's last uplinks or on an object.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { bytesOf, objectOf } from '../devices/payload.ts';
import { hexOfBase64 } from '../text/hex.ts';
import { isSame } from '../text/merge.ts';
import {
  Ago,
  Card,
  Code,
  Form,
  Hex,
  Name,
  Notice,
  NumberField,
  SearchBox,
  SelectField,
  TextField,
  useValues,
} from '../ui/index.ts';
import type { Codec, ScriptError } from './codec.ts';

const INPUTS = [
  ['bytes', 'Bytes to decode'],
  ['uplinks', 'A device’s last uplinks'],
  ['object', 'An object to encode'],
] as const;
const UPLINKS_TRIED = 5;
/** More than are tried, because some uplinks carry only MAC commands. */
const UPLINKS_READ = 50;
const DEVICES_OFFERED = 50;

type Input = {
  fPort: number;
  data?: string;
  object?: Record<string, unknown>;
  devEui?: string;
  time?: string;
};
type Typed = { kind: (typeof INPUTS)[number][0]; hex: string; json: string; fPort: number };
type Tried = { input: Input; result: Schema<'CodecResult'> };

async function inputsOf({ kind, hex, json, fPort }: Typed, devEui: string): Promise<Input[]> {
  if (kind === 'object') return [{ fPort, object: objectOf(json) }];
  if (kind === 'bytes') return [{ fPort, data: bytesOf('hex', hex) }];
  if (!devEui) throw new Error('Choose a device that has this profile');
  const query = { devEui, event: 'up', newestFirst: true, limit: UPLINKS_READ } as const;
  const { events } = await call(api.GET('/api/v1/events', { params: { query } }));
  const inputs = events
    .map(({ body }) => ({
      devEui,
      fPort: Number(body.fPort),
      data: String(body.data ?? ''),
      time: String(body.time),
    }))
    .filter((input) => input.fPort > 0);
  if (inputs.length === 0) throw new Error('The latest events have no payload of this device');
  return inputs.slice(0, UPLINKS_TRIED);
}

function Result({ input, result }: Tried) {
  const { object, data, fPort, error, line, warnings, console: lines } = result;
  const encoded = `${hexOfBase64(data ?? '')} on port ${fPort ?? input.fPort}`;
  return (
    <div class="stack tight">
      {input.time && (
        <p>
          <Hex value={hexOfBase64(input.data ?? '')} /> on port {input.fPort},{' '}
          <Ago time={input.time} />
        </p>
      )}
      {error === null ? (
        <Code text={object ? JSON.stringify(object, null, 2) : encoded} what="result" />
      ) : (
        <Notice tone="bad" title={line ? `Error in line ${line}` : 'Error'}>
          <Name value={error} />
        </Notice>
      )}
      {warnings.length > 0 && (
        <Notice tone="warning" title="Warnings">
          <Name value={warnings.join('; ')} />
        </Notice>
      )}
      {lines.length > 0 && <Code text={lines.join('\n')} what="console output" />}
    </div>
  );
}

/** Offers the profile's devices, beginning with the one that was heard last. */
function useDeviceField(deviceProfileId: string, isEnabled: boolean) {
  const [search, setSearch] = useState('');
  const [chosen, setChosen] = useState<readonly [devEui: string, name: string]>();
  const query = {
    deviceProfileId,
    search,
    limit: DEVICES_OFFERED,
    orderBy: 'LAST_SEEN_AT',
    orderByDesc: true,
  };
  const { data, error } = useQuery(
    (signal) => api.GET('/api/devices', { params: { query }, signal }),
    [query],
    { isEnabled, everyMs: Number.POSITIVE_INFINITY },
  );
  const options = (data?.result ?? []).map(({ devEui, name }) => [devEui, name] as const);
  if (chosen && !options.some(([one]) => one === chosen[0])) options.unshift(chosen);
  const devEui = (chosen ?? options[0])?.[0] ?? '';
  const choose = (wanted: string) => setChosen(options.find(([one]) => one === wanted));
  const field = (
    <div class="stack tight">
      <SelectField<string>
        label="Device"
        options={devEui ? options : [['', data ? 'There is none' : 'Loading…']]}
        value={devEui}
        onChange={choose}
        error={error?.message}
      />
      {(search !== '' || (data?.totalCount ?? 0) > DEVICES_OFFERED) && (
        <SearchBox label="Search devices" value={search} onChange={setSearch} />
      )}
    </div>
  );
  return { devEui, field, choose };
}

interface Props {
  profileId: string;
  codec: Codec;
  /** Gets the first error of a run that names a line. */
  onError: (error: ScriptError | undefined) => void;
}

export function Trial({ profileId, codec, onError }: Props) {
  const { values, bind } = useValues<Typed>({ kind: 'bytes', hex: '', json: '', fPort: 1 });
  const { kind } = values;
  const device = useDeviceField(profileId, kind === 'uplinks');
  const [last, setLast] = useState<{ codec: Codec; tried: Tried[] }>();
  const run = async () => {
    setLast(undefined);
    // The choice must stay when another device is heard.
    device.choose(device.devEui);
    const tried: Tried[] = [];
    for (const input of await inputsOf(values, device.devEui)) {
      const { time: _, ...payload } = input;
      const body = { ...codec, ...payload };
      tried.push({ input, result: await call(api.POST('/api/v1/codecs/try', { body })) });
    }
    setLast({ codec, tried });
    const { line, error } = tried.find(({ result }) => result.line)?.result ?? {};
    onError(line && error ? { script: codec.payloadCodecScript, line, message: error } : undefined);
  };
  return (
    <Card title="Try it">
      <Form submit="Run" onSubmit={run}>
        <SelectField label="Input" options={INPUTS} {...bind('kind')} />
        {kind === 'bytes' && (
          <TextField label="Payload" placeholder="00 d7" isCode {...bind('hex')} />
        )}
        {kind === 'object' && (
          <TextField label="Object" placeholder='{"open": true}' isCode {...bind('json')} />
        )}
        {kind === 'uplinks' ? (
          device.field
        ) : (
          <NumberField label="Port" min={1} max={255} {...bind('fPort')} />
        )}
      </Form>
      <div class="stack" aria-live="polite">
        {last && !isSame(last.codec, codec) && (
          <p class="muted">The codec has changed since this run.</p>
        )}
        {last?.tried.map((one, at) => (
          <Result key={at} {...one} />
        ))}
      </div>
    </Card>
  );
}
