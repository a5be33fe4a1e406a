// The inputs of forms and toolbars, each with its label, hint and error.
import { Dices, Plus, Search, X } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useEffect, useId, useRef, useState } from 'preact/hooks';
import { sentence } from '../text/format.ts';
import { randomEui, randomHex } from '../text/hex.ts';
import { Button } from './Button.tsx';
import { useRefusal } from './Form.tsx';

const SEARCH_DELAY_MS = 200;

export interface FieldProps<T> {
  label: string;
  value: T;
  onChange: (value: T) => void;
  /** The field's name in the API, by which a refusal finds it. */
  name?: string;
  hint?: ComponentChildren;
  error?: string | undefined;
  isRequired?: boolean;
  isDisabled?: boolean;
}

function useField<T>(props: FieldProps<T>) {
  const id = useId();
  const refusal = useRefusal(props.name);
  const error = props.error ?? refusal;
  const note = error ? sentence(error) : props.hint;
  const input = {
    id,
    required: props.isRequired,
    disabled: props.isDisabled,
    'aria-invalid': error ? true : undefined,
    'aria-describedby': note ? `${id}-note` : undefined,
  };
  const frame = (control: ComponentChildren, kind = 'field') => (
    <div class={kind}>
      <label for={id}>{props.label}</label>
      {control}
      {note && (
        <span id={`${id}-note`} class={error ? 'field-error' : 'field-hint'}>
          {note}
        </span>
      )}
    </div>
  );
  return { input, frame };
}

interface TextProps extends FieldProps<string> {
  type?: 'text' | 'password';
  placeholder?: string;
  autoComplete?: string;
  /** In a monospaced font, left to right, without spell check: for EUIs, keys and topics. */
  isCode?: boolean;
  /** More than one makes a text area. */
  rows?: number;
  hasFocus?: boolean;
  /** Adds a button that fills in a random key of 16 bytes, or a random EUI. */
  generates?: 'key' | 'eui' | undefined;
}

export function TextField(props: TextProps) {
  const { input, frame } = useField(props);
  const { isCode, rows = 1, hasFocus } = props;
  useEffect(() => {
    if (hasFocus) document.getElementById(input.id)?.focus();
  }, [hasFocus, input.id]);
  const shared = {
    ...input,
    class: isCode ? 'input mono' : 'input',
    dir: isCode ? ('ltr' as const) : ('auto' as const),
    value: props.value,
    placeholder: props.placeholder,
    autocomplete: props.autoComplete ?? 'off',
    autocapitalize: 'off' as const,
    spellcheck: !isCode && rows > 1,
    onInput: (event: { currentTarget: { value: string } }) =>
      props.onChange(event.currentTarget.value),
  };
  if (rows > 1) return frame(<textarea {...shared} rows={rows} />);
  if (props.type === 'password') return frame(<input {...shared} type="password" />);
  if (!props.generates) return frame(<input {...shared} type="text" />);
  const generate = () => props.onChange(props.generates === 'eui' ? randomEui() : randomHex(16));
  return frame(
    <div class="input-row">
      <input {...shared} type="text" />
      <button
        type="button"
        class="button plain icon-only"
        title="Generate"
        disabled={props.isDisabled}
        onClick={generate}
      >
        <Dices size={16} aria-hidden="true" />
        <span class="visually-hidden">Generate {props.label}</span>
      </button>
    </div>,
  );
}

interface NumberProps extends FieldProps<number> {
  min?: number;
  max?: number;
  /** 'any' allows fractions. */
  step?: number | 'any';
}

/** An empty field is 0. */
export function NumberField(props: NumberProps) {
  const { input, frame } = useField(props);
  const [text, setText] = useState(String(props.value));
  return frame(
    <input
      {...input}
      class="input"
      type="number"
      min={props.min}
      max={props.max}
      step={props.step}
      value={Number(text) === props.value ? text : String(props.value)}
      onInput={({ currentTarget }) => {
        // While the text is no number yet, like "-", the browser reports it as empty.
        if (currentTarget.validity.badInput) return;
        setText(currentTarget.value);
        props.onChange(Number(currentTarget.value));
      }}
    />,
  );
}

export function CheckField(props: FieldProps<boolean>) {
  const { input, frame } = useField(props);
  return frame(
    <input
      {...input}
      type="checkbox"
      checked={props.value}
      onChange={(event) => props.onChange(event.currentTarget.checked)}
    />,
    'check',
  );
}

