// The login form: as the first page, and over the open page when a login has ended.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { api, call, queryText, type Schema, toApiError } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { sentence } from '../text/format.ts';
import { Button, Dialog, Form, Name, Notice, TextField, useValues } from '../ui/index.ts';
import { Logo } from './Logo.tsx';
import { LOGIN_HELP } from './manual.ts';
import { logIn, sessionError, wasLogoutLocal } from './session.ts';

/** A page without the navigation, for somebody who is not logged in yet. */
export function Centered(props: {
  title: string;
  below?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <main class="login">
      <div class="login-box stack">
        <Logo />
        <div class="card card-body stack">
          <h1>{props.title}</h1>
          {props.children}
        </div>
        {props.below}
      </div>
    </main>
  );
}

function useOptions() {
  const read = (signal: AbortSignal) => api.GET('/api/v1/login-options', { signal });
  return useQuery(read, [], { everyMs: Number.POSITIVE_INFINITY }).data;
}

function SignOn({ options }: { options: Schema<'LoginOptions'> | undefined }) {
  if (!options?.providerName) return null;
  return (
    <Button kind="primary" href={options.signOnUrl + queryText({ place: location.hash })}>
      Log in with {options.providerName}
    </Button>
  );
}

/** Asks for the name unless it is given, and for a code once the server has demanded one. */
function PasswordLogin({ email, actions }: { email?: string; actions?: ComponentChildren }) {
  const { values, bind } = useValues({ email: email ?? '', password: '', code: '' });
  const [needsCode, setNeedsCode] = useState(false);
  const submit = () =>
    logIn(values.email.trim(), values.password, values.code).catch((error) => {
      if (needsCode || !toApiError(error).fields.code) throw error;
      setNeedsCode(true);
    });
  return (
    <Form submit="Log in" actions={actions} onSubmit={submit}>
      {!email && (
        <TextField label="User" autoComplete="username" isRequired hasFocus {...bind('email')} />
      )}
      <TextField
        label="Password"
        type="password"
        autoComplete="current-password"
        isRequired
        hasFocus={Boolean(email)}
        {...bind('password')}
      />
      {needsCode && (
        <TextField
          label="Code"
          hint="From your authenticator app, or one of your recovery codes."
          autoComplete="one-time-code"
          isCode
          hasFocus
          {...bind('code')}
        />
      )}
    </Form>
  );
}

function Forgotten({ onBack }: { onBack: () => void }) {
  const [email, setEmail] = useState('');
  const [isSent, setSent] = useState(false);
  const send = async () => {
    await call(api.POST('/api/v1/password/forgotten', { body: { email } }));
    setSent(true);
  };
  return (
    <Centered title="A new password">
      {isSent && (
        <Notice tone="good" isAlert>
          If this is the address of a user, a link is on its way. It holds for an hour.
        </Notice>
      )}
      <Form submit="Mail a link" actions={<Button onClick={onBack}>Back</Button>} onSubmit={send}>
        <TextField
          label="E-mail address"
          autoComplete="username"
          isRequired
          hasFocus
          value={email}
          onChange={setEmail}
        />
      </Form>
    </Centered>
  );
}

export function LoginPage() {
  const options = useOptions();
  const [hasForgotten, setForgotten] = useState(false);
  if (hasForgotten) return <Forgotten onBack={() => setForgotten(false)} />;
  const forgotten = options?.canMail && (
    <Button kind="quiet" onClick={() => setForgotten(true)}>
      Forgot it?
    </Button>
  );
  const help = (
    <p class="muted small">
      On a new server the user is <code>admin</code>. Its password is in the file{' '}
      <code>admin.password</code> in the data folder; the demo prints its own.{' '}
      <a href={LOGIN_HELP}>Cannot log in?</a>
    </p>
  );
  return (
    <Centered title="Log in" below={help}>
      {wasLogoutLocal && (
        <Notice tone="warning">
          You are logged out in this browser only: the node could not tell the cluster. A copy of
          the login would work for up to 24 hours, or until your password changes.
        </Notice>
      )}
      <SignOn options={options} />
      <PasswordLogin actions={forgotten} />
    </Centered>
  );
}

/** The page below stays as it is, and the calls that were refused are sent again. */
export function LoginDialog({ email, isFromProvider }: { email: string; isFromProvider: boolean }) {
  const options = useOptions();
  const other = <Button onClick={() => location.reload()}>Log in as another user</Button>;
  return (
    <Dialog title="Your login has ended">
      {isFromProvider ? (
        <div class="row">
          <SignOn options={options} />
          {other}
        </div>
      ) : (
        <>
          <p>
            Enter the password of <Name value={email} isStrong /> to go on. What you have typed is
            kept.
          </p>
          <PasswordLogin email={email} actions={other} />
        </>
      )}
    </Dialog>
  );
}

export function Waiting() {
  if (!sessionError.value) return null;
  return (
    <Centered title="Waiting for the node">
      <Notice tone="warning">{sentence(sessionError.value)} The page keeps trying.</Notice>
    </Centered>
  );
}
