// Gives a user a second factor (TOTP), and takes it away.
import { signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { api, call, type Schema, toApiError } from '../api/client.ts';
import { Centered } from '../app/Login.tsx';
import { logOut, profile } from '../app/session.ts';
import { type Open, ShownOnce } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { count, sentence } from '../text/format.ts';
import {
  Button,
  Card,
  Code,
  ConfirmDialog,
  Dialog,
  Form,
  Notice,
  TextField,
  useValues,
} from '../ui/index.ts';
import './access.css';

/** A reader needs four light modules around a QR code. */
const QUIET_ZONE = 4;

/** They outlive the form, which is gone as soon as the profile has the second factor. */
const recoveryCodes = signal<readonly string[]>([]);

function QrCode({ rows }: { rows: readonly string[] }) {
  const size = rows.length + 2 * QUIET_ZONE;
  const dark = rows.flatMap((row, y) =>
    [...row].map((module, x) => (module === '1' ? `M${x} ${y}h1v1h-1z` : '')),
  );
  const viewBox = `${-QUIET_ZONE} ${-QUIET_ZONE} ${size} ${size}`;
  return (
    <svg class="qr-code" viewBox={viewBox} role="img" aria-label="The secret as a QR code">
      <path d={dark.join('')} />
    </svg>
  );
}

function Activation({ onCancel, onDone }: { onCancel: () => void; onDone?: () => void }) {
  const { values, bind } = useValues({ code: '', password: '' });
  // A query would read again, and draw another secret than the app has.
  const [offer, setOffer] = useState<Schema<'SecondFactorOffer'>>();
  const [error, setError] = useState('');
  useEffect(() => {
    const drawn = call(api.POST('/api/v1/second-factor/begin', { body: {} }));
    drawn.then(setOffer, (thrown) => setError(toApiError(thrown).message));
  }, []);
  if (error) return <Notice tone="bad">{sentence(error)}</Notice>;
  if (!offer) return <div class="skeleton" role="status" aria-label="Loading" />;
  const activate = async () => {
    const body = { ...values, secret: offer.secret };
    recoveryCodes.value = (await call(api.POST('/api/v1/second-factor', { body }))).recoveryCodes;
    onDone?.();
  };
  return (
    <Form
      submit="Activate"
      command={tern('second-factor add', [])}
      onSubmit={activate}
      onCancel={onCancel}
    >
      <p>Scan this with an authenticator app, or type the secret into it.</p>
      <QrCode rows={offer.qrCode} />
      <figure aria-label="The secret">
        <Code text={offer.secret} what="the secret" />
      </figure>
      <TextField
        label="Code of the app"
        autoComplete="one-time-code"
        isCode
        isRequired
        {...bind('code')}
      />
      <TextField
        label="Your password"
        type="password"
        autoComplete="current-password"
        isRequired
        {...bind('password')}
      />
    </Form>
  );
}

/** All that a user sees from whom a second factor is demanded. */
export function Enrolment() {
  return (
    <Centered title="Add a second factor">
      <p>This server asks for a code beside your password.</p>
      <Activation onCancel={logOut} />
    </Centered>
  );
}

export function RecoveryCodes() {
  if (recoveryCodes.value.length === 0) return null;
  const close = () => {
    recoveryCodes.value = [];
  };
  return (
    <ShownOnce
      title="Your recovery codes"
      what="list"
      secret={recoveryCodes.value.join('\n')}
      onClose={close}
    >
      <p>Each code stands in once for the app. Keep them apart from your phone.</p>
    </ShownOnce>
  );
}

export function RemoveSecondFactor(props: {
  user: { id: string; email: string };
  onClose: () => void;
}) {
  const { user, onClose } = props;
  const { values, bind } = useValues({ password: '' });
  const request = { params: { path: { id: user.id } }, body: values };
  return (
    <ConfirmDialog
      title={`Remove the second factor of ${user.email}?`}
      confirm="Remove second factor"
      command={tern('second-factor remove', [user.email])}
      onConfirm={() => call(api.POST('/api/v1/users/{id}/remove-second-factor', request))}
      onClose={onClose}
    >
      <p>The password alone logs in again, until a new second factor is added.</p>
      {user.id === profile.value?.user.id && (
        <TextField
          label="Your password"
          type="password"
          autoComplete="current-password"
          isRequired
          {...bind('password')}
        />
      )}
    </ConfirmDialog>
  );
}

export function SecondFactorCard({ own, open }: { own: Schema<'Profile'>; open: Open }) {
  const { user, hasSecondFactor, recoveryCodesLeft } = own;
  const add = () =>
    open((close) => (
      <Dialog title="Add a second factor" onClose={close}>
        <Activation onCancel={close} onDone={close} />
      </Dialog>
    ));
  const remove = () => open((close) => <RemoveSecondFactor user={user} onClose={close} />);
  const button = (
    <Button isSmall onClick={hasSecondFactor ? remove : add}>
      {hasSecondFactor ? 'Remove second factor' : 'Add second factor'}
    </Button>
  );
  return (
    <Card title="Second factor" actions={button}>
      <p>
        {hasSecondFactor
          ? `Each login asks for a code. You have ${count(recoveryCodesLeft, 'recovery code')} left.`
          : 'With the code of an authenticator app, a stolen password is not enough to log in.'}
      </p>
    </Card>
  );
}
