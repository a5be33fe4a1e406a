// The pages that a link opens: an invitation into a tenant, and the choice of a new password.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { useQuery } from '../api/useQuery.ts';
import { Centered, LoginPage } from '../app/Login.tsx';
import { logIn, logOut, profile } from '../app/session.ts';
import { Button, Form, Loaded, Name, Notice } from '../ui/index.ts';
import { NewPasswordForm } from './NewPassword.tsx';

/** The server gives only the part behind `#` unless it knows its public URL. */
export const wholeLink = (link: string) => new URL(link, root).href;

/** The token must not stay in the browser's history. */
const leave = () => location.replace('#/');

type Props = { token: string; offer: Schema<'InvitationOffer'> };

function Register({ token, offer: { email }, onLogIn }: Props & { onLogIn: () => void }) {
  const register = async (password: string) => {
    await call(api.POST('/api/v1/invitation/register', { body: { token, password } }));
    await logIn(email, password).finally(leave);
  };
  const known = <Button onClick={onLogIn}>I have an account</Button>;
  return (
    <NewPasswordForm submit="Accept" email={email} actions={known} onSubmit={register}>
      <p>
        Your login name will be <Name value={email} isStrong />.
      </p>
    </NewPasswordForm>
  );
}

function Accept({ token, email }: { token: string; email: string }) {
  const accept = () => call(api.POST('/api/v1/invitation/accept', { body: { token } })).then(leave);
  return (
    <Form submit="Accept" actions={<Button onClick={logOut}>Log out</Button>} onSubmit={accept}>
      <p>
        You are logged in as <Name value={email} isStrong />, who gets the role.
      </p>
    </Form>
  );
}

export function InvitationPage({ token }: { token: string }) {
  const [hasAccount, setHasAccount] = useState(false);
  const query = useQuery(
    (signal) => api.POST('/api/v1/invitation/show', { body: { token }, signal }),
    [token],
    { everyMs: Number.POSITIVE_INFINITY },
  );
  const user = profile.value?.user;
  if (hasAccount && !user) return <LoginPage />;
  return (
    <Centered title="An invitation" below={<a href="#/">Go to the first page</a>}>
      <Loaded query={query}>
        {(offer) => (
          <div class="stack">
            <p>
              You are invited to the tenant <Name value={offer.tenantName} isStrong />.
            </p>
            {user ? (
              <Accept token={token} email={user.email} />
            ) : (
              <Register token={token} offer={offer} onLogIn={() => setHasAccount(true)} />
            )}
          </div>
        )}
      </Loaded>
    </Centered>
  );
}

export function PasswordLinkPage({ token }: { token: string }) {
  const [isSet, setSet] = useState(false);
  const choose = async (password: string) => {
    await call(api.POST('/api/v1/password/by-link', { body: { token, password } }));
    setSet(true);
  };
  return (
    <Centered title="Choose a password">
      {isSet ? (
        <Notice tone="good" isAlert action={<Button onClick={leave}>Log in</Button>}>
          Your password is set.
        </Notice>
      ) : (
        <NewPasswordForm submit="Set password" onSubmit={choose} />
      )}
    </Centered>
  );
}
