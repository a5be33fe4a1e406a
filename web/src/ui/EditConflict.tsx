// Edits an object without overwriting what somebody else has saved since the form opened.
import { type ComponentChildren, Fragment } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { toApiError } from '../api/client.ts';
import { changedFields, isSame, merge } from '../text/merge.ts';
import { Button } from './Button.tsx';
import { Form, useValues } from './Form.tsx';
import { Notice } from './feedback.tsx';
import { Facts } from './layout.tsx';
import { Name } from './values.tsx';

const SHOWN_CHARACTERS_MAX = 200;

/** An object as the server had it at one time. */
export interface Version<T> {
  value: T;
  updatedAt: string | null;
}

export interface EditOptions<T> {
  /** Read once, when the form opens. Give the whole object: the PUT replaces all of its fields. */
  opened: Version<T>;
  /** Reads the object anew. */
  read: () => Promise<Version<T>>;
  /** Sends the PUT with `query`, and throws if it is refused. */
  write: (value: T, query: { ifUpdatedAt?: string }) => Promise<unknown>;
  /** The fields' labels, where they are not the API's names in words. */
  labels?: Partial<Record<keyof T, string>>;
  /** Writes a value that means nothing to people as it is, like an id. */
  show?: (name: keyof T, value: T) => string | undefined;
}

interface Conflict<T> {
  /** The fields that the other person has changed. */
  fields: (keyof T & string)[];
  clashes: string[];
  /** Whether an earlier attempt of this form has been saved, although its answer was lost. */
  isPartlySaved: boolean;
}

/** Returns `base` with those changes of the attempts `sent` that the server has. */
function withOwnChanges<T extends object>(base: T, sent: readonly T[], stored: T): T {
  const own = { ...base };
  for (const name of changedFields(base, stored)) {
    if (sent.some((one) => isSame(one[name], stored[name]))) own[name] = stored[name];
  }
  return own;
}

/** Like `useValues`, for an `EditForm`. `base` is the version that the edit will replace. */
export function useEdit<T extends object>(options: EditOptions<T>) {
  const [base, setBase] = useState(options.opened);
  const [conflict, setConflict] = useState<Conflict<T>>();
  const [round, setRound] = useState(0);
  const form = useValues(base.value);
  const typed = useRef(form.values);
  typed.current = form.values;
  /** What was sent without an answer, and may have been saved. */
  const inDoubt = useRef<T[]>([]);

  const replace = (changes: Partial<T>) => {
    form.set(changes);
    setRound((last) => last + 1);
  };
  const write = async ({ updatedAt }: Version<T>) => {
    const value = typed.current;
    await options.write(value, updatedAt ? { ifUpdatedAt: updatedAt } : {}).catch((error) => {
      if (toApiError(error).isInDoubt) inDoubt.current.push(value);
      throw error;
    });
  };

  /** Resolves to false if the user must first look at another person's changes. */
  const save = async (): Promise<boolean> => {
    try {
      await write(base);
      return true;
    } catch (error) {
      if (toApiError(error).status !== 409) throw error;
      const theirs = await options.read();
      // A name that is taken has the status 409, too.
      if (theirs.updatedAt === base.updatedAt) throw error;
      setBase(theirs);
      const own = withOwnChanges(base.value, inDoubt.current.splice(0), theirs.value);
      const fields = changedFields(own, theirs.value);
      if (fields.length === 0 || isSame(theirs.value, typed.current)) {
        await write(theirs);
        return true;
      }
      const { value, clashes } = merge(own, typed.current, theirs.value);
      const isPartlySaved = !isSame(own, base.value);
      if (isPartlySaved && isSame(value, theirs.value)) return true;
      replace(value);
      setConflict({ fields, clashes, isPartlySaved });
      return false;
    }
  };
  return { ...form, base: base.value, conflict, round, options, replace, save };
}

export type Edit<T extends object> = ReturnType<typeof useEdit<T>>;

function words(name: string): string {
  const text = name.replace(/[A-Z]/g, (capital) => ` ${capital.toLowerCase()}`);
  return text.charAt(0).toUpperCase() + text.slice(1);
}

function textOf(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  if (Array.isArray(value)) return value.map(textOf).join(', ');
  if (typeof value !== 'object' || value === null) return String(value ?? '');
  const pairs = Object.entries(value).map(([name, one]) => `${name}: ${textOf(one)}`);
  return pairs.join(', ');
}

function TheirValue<T extends object>({ edit, name }: { edit: Edit<T>; name: keyof T & string }) {
  const { base, values, options, conflict } = edit;
  const text = options.show?.(name, base) ?? textOf(base[name]);
  const isLong = text.length > SHOWN_CHARACTERS_MAX;
  const isOpen = conflict?.clashes.includes(name) && !isSame(base[name], values[name]);
  return (
    <span class="row">
      <Name value={isLong ? `${text.slice(0, SHOWN_CHARACTERS_MAX)}…` : text || '(empty)'} />
      {isOpen && (
        <>
          <strong>You changed this, too. Saving keeps yours.</strong>
          <Button
            isSmall
            label={`Take theirs: ${options.labels?.[name] ?? words(name)}`}
            onClick={() => edit.replace({ ...values, [name]: base[name] })}
          >
            Take theirs
          </Button>
        </>
      )}
    </span>
  );
}

function EditConflict<T extends object>({ edit }: { edit: Edit<T> }) {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (edit.round > 0) box.current?.focus();
  }, [edit.round]);
  if (!edit.conflict) return null;
  const facts = edit.conflict.fields.map((name) => {
    const label = edit.options.labels?.[name] ?? words(name);
    return [label, <TheirValue key={name} edit={edit} name={name} />] as const;
  });
  const mine = edit.conflict.isPartlySaved
    ? 'Your earlier attempt was saved, but your newest changes are not.'
    : 'Nothing of yours is saved yet.';
  return (
    <div ref={box} tabIndex={-1}>
      <Notice tone="warning" title="Somebody else has changed this meanwhile" isAlert>
        <div class="stack tight">
          <p>{`${mine} The form now also holds what they saved:`}</p>
          <Facts facts={facts} />
        </div>
      </Notice>
    </div>
  );
}

interface Props<T extends object> {
  edit: Edit<T>;
  command?: string | undefined;
  isDisabled?: boolean;
  onSaved: () => void;
  onCancel?: () => void;
  children: ComponentChildren;
}

/** A `Form` that saves `edit`. After a conflict it stays open with both people's changes. */
export function EditForm<T extends object>({ edit, onSaved, children, ...props }: Props<T>) {
  const onSubmit = async () => {
    if (await edit.save()) onSaved();
  };
  // The key makes anew those fields that read their value only once.
  return (
    <Form {...props} submit="Save" onSubmit={onSubmit}>
      <Fragment key={edit.round}>{children}</Fragment>
      <EditConflict edit={edit} />
    </Form>
  );
}
