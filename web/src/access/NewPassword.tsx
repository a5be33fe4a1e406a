// A form in which somebody chooses a password, and types it twice.
import type { ComponentChildren } from 'preact';
import { Form, TextField, useValues } from '../ui/index.ts';

const BLANK = { password: '', again: '' };
const DIFFERS = 'the two passwords differ';

interface Props {
  submit: string;
  /** The login name, for the browser's password manager. */
  email?: string;
  command?: string;
  actions?: ComponentChildren;
  onSubmit: (password: string) => Promise<unknown>;
  /** Fields that stand above the password. */
  children?: ComponentChildren;
}

export function NewPasswordForm({ email, onSubmit, children, ...form }: Props) {
  const { values, set, bind } = useValues(BLANK);
  const { password, again } = values;
  const submit = async () => {
    if (password !== again) throw new Error(DIFFERS);
    await onSubmit(password);
    set(BLANK);
  };
  const shared = { type: 'password', autoComplete: 'new-password', isRequired: true } as const;
  return (
    <Form {...form} onSubmit={submit}>
      {email && <input type="text" autocomplete="username" value={email} readOnly hidden />}
      {children}
      <TextField
        label="New password"
        hint="8 to 128 characters, and not one of the most common."
        {...shared}
        {...bind('password')}
      />
      <TextField
        label="New password, again"
        error={password.startsWith(again) ? undefined : DIFFERS}
        {...shared}
        {...bind('again')}
      />
    </Form>
  );
}
