// The rules that give rights to the groups of the identity provider.
import { Plus, Trash2, Users } from 'lucide-preact';
import type { Schema } from '../api/client.ts';
import { tenants } from '../app/session.ts';
import { type Open, tenantName } from '../manage/parts.tsx';
import { AccessField, accessOf, accessOptions, accessText } from '../manage/Roles.tsx';
import { tern } from '../text/command.ts';
import {
  Button,
  Card,
  ConfirmDialog,
  Dialog,
  Empty,
  Form,
  Name,
  SelectField,
  Table,
  TextField,
  useValues,
} from '../ui/index.ts';
import { changeSettings } from './settings.ts';

type Rule = Schema<'GroupRule'>;

const WHOLE_SERVER = 'The whole server';

function changeRules(change: (rules: Rule[]) => Rule[]): Promise<void> {
  return changeSettings((old) => {
    if (!old.provider) throw new Error('the identity provider has been removed');
    return { ...old, provider: { ...old.provider, rules: change(old.provider.rules) } };
  });
}

function AddRule({ onClose }: { onClose: () => void }) {
  const all = tenants.value.map(({ id, name }) => [id, name] as const);
  const { values, set, bind } = useValues({
    group: '',
    tenantId: all[0]?.[0] ?? '',
    access: accessOf('reader'),
  });
  const { group, tenantId } = values;
  const access = tenantId ? values.access : accessOf('admin');
  const options = { tenant: tenantId && tenantName(tenantId), ...accessOptions(access) };
  return (
    <Dialog title="Add a rule" onClose={onClose}>
      <Form
        submit="Add rule"
        command={tern('login-settings add-rule', [group || 'GROUP'], options)}
        onSubmit={() =>
          changeRules((rules) => [...rules, { group, tenantId, ...access }]).then(onClose)
        }
        onCancel={onClose}
      >
        <TextField
          label="Group"
          hint="A group, a verified e-mail address, or * for all."
          isRequired
          {...bind('group')}
        />
        <SelectField
          label="Tenant"
          options={[...all, ['', `${WHOLE_SERVER}, as its administrator`]]}
          value={tenantId}
          onChange={(chosen) => set({ tenantId: chosen, access: accessOf('reader') })}
        />
        {tenantId && <AccessField tenantId={tenantId} {...bind('access')} />}
      </Form>
    </Dialog>
  );
}

function RemoveRules({ group, onClose }: { group: string; onClose: () => void }) {
  return (
    <ConfirmDialog
      title={`Remove the rules of ${group}?`}
      confirm="Remove rules"
      command={tern('login-settings remove-rule', [group])}
      onConfirm={() => changeRules((rules) => rules.filter((rule) => rule.group !== group))}
      onClose={onClose}
    >
      <p>The members of this group lose these rights at their next login.</p>
    </ConfirmDialog>
  );
}

export function Rules({ rules, open }: { rules: readonly Rule[]; open: Open }) {
  const add = (
    <Button isSmall icon={Plus} onClick={() => open((close) => <AddRule onClose={close} />)}>
      Add rule
    </Button>
  );
  const remove = ({ group }: Rule) => (
    <Button
      kind="quiet"
      isSmall
      icon={Trash2}
      label={`Remove: ${group}`}
      onClick={() => open((close) => <RemoveRules group={group} onClose={close} />)}
    />
  );
  return (
    <Card title="Rights of groups" actions={add} isFlush>
      <Table
        label="rules"
        rows={rules}
        rowKey={(row) => String(rules.indexOf(row))}
        columns={[
          { title: 'Group', cell: (row) => <Name value={row.group} /> },
          {
            title: 'Tenant',
            cell: (row) => <Name value={row.tenantId ? tenantName(row.tenantId) : WHOLE_SERVER} />,
          },
          { title: 'Role', cell: (row) => (row.tenantId ? accessText(row) : 'Administrator') },
          { title: 'Actions', kind: 'actions', cell: remove },
        ]}
        empty={
          <Empty icon={Users} title="No rules yet">
            Only somebody whom a rule fits becomes a user.
          </Empty>
        }
      />
    </Card>
  );
}
