// A user's role in a tenant: its names, and the dialogs that give, change and end it.
import { Pencil, UserMinus } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { isAdmin, profile } from '../app/session.ts';
import { curl, tern } from '../text/command.ts';
import {
  Button,
  ConfirmDialog,
  Dialog,
  Form,
  Name,
  Notice,
  SelectField,
  TenantField,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { type Open, tenantName } from './parts.tsx';

type Member = Schema<'TenantUser'>;
type Rights = Pick<Member, 'isAdmin' | 'isDeviceAdmin' | 'isGatewayAdmin'>;

const ROLES = {
  reader: ['Reader', 'Can look, and change nothing.'],
  devices: ['Device administrator', 'Changes devices, applications and device profiles.'],
  gateways: ['Gateway administrator', 'Changes gateways.'],
  both: ['Device and gateway administrator', 'Changes all but roles and API keys.'],
  admin: ['Tenant administrator', 'Changes everything in the tenant, also roles and API keys.'],
} as const;

export type Role = keyof typeof ROLES;

function roleOf(rights: Rights): Role {
  if (rights.isAdmin) return 'admin';
  if (rights.isDeviceAdmin) return rights.isGatewayAdmin ? 'both' : 'devices';
  return rights.isGatewayAdmin ? 'gateways' : 'reader';
}

export function roleName(rights: Rights): string {
  return ROLES[roleOf(rights)][0];
}

export function rightsOf(role: Role): Rights {
  return {
    isAdmin: role === 'admin',
    isDeviceAdmin: role === 'devices' || role === 'both',
    isGatewayAdmin: role === 'gateways' || role === 'both',
  };
}

export function addRoleCommand(tenantId: string, email: string, role: Role): string {
  const rights = rightsOf(role);
  return tern('tenant add-user', [tenantName(tenantId) || 'TENANT', email || 'USER'], {
    admin: rights.isAdmin,
    'device-admin': rights.isDeviceAdmin,
    'gateway-admin': rights.isGatewayAdmin,
  });
}

export function RoleField(props: { value: Role; onChange: (role: Role) => void }) {
  const options = (Object.keys(ROLES) as Role[]).map((role) => [role, ROLES[role][0]] as const);
  return <SelectField label="Role" options={options} hint={ROLES[props.value][1]} {...props} />;
}

/** Asks for whichever of the tenant and the user is not given. */
export function AddRole(props: { tenantId?: string; email?: string; onClose: () => void }) {
  const { tenantId = '', email = '', onClose } = props;
  const { values, bind } = useValues({ tenantId, email, role: 'reader' as Role });
  const tenantUser = { email: values.email.trim(), ...rightsOf(values.role) };
  const add = async () => {
    const params = { path: { id: values.tenantId } };
    await call(api.POST('/api/tenants/{id}/users', { params, body: { tenantUser } }));
    toast('The user has access now.');
    onClose();
  };
  const command = addRoleCommand(values.tenantId, tenantUser.email, values.role);
  const hint = 'Of a user who exists. An administrator of the server adds new ones under Users.';
  return (
    <Dialog title={`Give access to ${email || tenantName(tenantId)}`} onClose={onClose}>
      <Form submit="Give access" command={command} onSubmit={add} onCancel={onClose}>
        {!tenantId && <TenantField right="tenant" {...bind('tenantId')} />}
        {!email && <TextField label="Login name" hint={hint} isRequired {...bind('email')} />}
        <RoleField {...bind('role')} />
      </Form>
    </Dialog>
  );
}

function OwnRoleWarning({ member }: { member: Member }) {
  if (isAdmin.value || member.userId !== profile.value?.user.id) return null;
  return <Notice tone="warning">This is you. Only another administrator can undo it.</Notice>;
}

function ChangeRole({ member, onClose }: { member: Member; onClose: () => void }) {
  const [role, setRole] = useState(roleOf(member));
  const path = { id: member.tenantId, userId: member.userId };
  const body = { tenantUser: rightsOf(role) };
  const save = async () => {
    await call(api.PUT('/api/tenants/{id}/users/{userId}', { params: { path }, body }));
    toast('The role is saved.');
    onClose();
  };
  const command = curl(root, 'PUT', '/api/tenants/{id}/users/{userId}', { path, body });
  return (
    <Dialog title={`Role of ${member.email}`} onClose={onClose}>
      <Form submit="Save" command={command} onSubmit={save} onCancel={onClose}>
        <RoleField value={role} onChange={setRole} />
        {role !== 'admin' && <OwnRoleWarning member={member} />}
      </Form>
    </Dialog>
  );
}

function RemoveRole({ member, onClose }: { member: Member; onClose: () => void }) {
  const path = { id: member.tenantId, userId: member.userId };
  const tenant = tenantName(member.tenantId);
  return (
    <ConfirmDialog
      title={`Remove ${member.email}?`}
      confirm="Remove from tenant"
      command={tern('tenant remove-user', [tenant, member.email])}
      onConfirm={() => call(api.DELETE('/api/tenants/{id}/users/{userId}', { params: { path } }))}
      onClose={onClose}
    >
      <p>
        The user loses their role in <Name value={tenant} isStrong />, and keeps their login and
        their roles in other tenants.
      </p>
      <OwnRoleWarning member={member} />
    </ConfirmDialog>
  );
}

/** The buttons of a row. `name` tells the row from the others. */
export function RoleButtons({ member, name, open }: { member: Member; name: string; open: Open }) {
  return (
    <span class="row tight">
      <Button
        kind="quiet"
        isSmall
        icon={Pencil}
        label={`Change role: ${name}`}
        onClick={() => open((close) => <ChangeRole member={member} onClose={close} />)}
      />
      <Button
        kind="quiet"
        isSmall
        icon={UserMinus}
        label={`Remove: ${name}`}
        onClick={() => open((close) => <RemoveRole member={member} onClose={close} />)}
      />
    </span>
  );
}
