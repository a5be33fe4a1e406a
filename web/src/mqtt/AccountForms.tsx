// The dialogs that add and edit an MQTT account.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { isAdmin, may } from '../app/session.ts';
import { ShownOnce, tenantName } from '../manage/parts.tsx';
import { isSame } from '../text/merge.ts';
import {
  ApplicationField,
  CheckField,
  Dialog,
  EditForm,
  Form,
  Notice,
  SelectField,
  TenantField,
  TextField,
  toast,
  useEdit,
  useValues,
} from '../ui/index.ts';
import {
  ANONYMOUS,
  addCommand,
  bodyOf,
  type Draft,
  draftOf,
  type Kind,
  updateCommand,
} from './account.ts';
import { ClientExamples } from './ClientExamples.tsx';

type Values = ReturnType<typeof useValues<Draft>>;

const LABELS = {
  scope: 'May read',
  canPublish: 'May also publish',
  isStrict: 'Only the fields of ChirpStack',
};
const KINDS: Record<Kind, string> = {
  application: 'The topics of one application',
  tenant: 'The topics of one tenant',
  all: 'All topics',
  rules: 'Only what its rules allow',
};
const RULES_HINT = (
  <>
    One a line: <code>allow</code> or <code>deny</code>, then <code>publish</code>,{' '}
    <code>subscribe</code> or <code>all</code>, then a topic filter, in which <code>%u</code> is the
    user name and <code>%c</code> the client ID. The first rule that matches decides, before the
    choices above.
  </>
);

function offeredKinds(present: Kind) {
  const isOffered = (kind: Kind) =>
    isAdmin.value ||
    [present, 'application'].includes(kind) ||
    (kind === 'tenant' && may('tenant'));
  return (Object.entries(KINDS) as [Kind, string][]).filter(([kind]) => isOffered(kind));
}

function AccessFields({ form: { values, set, bind } }: { form: Values }) {
  const [kind, id] = values.scope;
  const owner = { value: id, onChange: (chosen: string) => set({ scope: [kind, chosen] }) };
  return (
    <>
      <SelectField
        label={LABELS.scope}
        options={offeredKinds(kind)}
        value={kind}
        onChange={(chosen) => set({ scope: [chosen, ''] })}
      />
      {kind === 'application' && <ApplicationField {...owner} />}
      {kind === 'tenant' && <TenantField right="tenant" {...owner} />}
      {kind !== 'rules' && (
        <CheckField label={LABELS.canPublish} hint="To queue downlinks." {...bind('canPublish')} />
      )}
      <CheckField
        label={LABELS.isStrict}
        hint="For parsers that refuse other fields."
        {...bind('isStrict')}
      />
      {isAdmin.value && (
        <TextField
          label="Rules"
          hint={RULES_HINT}
          placeholder="allow all plant/%c/#"
          rows={3}
          isCode
          isRequired={kind === 'rules'}
          {...bind('rules')}
        />
      )}
    </>
  );
}

const PASSWORD = { type: 'password', autoComplete: 'new-password' } as const;

export function AddAccount(props: { applicationId?: string; onClose: () => void }) {
  const { applicationId = '', onClose } = props;
  const form = useValues<Draft>({
    name: '',
    scope: ['application', applicationId],
    canPublish: false,
    isStrict: false,
    rules: '',
    password: '',
  });
  const { values, bind } = form;
  const [made, setMade] = useState<Schema<'MqttUserCreated'>>();
  if (made) {
    const { name, password, topic } = made;
    const canPublish = values.canPublish && !values.rules.trim();
    return (
      <ShownOnce title={`Password of ${name}`} what="password" secret={password} onClose={onClose}>
        <ClientExamples name={name} password={password} topic={topic} canPublish={canPublish} />
      </ShownOnce>
    );
  }
  const add = async () => {
    const answer = await call(api.POST('/api/v1/mqtt-users', { body: bodyOf(values) }));
    if (answer.password && answer.name !== ANONYMOUS) return setMade(answer);
    toast('The MQTT account is added.');
    onClose();
  };
  return (
    <Dialog title="Add an MQTT account" onClose={onClose}>
      <Form submit="Add account" command={addCommand(values)} onSubmit={add} onCancel={onClose}>
        <TextField label="User name" isRequired {...bind('name')} />
        <AccessFields form={form} />
        <TextField
          label="Password"
          hint="Leave it empty, and the server generates one."
          {...PASSWORD}
          {...bind('password')}
        />
      </Form>
    </Dialog>
  );
}

type Account = Schema<'MqttUser'>;

const versionOf = (account: Account) => ({ value: draftOf(account), updatedAt: account.updatedAt });

function valueName(name: keyof Draft, { scope: [kind, id] }: Draft): string | undefined {
  if (name !== 'scope') return undefined;
  return id ? `${KINDS[kind]}: ${kind === 'tenant' ? tenantName(id) : id}` : KINDS[kind];
}

export function EditAccount({ account, onClose }: { account: Account; onClose: () => void }) {
  const path = { name: account.name };
  const edit = useEdit({
    opened: versionOf(account),
    read: () => call(api.GET('/api/v1/mqtt-users/{name}', { params: { path } })).then(versionOf),
    write: (draft, query) =>
      call(api.PUT('/api/v1/mqtt-users/{name}', { params: { path, query }, body: bodyOf(draft) })),
    labels: LABELS,
    show: valueName,
  });
  const { base, values } = edit;
  const saved = () => {
    toast('The MQTT account is saved.');
    onClose();
  };
  const command = updateCommand(base, values);
  return (
    <Dialog title={`Edit ${account.name}`} onClose={onClose}>
      <EditForm edit={edit} command={command} onSaved={saved} onCancel={onClose}>
        <AccessFields form={edit} />
        {account.name !== ANONYMOUS && (
          <TextField
            label="New password"
            hint="Leave it empty to keep the old one."
            {...PASSWORD}
            {...edit.bind('password')}
          />
        )}
        {!isSame([base.scope, base.rules], [values.scope, values.rules]) && (
          <Notice tone="warning">
            Saving disconnects the account's clients. They get only what the new rights allow.
          </Notice>
        )}
      </EditForm>
    </Dialog>
  );
}
