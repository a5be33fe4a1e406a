// The dialog that activates a device with session keys.
import { useRef } from 'preact/hooks';
import { api, call } from '../api/client.ts';
import { tern } from '../text/command.ts';
import { parseHex } from '../text/hex.ts';
import {
  Dialog,
  digits,
  Form,
  Notice,
  NumberField,
  SelectField,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { keyOptions, readSession, type SessionKeys, sessionKeysOf } from './activate.ts';
import type { Details } from './state.tsx';

const COUNTER = { min: 0, max: 2 ** 32 - 1 };
const BLANK = {
  devAddr: '',
  fNwkSIntKey: '',
  sNwkSIntKey: '',
  nwkSEncKey: '',
  appSKey: '',
  fCntUp: 0,
  nFCntDown: 0,
  aFCntDown: 0,
};
const VERSIONS = [
  ['1.1', 'LoRaWAN 1.1, with three network keys'],
  ['1.0', 'LoRaWAN 1.0, with one network key'],
] as const;

interface Props {
  details: Details;
  /** Whether the device's profile has LoRaWAN 1.1. */
  is11: boolean;
  onClose: () => void;
}

export function ActivateDialog({ details, is11, onClose }: Props) {
  const { devEui } = details.device;
  const { values, bind } = useValues({ ...BLANK, version: is11 ? '1.1' : '1.0' });
  const isSession11 = values.version === '1.1';
  const { fCntUp, nFCntDown } = values;
  const aFCntDown = isSession11 ? values.aFCntDown : undefined;
  const names = sessionKeysOf(isSession11);
  const wasSent = useRef(false);
  const submit = async () => {
    const keys: SessionKeys = {
      devAddr: digits('devAddr', 'DevAddr', values.devAddr, 4),
      nwkSEncKey: '',
      appSKey: '',
    };
    for (const [name, label] of names) keys[name] = digits(name, label, values[name], 16);
    const session = wasSent.current ? await readSession(devEui, keys) : undefined;
    if (session?.isSame && session.fCntUp > fCntUp) {
      toast(`The device has this session already. Its uplink counter stays at ${session.fCntUp}.`);
      return onClose();
    }
    wasSent.current = true;
    const body = { deviceActivation: { ...keys, fCntUp, nFCntDown, aFCntDown } };
    await call(api.POST('/api/devices/{devEui}/activate', { params: { path: { devEui } }, body }));
    toast('The device is activated');
    onClose();
  };
  const command = tern('device activate', [devEui], {
    'dev-addr': parseHex(values.devAddr, 4) ?? 'ADDRESS',
    ...keyOptions(isSession11),
    'fcnt-up': fCntUp || undefined,
    'fcnt-down': nFCntDown || undefined,
    'a-fcnt-down': aFCntDown !== nFCntDown && aFCntDown,
  });
  const downLabel = isSession11 ? 'Next NFCntDown' : 'Next downlink counter';
  return (
    <Dialog title="Activate by personalisation" onClose={onClose}>
      <Form submit="Activate" onSubmit={submit} onCancel={onClose} command={command}>
        {details.device.devAddr && (
          <Notice tone="warning">This ends the session that the device has now.</Notice>
        )}
        {is11 && <SelectField label="Session" options={VERSIONS} {...bind('version')} />}
        <TextField
          label="DevAddr"
          isCode
          isRequired
          hasFocus
          placeholder="8 digits"
          {...bind('devAddr')}
        />
        {names.map(([name, label]) => (
          <TextField
            key={name}
            label={label}
            isCode
            isRequired
            placeholder="32 digits"
            generates="key"
            {...bind(name)}
          />
        ))}
        <div class="field-row">
          <NumberField label="Next uplink counter" {...COUNTER} {...bind('fCntUp')} />
          <NumberField label={downLabel} {...COUNTER} {...bind('nFCntDown')} />
          {isSession11 && (
            <NumberField label="Next AFCntDown" {...COUNTER} {...bind('aFCntDown')} />
          )}
        </div>
      </Form>
    </Dialog>
  );
}
