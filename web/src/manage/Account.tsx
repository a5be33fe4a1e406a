// The user's own account: what they may do, their password, second factor and logins.
import { Logins } from '../access/Logins.tsx';
import { NewPasswordForm } from '../access/NewPassword.tsx';
import { SecondFactorCard } from '../access/SecondFactor.tsx';
import { api, call } from '../api/client.ts';
import { link } from '../app/router.ts';
import { logIn, profile } from '../app/session.ts';
import { tern } from '../text/command.ts';
import { Card, Name, Page, TextField, toast, useValues } from '../ui/index.ts';
import { NameLink, tenantName, useDialog } from './parts.tsx';
import { roleName } from './Roles.tsx';

function PasswordForm({ email }: { email: string }) {
  const { values, set, bind } = useValues({ oldPassword: '' });
  const change = async (password: string) => {
    await call(api.POST('/api/v1/password', { body: { ...values, password } }));
    toast('Your password is changed, and your other logins have ended.');
    set({ oldPassword: '' });
    // The change has ended this login, too. If the new one fails, the page asks for the password.
    await logIn(email, password).catch(() => undefined);
  };
  return (
    <NewPasswordForm
      submit="Change password"
      email={email}
      command={tern('password', [])}
      onSubmit={change}
    >
      <TextField
        label="Old password"
        type="password"
        autoComplete="current-password"
        isRequired
        {...bind('oldPassword')}
      />
    </NewPasswordForm>
  );
}

export function Account() {
  const [dialog, open] = useDialog();
  if (!profile.value) return null;
  const { user, tenants } = profile.value;
  return (
    <Page title="Your account" subtitle={<Name value={user.email} />} isNarrow>
      <Card title="Your access" isFlush>
        <ul class="list">
          {user.isAdmin && <li>You are an administrator of the server, and may do everything.</li>}
          {!user.isAdmin && tenants.length === 0 && (
            <li>You have a role in no tenant. An administrator can give you one.</li>
          )}
          {tenants.map((role) => (
            <li key={role.tenantId} class="row spread">
              <NameLink name={tenantName(role.tenantId)} href={link(['tenants', role.tenantId])} />
              {role.isLimited ? 'Only some applications' : roleName(role)}
            </li>
          ))}
        </ul>
      </Card>
      {!profile.value.isFromProvider && (
        <>
          <Card title="Password">
            <PasswordForm email={user.email} />
          </Card>
          <SecondFactorCard own={profile.value} open={open} />
        </>
      )}
      <Logins user={user} open={open} />
      {dialog}
    </Page>
  );
}
