// The dialogs that add, edit, deactivate and delete a user, and that reset a password.

import { useState } from 'preact/hooks';
import { wholeLink } from '../access/Links.tsx';
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { useQuery } from '../api/useQuery.ts';
import { go, link } from '../app/router.ts';
import { profile, tenantId, tenants } from '../app/session.ts';
import { curl, tern } from '../text/command.ts';
import { count } from '../text/format.ts';
import {
  CheckField,
  ConfirmDialog,
  Dialog,
  EditForm,
  Form,
  Loaded,
  Name,
  Notice,
  SelectField,
  TextField,
  toast,
  useEdit,
  useValues,
} from '../ui/index.ts';
import { commandOf, option, yesOrNo } from './commands.ts';
import { ShownOnce } from './parts.tsx';
import { accessOf, addRoleCommand, type Role, RoleField, rightsOf } from './Roles.tsx';

const LABELS = { email: 'Login name', isAdmin: 'Administrator of the server', isActive: 'Active' };
const ADMIN_HINT = 'May do everything in every tenant, and runs the cluster.';

function PasswordDialog({ email, password, onClose }: Schema<'NewPassword'> & Closable) {
  return (
    <ShownOnce title={`Password of ${email}`} what="password" secret={password} onClose={onClose}>
      <p>After logging in, they can choose their own under “Your account”.</p>
    </ShownOnce>
  );
}

interface Closable {
  onClose: () => void;
}

export function AddUser({ onClose }: Closable) {
  const all = tenants.value;
  const { values, bind } = useValues({
    email: '',
    note: '',
    isAdmin: false,
    tenantId: tenantId.value ?? (all.length === 1 ? all[0]?.id : undefined) ?? '',
    role: 'reader' as Role,
  });
  const [password, setPassword] = useState('');
  const { note, isAdmin, role } = values;
  const email = values.email.trim();
  if (password) return <PasswordDialog email={email} password={password} onClose={onClose} />;

  const tenant = isAdmin ? '' : values.tenantId;
  const add = async () => {
    const roles = tenant ? [{ tenantId: tenant, ...rightsOf(role) }] : [];
    const body = { user: { email, note, isAdmin, isActive: true }, tenants: roles };
    setPassword((await call(api.POST('/api/users', { body }))).password ?? '');
  };
  const commands = [tern('user add', [email || 'USER'], { admin: isAdmin, note })];
  if (tenant) commands.push(addRoleCommand(tenant, email, accessOf(role)));
  const choices = [['', 'None yet'] as const, ...all.map(({ id, name }) => [id, name] as const)];
  return (
    <Dialog title="Add a user" onClose={onClose}>
      <Form submit="Add user" command={commands.join(' &&\n')} onSubmit={add} onCancel={onClose}>
        <TextField
          label={LABELS.email}
          hint="An e-mail address or any other word. The server generates the password."
          isRequired
          {...bind('email')}
        />
        <TextField label="Note" {...bind('note')} />
        <CheckField label={LABELS.isAdmin} hint={ADMIN_HINT} {...bind('isAdmin')} />
        {!isAdmin && <SelectField label="Tenant" options={choices} {...bind('tenantId')} />}
        {tenant && <RoleField {...bind('role')} />}
      </Form>
    </Dialog>
  );
}

const versionOf = ({ user, updatedAt }: Schema<'UserDetails'>) => ({ value: user, updatedAt });

function readUser(id: string) {
  return call(api.GET('/api/users/{id}', { params: { path: { id } } })).then(versionOf);
}

function writeUser(user: Schema<'User'>, query: { ifUpdatedAt?: string }) {
  const params = { path: { id: user.id }, query };
  return call(api.PUT('/api/users/{id}', { params, body: { user } }));
}

export function EditUser({ details, onClose }: { details: Schema<'UserDetails'> } & Closable) {
  const { id } = details.user;
  const edit = useEdit({
    opened: versionOf(details),
    read: () => readUser(id),
    write: writeUser,
    labels: LABELS,
  });
  const command = commandOf({
    command: 'user update',
    operands: [edit.base.email],
    from: edit.base,
    to: edit.values,
    spellings: { email: option('rename'), note: option('note'), isAdmin: yesOrNo('admin') },
    fallback: curl(root, 'PUT', '/api/users/{id}', { path: { id }, body: { user: edit.values } }),
  });
  const saved = () => {
    toast('The user is saved.');
    onClose();
  };
  const isSelf = id === profile.value?.user.id;
  return (
    <Dialog title="Edit the user" onClose={onClose}>
      <EditForm edit={edit} command={command} onSaved={saved} onCancel={onClose}>
        <TextField label={LABELS.email} isRequired {...edit.bind('email')} />
        <TextField label="Note" rows={2} {...edit.bind('note')} />
        <CheckField
          label={LABELS.isAdmin}
          hint={isSelf ? 'Only another administrator can take this from you.' : ADMIN_HINT}
          isDisabled={isSelf}
          {...edit.bind('isAdmin')}
        />
      </EditForm>
    </Dialog>
  );
}

