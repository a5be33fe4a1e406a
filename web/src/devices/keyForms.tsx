// The dialogs that set the root keys of a device, or activate it with session keys.
import { useRef } from 'preact/hooks';
import { ApiError, api, call } from '../api/client.ts';
import { tern } from '../text/command.ts';
import { parseHex } from '../text/hex.ts';
import { Dialog, Form, Notice, NumberField, TextField, toast, useValues } from '../ui/index.ts';
import { readSession } from './activate.ts';
import type { Details } from './state.tsx';

const KEY_HINT = '32 hexadecimal digits, in any spelling.';
const COUNTER_MAX = 2 ** 32 - 1;

interface Props {
  details: Details;
  onClose: () => void;
}

/** Throws as the server would, so that the form marks the field `name`. */
function digits(name: string, label: string, text: string, bytes: number): string {
  const hex = parseHex(text, bytes);
  if (hex) return hex;
  const why = `${bytes * 2} hexadecimal digits are needed`;
  throw new ApiError(400, `${label}: ${why}`, { [name]: why });
}

export function RootKeysDialog({ details, onClose }: Props) {
  const { devEui } = details.device;
  const { values, bind } = useValues({ nwkKey: '' });
  const submit = async () => {
    // The API has the names of LoRaWAN 1.1, where the AppKey of 1.0 is called NwkKey.
    const deviceKeys = { nwkKey: digits('nwkKey', 'AppKey', values.nwkKey, 16) };
    const request = { params: { path: { devEui } }, body: { deviceKeys } };
    const path = '/api/devices/{devEui}/keys';
    await call(details.hasRootKeys ? api.PUT(path, request) : api.POST(path, request));
    toast('The AppKey is set. The device can join.');
    onClose();
  };
  return (
    <Dialog title={details.hasRootKeys ? 'Replace the AppKey' : 'Set the AppKey'} onClose={onClose}>
      <Form
        submit="Save key"
        onSubmit={submit}
        onCancel={onClose}
        command={tern('device keys', [devEui], { 'app-key': 'KEY' })}
      >
        <TextField label="AppKey" isCode isRequired hasFocus hint={KEY_HINT} {...bind('nwkKey')} />
        {details.session && <p>The present session goes on. The next join needs the new key.</p>}
      </Form>
    </Dialog>
  );
}

export function ActivateDialog({ details, onClose }: Props) {
  const { devEui } = details.device;
  const { values, bind } = useValues({
    devAddr: '',
    nwkSEncKey: '',
    appSKey: '',
    fCntUp: 0,
    nFCntDown: 0,
  });
  const wasSent = useRef(false);
  const submit = async () => {
    const deviceActivation = {
      ...values,
      devAddr: digits('devAddr', 'DevAddr', values.devAddr, 4),
      nwkSEncKey: digits('nwkSEncKey', 'NwkSKey', values.nwkSEncKey, 16),
      appSKey: digits('appSKey', 'AppSKey', values.appSKey, 16),
    };
    const session = wasSent.current ? await readSession(devEui, deviceActivation) : undefined;
    if (session?.isSame && session.fCntUp > values.fCntUp) {
      toast(`The device has this session already. Its uplink counter stays at ${session.fCntUp}.`);
      return onClose();
    }
    wasSent.current = true;
    const params = { path: { devEui } };
    await call(api.POST('/api/devices/{devEui}/activate', { params, body: { deviceActivation } }));
    toast('The device is activated');
    onClose();
  };
  const command = tern('device activate', [devEui], {
    'dev-addr': parseHex(values.devAddr, 4) ?? 'ADDRESS',
    'nwk-s-key': 'KEY',
    'app-s-key': 'KEY',
    'fcnt-up': values.fCntUp || undefined,
    'fcnt-down': values.nFCntDown || undefined,
  });
  return (
    <Dialog title="Activate by personalisation" onClose={onClose}>
      <Form submit="Activate" onSubmit={submit} onCancel={onClose} command={command}>
        {details.device.devAddr && (
          <Notice tone="warning">This ends the session that the device has now.</Notice>
        )}
        <TextField
          label="DevAddr"
          isCode
          isRequired
          hasFocus
          hint="8 hexadecimal digits."
          {...bind('devAddr')}
        />
        <TextField label="NwkSKey" isCode isRequired hint={KEY_HINT} {...bind('nwkSEncKey')} />
        <TextField label="AppSKey" isCode isRequired hint={KEY_HINT} {...bind('appSKey')} />
        <div class="field-row">
          <NumberField label="Next uplink counter" min={0} max={COUNTER_MAX} {...bind('fCntUp')} />
          <NumberField
            label="Next downlink counter"
            min={0}
            max={COUNTER_MAX}
            {...bind('nFCntDown')}
          />
        </div>
      </Form>
    </Dialog>
  );
}
