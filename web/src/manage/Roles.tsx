// A user's role in a tenant: its names, and the dialogs that give, change and end it.

import { Pencil, UserMinus } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { type Grants, GrantsField, grantOptions, grantsOf, reachText } from '../access/Grants.tsx';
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

type Member = Schema<'TenantUser'> & { isFromProvider?: boolean };
type Rights = Pick<Member, 'isAdmin' | 'isDeviceAdmin' | 'isGatewayAdmin'>;

const ROLES = {
  reader: ['Reader', 'Can look. Changes only the applications that are given below.'],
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

/** A role, and what it is limited to. */
export type Access = Rights & Grants;

export const accessOf = (role: Role, grants = grantsOf()): Access => ({
  ...rightsOf(role),
  ...grants,
});

export function accessText(access: Rights & Parameters<typeof reachText>[0]): string {
  const reach = reachText(access);
  if (reach && roleOf(access) === 'reader') return `Member of ${reach}`;
  return [roleName(access), reach].filter(Boolean).join(', ');
}

/** The options of `tern` that give the same access. */
export function accessOptions(access: Access) {
  return {
    admin: access.isAdmin,
    'device-admin': access.isDeviceAdmin,
    'gateway-admin': access.isGatewayAdmin,
    ...grantOptions(access),
  };
}

export function addRoleCommand(tenantId: string, email: string, access: Access): string {
  const operands = [tenantName(tenantId) || 'TENANT', email || 'USER'] as const;
  return tern('tenant add-user', [...operands], accessOptions(access));
}

export function RoleField(props: { value: Role; onChange: (role: Role) => void }) {
  const options = (Object.keys(ROLES) as Role[]).map((role) => [role, ROLES[role][0]] as const);
  return <SelectField label="Role" options={options} hint={ROLES[props.value][1]} {...props} />;
}

/** Administrators of the tenant and of its devices cannot be limited to some applications. */
export function AccessField(props: {
  tenantId: string;
  value: Access;
  onChange: (access: Access) => void;
}) {
  const { tenantId, value, onChange } = props;
  const role = roleOf(value);
  const canBeLimited = (one: Role) => one === 'reader' || one === 'gateways';
  const choose = (one: Role) => onChange(accessOf(one, grantsOf(canBeLimited(one) ? value : {})));
  return (
    <>
      <RoleField value={role} onChange={choose} />
      {tenantId && canBeLimited(role) && (
        <GrantsField
          tenantId={tenantId}
          value={grantsOf(value)}
          onChange={(grants) => onChange(accessOf(role, grants))}
        />
      )}
    </>
  );
}

/** Asks for whichever of the tenant and the user is not given. */
export function AddRole(props: { tenantId?: string; email?: string; onClose: () => void }) {
  const { tenantId = '', email = '', onClose } = props;
  const { values, bind } = useValues({ tenantId, email, access: accessOf('reader') });
  const tenantUser = { email: values.email.trim(), ...values.access };
  const add = async () => {
    const params = { path: { id: values.tenantId } };
    await call(api.POST('/api/tenants/{id}/users', { params, body: { tenantUser } }));
    toast('The user has access now.');
    onClose();
  };
  const command = addRoleCommand(values.tenantId, tenantUser.email, values.access);
  const hint = 'Of a user who exists. Somebody new needs an invitation.';
  return (
    <Dialog title={`Give access to ${email || tenantName(tenantId)}`} onClose={onClose}>
      <Form submit="Give access" command={command} onSubmit={add} onCancel={onClose}>
        {!tenantId && <TenantField right="tenant" {...bind('tenantId')} />}
        {!email && <TextField label="Login name" hint={hint} isRequired {...bind('email')} />}
        <AccessField tenantId={values.tenantId} {...bind('access')} />
      </Form>
    </Dialog>
  );
}

function OwnRoleWarning({ member }: { member: Member }) {
  if (isAdmin.value || member.userId !== profile.value?.user.id) return null;
  return <Notice tone="warning">This is you. Only another administrator can undo it.</Notice>;
}

function ChangeRole({ member, onClose }: { member: Member; onClose: () => void }) {
  const [access, setAccess] = useState(accessOf(roleOf(member), grantsOf(member)));
  const path = { id: member.tenantId, userId: member.userId };
  const body = { tenantUser: access };
  const save = async () => {
    await call(api.PUT('/api/tenants/{id}/users/{userId}', { params: { path }, body }));
    toast('The role is saved.');
    onClose();
  };
  const command = curl(root, 'PUT', '/api/tenants/{id}/users/{userId}', { path, body });
  return (
    <Dialog title={`Role of ${member.email}`} onClose={onClose}>
      <Form submit="Save" command={command} onSubmit={save} onCancel={onClose}>
        <AccessField tenantId={member.tenantId} value={access} onChange={setAccess} />
        {member.isFromProvider && (
          <Notice>
            This role follows the groups at the identity provider. If you change it here, it no
            longer does.
          </Notice>
        )}
        {!access.isAdmin && <OwnRoleWarning member={member} />}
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