type Props = { user: Schema<'User'> } & Closable;

export function ResetPassword({ user, onClose }: Props) {
  const [drawn, setDrawn] = useState<Schema<'NewPassword'>>();
  if (drawn) return <PasswordDialog {...drawn} onClose={onClose} />;
  const params = { path: { id: user.id } };
  const reset = () =>
    call(api.POST('/api/v1/users/{id}/reset-password', { params, body: {} })).then(setDrawn);
  const command = tern('user reset-password', [user.email]);
  return (
    <Dialog title={`Reset the password of ${user.email}?`} onClose={onClose}>
      <Form submit="Reset password" command={command} onSubmit={reset} onCancel={onClose}>
        <p>
          The server generates a new password and shows it once. The user is logged out everywhere.
        </p>
      </Form>
    </Dialog>
  );
}

export function PasswordLink({ user, onClose }: Props) {
  const [made, setMade] = useState('');
  if (made) {
    return (
      <ShownOnce
        title={`Link for ${user.email}`}
        what="link"
        secret={wholeLink(made)}
        onClose={onClose}
      />
    );
  }
  const request = { params: { path: { id: user.id } }, body: { byMail: false } };
  const make = async () =>
    setMade((await call(api.POST('/api/v1/users/{id}/password-link', request))).link);
  return (
    <Dialog title={`A password link for ${user.email}`} onClose={onClose}>
      <Form
        submit="Make link"
        command={tern('user password-link', [user.email])}
        onSubmit={make}
        onCancel={onClose}
      >
        <p>
          With it the user chooses a password that nobody else sees. It works once, and for a week.
        </p>
      </Form>
    </Dialog>
  );
}

export function SwitchUser({ user, onClose }: Props) {
  const isActive = !user.isActive;
  const verb = isActive ? 'Activate' : 'Deactivate';
  const change = async () => {
    const { value, updatedAt } = await readUser(user.id);
    await writeUser({ ...value, isActive }, { ifUpdatedAt: updatedAt ?? undefined });
  };
  return (
    <ConfirmDialog
      title={`${verb} ${user.email}?`}
      confirm={`${verb} user`}
      command={tern('user update', [user.email], yesOrNo('active')(isActive))}
      isDangerous={!isActive}
      onConfirm={change}
      onClose={onClose}
    >
      <p>
        {isActive
          ? 'The user can log in again, with the same password and roles.'
          : 'The user is logged out everywhere and cannot log in. Password and roles are kept.'}
      </p>
    </ConfirmDialog>
  );
}

export function DeleteUser({ user, onClose }: Props) {
  const query = { limit: 1, userId: user.id };
  const roles = useQuery(
    (signal) => api.GET('/api/tenants', { params: { query }, signal }),
    [query],
  );
  const params = { path: { id: user.id } };
  const made = useQuery(
    (signal) => api.GET('/api/v1/users/{id}/api-keys', { params, signal }),
    [params],
  );
  const keys = made.data?.apiKeys ?? [];
  const remove = async () => {
    await call(api.DELETE('/api/users/{id}', { params }));
    toast('The user is deleted.');
    go(link(['users']));
  };
  return (
    <ConfirmDialog
      title={`Delete ${user.email}?`}
      confirm="Delete user"
      command={tern('user delete', [user.email])}
      onConfirm={remove}
      onClose={onClose}
    >
      <Loaded query={roles}>
        {({ totalCount }) => (
          <p>
            This ends all logins of the user
            {totalCount > 0 && `, and their access to ${count(totalCount, 'tenant')}`}. MQTT
            accounts that they have added keep working.
          </p>
        )}
      </Loaded>
      {keys.length > 0 && (
        <Notice tone="warning" title="The API keys that this user has made keep working">
          <ul class="losses">
            {keys.map(({ id, name }) => (
              <li key={id}>
                <Name value={name} />
              </li>
            ))}
          </ul>
        </Notice>
      )}
    </ConfirmDialog>
  );
}
