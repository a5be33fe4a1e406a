// The dialog that sets the root keys of a device. A key that is left empty stays as it is.
import { api, call } from '../api/client.ts';
import { keyPlaceholders, tern } from '../text/command.ts';
import { Dialog, digits, Form, TextField, toast, useValues } from '../ui/index.ts';
import type { Details } from './state.tsx';

/** The API has the names of LoRaWAN 1.1, where the AppKey of 1.0 is called NwkKey. */
const KEYS_1_0 = [
  {
    name: 'nwkKey',
    label: 'AppKey',
    option: 'app-key',
    hint: '32 hexadecimal digits, in any spelling.',
  },
  {
    name: 'genAppKey',
    label: 'GenAppKey',
    option: 'gen-app-key',
    hint: 'Only for firmware updates. Zeros remove it.',
  },
] as const;

const KEYS_1_1 = [
  { ...KEYS_1_0[0], label: 'NwkKey', option: 'nwk-key' },
  {
    name: 'appKey',
    label: 'AppKey',
    option: 'app-key',
    hint: 'Without it, the device gets a session of LoRaWAN 1.0.',
  },
] as const;

interface Props {
  details: Details;
  /** Whether the device's profile has LoRaWAN 1.1. */
  is11: boolean;
  onClose: () => void;
}

export function RootKeysDialog({
  details: { device, hasRootKeys, session },
  is11,
  onClose,
}: Props) {
  const { values, bind } = useValues({ nwkKey: '', appKey: '', genAppKey: '' });
  const keys = [...(is11 ? KEYS_1_1 : KEYS_1_0)];
  const given = keys.filter(({ name }) => values[name].trim());
  const submit = async () => {
    const changes = given.map(({ name, label }) => [name, digits(name, label, values[name], 16)]);
    const path = '/api/devices/{devEui}/keys';
    const params = { path: { devEui: device.devEui } };
    const read = hasRootKeys ? await call(api.GET(path, { params })) : undefined;
    const body = { deviceKeys: { ...read?.deviceKeys, ...Object.fromEntries(changes) } };
    const query = { ifUpdatedAt: read?.updatedAt ?? undefined };
    if (read) await call(api.PUT(path, { params: { ...params, query }, body }));
    else await call(api.POST(path, { params, body }));
    toast('The root keys are saved');
    onClose();
  };
  const options = (given.length > 0 ? given : keys).map(({ option }) => option);
  return (
    <Dialog title={hasRootKeys ? 'Replace root keys' : 'Set the root keys'} onClose={onClose}>
      <Form
        submit="Save keys"
        isDisabled={given.length === 0}
        onSubmit={submit}
        onCancel={onClose}
        command={tern('device keys', [device.devEui], keyPlaceholders(options))}
      >
        {keys.map(({ name, label, hint }, at) => (
          <TextField
            key={name}
            label={label}
            hint={hint}
            placeholder={hasRootKeys ? 'Unchanged' : undefined}
            isCode
            generates="key"
            isRequired={at === 0 && !hasRootKeys}
            hasFocus={at === 0}
            {...bind(name)}
          />
        ))}
        {session && <p>The present session goes on. The next join needs the new keys.</p>}
      </Form>
    </Dialog>
  );
}
