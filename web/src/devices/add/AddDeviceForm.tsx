// The form that adds one device, from a pasted label or field by field.
import { ArrowLeftRight } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { parseHex } from '../../text/hex.ts';
import {
  Button,
  CheckField,
  Form,
  Notice,
  SelectField,
  TextField,
  useValues,
} from '../../ui/index.ts';
import { BYTES, type HexField, hexProblem, parseLabel, reversed, TITLES } from './label.ts';
import { usePlacement } from './Placement.tsx';
import { checked, commandOf, fieldsOf, type NewDevice, register } from './register.ts';

const BLANK: NewDevice = {
  activation: 'otaa',
  name: '',
  skipFcntCheck: false,
  devEui: '',
  joinEui: '',
  appKey: '',
  nwkKey: '',
  devAddr: '',
  nwkSKey: '',
  fNwkSIntKey: '',
  sNwkSIntKey: '',
  nwkSEncKey: '',
  appSKey: '',
};

const ACTIVATIONS = [
  ['otaa', 'Over the air (OTAA)'],
  ['abp', 'By personalisation (ABP)'],
  ['joinServer', 'By a join server'],
] as const;

const HINTS: Partial<Record<HexField, string>> = {
  joinEui: 'Also called AppEUI. Empty accepts any.',
  appKey: 'On the label, or in the maker’s list of keys. A QR code usually lacks it.',
  nwkKey: 'The second root key of LoRaWAN 1.1.',
};

type Values = ReturnType<typeof useValues<NewDevice>>;

/** Fills the form from a pasted text. A new text takes back what the last one has filled in. */
function LabelField({ form: { values, set }, hasFocus }: { form: Values; hasFocus?: boolean }) {
  const [{ text, label }, setPasted] = useState({ text: '', label: parseLabel('') });
  const onChange = (text: string) => {
    const next = parseLabel(text);
    const cleared = Object.fromEntries(Object.keys(label.values).map((field) => [field, '']));
    const { appKey, nwkSKey, nwkSEncKey } = next.values;
    const activation = appKey ? 'otaa' : nwkSKey || nwkSEncKey ? 'abp' : values.activation;
    set({ ...cleared, ...next.values, activation });
    setPasted({ text, label: next });
  };
  const turn = (eui: string) => reversed(parseHex(eui, 8) ?? '') || eui;
  const reverse = () => set({ devEui: turn(values.devEui), joinEui: turn(values.joinEui) });
  const found = Object.entries(TITLES).filter(([field]) => field in label.values);
  const result = found.length
    ? `Found: ${found.map(([, title]) => title).join(', ')}.`
    : 'No EUI or key is found in this text.';
  return (
    <>
      <TextField
        label="Text of the label"
        placeholder="LW:D0:…  or  DevEUI: …  AppKey: …"
        hint={text ? result : 'Paste the QR code’s text, or EUI and key. Or fill in the fields.'}
        rows={3}
        isCode
        hasFocus={hasFocus}
        value={text}
        onChange={onChange}
      />
      {label.doubts.length > 0 && <Notice tone="warning">{label.doubts.join(' ')}</Notice>}
      {label.hasArray && (
        <Notice
          action={
            <Button isSmall icon={ArrowLeftRight} onClick={reverse}>
              Reverse the EUIs
            </Button>
          }
        >
          Source code often has EUIs backwards, as LMIC does. Compare them with the label.
        </Notice>
      )}
    </>
  );
}

function HexInput({ form: { values, bind }, field }: { form: Values; field: HexField }) {
  const [isTyping, setTyping] = useState(false);
  const text = values[field];
  // While it is typed, a value is too short without being wrong.
  const isShort = isTyping && text.replace(/\W/g, '').length < BYTES[field] * 2;
  return (
    <div onFocusIn={() => setTyping(true)} onFocusOut={() => setTyping(false)}>
      <TextField
        {...bind(field)}
        label={TITLES[field]}
        placeholder={`${BYTES[field] * 2} digits`}
        hint={HINTS[field]}
        error={isShort ? undefined : hexProblem(field, text)}
        isRequired={field !== 'joinEui'}
        generates={field === 'devAddr' ? undefined : BYTES[field] === 8 ? 'eui' : 'key'}
        isCode
      />
    </div>
  );
}

interface Props {
  /** The first values of these fields. */
  devEui?: string;
  joinEui?: string;
  applicationId?: string;
  hasFocus?: boolean;
  /** Gets the DevEUI as plain digits. */
  onAdded?: (devEui: string) => void;
}

export function AddDeviceForm(props: Props) {
  const { devEui = '', joinEui = '', applicationId, hasFocus, onAdded } = props;
  const form = useValues({ ...BLANK, devEui, joinEui });
  const { values, bind } = form;
  const [begun] = useState(() => new Set<string>());
  const isOtaa = values.activation !== 'abp';
  const placement = usePlacement({ isOtaa, applicationId });
  const fields = fieldsOf(values, placement.is11);
  const input = (field: HexField) => <HexInput key={field} form={form} field={field} />;
  const onSubmit = async () => {
    const device = checked(values, fields);
    await register(device, await placement.ensure(), begun);
    begun.clear();
    onAdded?.(device.devEui);
  };
  return (
    <Form
      submit="Add device"
      onSubmit={onSubmit}
      command={[...placement.commands, commandOf(values, fields, placement.names)].join('\n')}
    >
      <LabelField form={form} hasFocus={hasFocus} />
      <div class="field-row">
        <TextField {...bind('name')} label="Name" placeholder="By default the DevEUI" />
        <SelectField {...bind('activation')} label="Activation" options={ACTIVATIONS} />
      </div>
      <div class="field-row">{fields.slice(0, 2).map(input)}</div>
      {fields.slice(2).map(input)}
      {!isOtaa && (
        <CheckField
          {...bind('skipFcntCheck')}
          label="It may start its frame counter anew"
          hint="For a device that forgets it without power. Replayed frames are then accepted."
        />
      )}
      {placement.fields}
    </Form>
  );
}
