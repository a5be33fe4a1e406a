// A form that sends one change, shows why it was refused, and keeps what was typed.
import { type ComponentChildren, createContext } from 'preact';
import { useContext, useState } from 'preact/hooks';
import { useAction } from '../api/useAction.ts';
import { sentence } from '../text/format.ts';
import { Button } from './Button.tsx';
import { Command } from './Copy.tsx';
import { Notice } from './feedback.tsx';

const RefusedFields = createContext<Readonly<Record<string, string>>>({});

/** Why the server refused the field `name`. It may name the field by a path, like `device.name`. */
export function useRefusal(name: string | undefined): string | undefined {
  const refused = Object.entries(useContext(RefusedFields));
  return refused.find(([path]) => path === name || path.endsWith(`.${name}`))?.[1];
}

interface Props {
  /** The text of the button that sends the form. */
  submit: string;
  /** Makes the change. What it throws is shown in the form. */
  onSubmit: () => Promise<unknown>;
  onCancel?: () => void;
  /** The command line that does the same. */
  command?: string | undefined;
  actions?: ComponentChildren;
  isDangerous?: boolean;
  isDisabled?: boolean;
  children?: ComponentChildren;
}

/** The answer to the first click can come before the second, which would send the form again. */
function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail < 2) return;
  event.preventDefault();
  event.stopPropagation();
}

export function Form(props: Props) {
  const { run, isBusy, error } = useAction(props.onSubmit);
  const onSubmit = (event: Event) => {
    event.preventDefault();
    event.stopPropagation();
    if (!props.isDisabled) void run();
  };
  return (
    <form class="form stack" onSubmit={onSubmit}>
      <RefusedFields.Provider value={error?.fields ?? {}}>{props.children}</RefusedFields.Provider>
      {error && (
        <Notice tone="bad" isAlert>
          {sentence(error.message)}
        </Notice>
      )}
      <div class="row" onClickCapture={ignoreSecondClick}>
        <Button
          kind={props.isDangerous ? 'danger' : 'primary'}
          isSubmit
          isBusy={isBusy}
          isDisabled={props.isDisabled}
        >
          {props.submit}
        </Button>
        {props.onCancel && <Button onClick={props.onCancel}>Cancel</Button>}
        {props.actions}
      </div>
      {props.command && <Command text={props.command} />}
    </form>
  );
}

/** The values of a form. `<TextField label="Name" {...bind('name')} />` edits one of them. */
export function useValues<T extends object>(initial: T) {
  const [values, setValues] = useState(initial);
  const set = (changes: Partial<T>) => setValues((last) => ({ ...last, ...changes }));
  const bind = <K extends keyof T & string>(name: K) => ({
    name,
    value: values[name],
    onChange: (value: T[K]) => setValues((last) => ({ ...last, [name]: value })),
  });
  return { values, set, bind };
}