export type Options<T extends string = string> = readonly (readonly [value: T, label: string])[];
type SelectProps<T extends string> = FieldProps<T> & { options: Options<T> };

function choices<T extends string>({ options, value, onChange }: SelectProps<T>) {
  return {
    class: 'input',
    value,
    onChange: (event: { currentTarget: { value: string } }) =>
      onChange(event.currentTarget.value as T),
    children: options.map(([option, label]) => (
      <option key={option} value={option}>
        {label}
      </option>
    )),
  };
}

export function SelectField<T extends string>(props: SelectProps<T>) {
  const { input, frame } = useField(props);
  return frame(<select {...input} {...choices(props)} />);
}

/** For a toolbar: the label is only read out, so the options must speak for themselves. */
export function Select<T extends string>(props: SelectProps<T>) {
  return <select aria-label={props.label} disabled={props.isDisabled} {...choices(props)} />;
}

/** Reports its text after a pause in typing. */
export function SearchBox({ label, value, onChange }: FieldProps<string>) {
  const [typed, setTyped] = useState<string>();
  const report = useRef(onChange);
  report.current = onChange;
  useEffect(() => {
    if (typed === undefined) return;
    const timer = setTimeout(() => {
      report.current(typed);
      setTyped(undefined);
    }, SEARCH_DELAY_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  return (
    <span class="search">
      <Search size={16} aria-hidden="true" />
      <input
        class="input"
        type="search"
        aria-label={label}
        placeholder={label}
        value={typed ?? value}
        onInput={(event) => setTyped(event.currentTarget.value)}
      />
    </span>
  );
}

interface TagRow {
  id: number;
  name: string;
  value: string;
}

/** Names with values. It reads `value` once, and then reports each change. */
export function TagsField({ label, hint, value, onChange }: FieldProps<Record<string, string>>) {
  const [rows, setRows] = useState<TagRow[]>(() =>
    Object.entries(value).map(([name, text], id) => ({ id, name, value: text })),
  );
  const change = (next: TagRow[]) => {
    setRows(next);
    onChange(
      Object.fromEntries(next.filter((row) => row.name).map((row) => [row.name, row.value])),
    );
  };
  const cell = (row: TagRow, part: 'name' | 'value') => (
    <input
      class="input"
      dir="auto"
      aria-label={`${label}: ${part}`}
      placeholder={part}
      required={part === 'name' && row.value !== ''}
      value={row[part]}
      onInput={({ currentTarget: input }) => {
        const isTaken = rows.some((other) => other !== row && other.name === input.value);
        if (part === 'name') input.setCustomValidity(isTaken ? 'This name is used twice.' : '');
        change(rows.map((one) => (one === row ? { ...row, [part]: input.value } : one)));
      }}
    />
  );
  const add = () => change([...rows, { id: (rows.at(-1)?.id ?? 0) + 1, name: '', value: '' }]);
  return (
    <fieldset class="field">
      <legend>{label}</legend>
      {rows.map((row) => (
        <div key={row.id} class="tag-row">
          {cell(row, 'name')}
          {cell(row, 'value')}
          <Button
            kind="quiet"
            icon={X}
            label={`Remove ${row.name}`}
            onClick={() => change(rows.filter((one) => one !== row))}
          />
        </div>
      ))}
      <div class="row">
        <Button isSmall icon={Plus} label={`Add to ${label}`} onClick={add}>
          Add
        </Button>
        {hint && <span class="field-hint">{hint}</span>}
      </div>
    </fieldset>
  );
}

/** Chooses a number from 0 to `max` by what it means, like the exponent of a period. */
export function IndexField(
  props: FieldProps<number> & { max: number; text: (index: number) => string },
) {
  const options = Array.from(
    { length: props.max + 1 },
    (_, at) => [`${at}`, props.text(at)] as const,
  );
  const onChange = (index: string) => props.onChange(Number(index));
  return <SelectField {...props} options={options} value={`${props.value}`} onChange={onChange} />;
}

export function FileField(props: FieldProps<File | undefined>) {
  const { input, frame } = useField(props);
  // A field that is made anew must show the file that its form still holds.
  const restore = (element: HTMLInputElement | null) => {
    if (!element || !props.value || element.files?.length) return;
    const chosen = new DataTransfer();
    chosen.items.add(props.value);
    element.files = chosen.files;
  };
  return frame(
    <input
      {...input}
      ref={restore}
      class="input"
      type="file"
      onChange={(event) => props.onChange(event.currentTarget.files?.[0])}
    />,
  );
}
