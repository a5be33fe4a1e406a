// The user's own account: what they may do, and a new password.
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { link } from '../app/router.ts';
import { logIn, profile } from '../app/session.ts';
import { curl } from '../text/command.ts';
import { Card, Form, Name, Page, TextField, toast, useValues } from '../ui/index.ts';
import { PASSWORD_PLACEHOLDER } from './commands.ts';
import { NameLink, tenantName } from './parts.tsx';
import { roleName } from './Roles.tsx';

const BLANK = { password: '', again: '' };

function PasswordForm({ user }: { user: Schema<'User'> }) {
  const { values, set, bind } = useValues(BLANK);
  const { password, again } = values;
  const differs = 'the two passwords differ';
  const change = async () => {
    if (password !== again) throw new Error(differs);
    const params = { path: { id: user.id } };
    await call(api.POST('/api/users/{id}/password', { params, body: { password } }));
    toast('Your password is changed.');
    set(BLANK);
    // The change has ended this login, too. If the new one fails, the page asks for the password.
    await logIn(user.email, password).catch(() => undefined);
  };
  const shared = { type: 'password', autoComplete: 'new-password', isRequired: true } as const;
  const example = { password: PASSWORD_PLACEHOLDER };
  return (
    <Form
      submit="Change password"
      command={curl(root, 'POST', '/api/users/{id}/password', {
        path: { id: user.id },
        body: example,
      })}
      onSubmit={change}
    >
      <input type="text" autocomplete="username" value={user.email} readOnly hidden />
      <TextField
        label="New password"
        hint="8 to 128 characters. All your other logins end."
        {...shared}
        {...bind('password')}
      />
      <TextField
        label="New password, again"
        error={password.startsWith(again) ? undefined : differs}
        {...shared}
        {...bind('again')}
      />
    </Form>
  );
}

export function Account() {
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
              {roleName(role)}
            </li>
          ))}
        </ul>
      </Card>
      <Card title="Password">
        <PasswordForm user={user} />
      </Card>
    </Page>
  );
}
