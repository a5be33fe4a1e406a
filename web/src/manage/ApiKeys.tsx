// The API keys of one tenant or of the whole server: list, add, delete.

import { KeyRound, Lock, Plus, Trash2 } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { GrantsField, grantOptions, grantsOf, reachText } from '../access/Grants.tsx';
import { api, call, type Schema, toApiError } from '../api/client.ts';
import { root, serverNow } from '../api/connection.ts';
import { useQuery } from '../api/useQuery.ts';
import { queryParam, setQuery } from '../app/router.ts';
import { isAdmin, may, tenantId, tenants } from '../app/session.ts';
import { curl, tern } from '../text/command.ts';
import {
  Ago,
  Badge,
  Button,
  CheckField,
  type Column,
  Command,
  ConfirmDialog,
  Dialog,
  Empty,
  Form,
  Hex,
  Name,
  Notice,
  type Options,
  Page,
  pageQuery,
  Select,
  SelectField,
  TextField,
  useValues,
} from '../ui/index.ts';
import { Example, ListCard, type Open, ShownOnce, tenantName, useDialog } from './parts.tsx';

/** A scope is a tenant's id, or this word for the keys that administer the server. */
const SERVER = 'server';
const DAY_MS = 86_400_000;
const LIFETIMES: Options = [
  ['', 'Never'],
  ['7', 'In 7 days'],
  ['30', 'In 30 days'],
  ['90', 'In 90 days'],
  ['365', 'In a year'],
];

function scopes(): Options {
  const own = tenants.value.filter((tenant) => may('tenant', tenant.id));
  const options = own.map(({ id, name }) => [id, `Tenant ${name}`] as const);
  return isAdmin.value ? [...options, [SERVER, 'The whole server']] : options;
}

const fieldsOf = (scope: string) => (scope === SERVER ? { isAdmin: true } : { tenantId: scope });
const optionsOf = (scope: string) =>
  scope === SERVER ? { admin: true } : { tenant: tenantName(scope) };

function AddKey({ scope, onClose }: { scope: string; onClose: () => void }) {
  const { values, set, bind } = useValues({
    name: '',
    scope,
    isReadOnly: false,
    days: '',
    grants: grantsOf(),
  });
  const [token, setToken] = useState('');
  const [isInDoubt, setInDoubt] = useState(false);
  const { name, isReadOnly, days, grants } = values;
  if (token) {
    const example = curl(root, 'GET', '/api/v1/summary');
    return (
      <ShownOnce title={`Token of ${name}`} what="token" secret={token} onClose={onClose}>
        {isInDoubt && (
          <Notice tone="warning">
            The attempt whose answer was lost may have added a key, too. Nobody has its token.
          </Notice>
        )}
        <Example title="Try it, with the token in TERN_TOKEN" text={example} />
      </ShownOnce>
    );
  }
  const add = async () => {
    const expiresAt = days ? new Date(serverNow() + Number(days) * DAY_MS).toISOString() : null;
    const apiKey = { name, isReadOnly, expiresAt, ...grants, ...fieldsOf(values.scope) };
    const made = await call(api.POST('/api/internal/api-keys', { body: { apiKey } })).catch(
      (error) => {
        if (toApiError(error).isInDoubt) setInDoubt(true);
        throw error;
      },
    );
    setToken(made.token);
    setQuery({ of: values.scope });
  };
  const options = {
    ...optionsOf(values.scope),
    ...grantOptions(grants),
    'read-only': isReadOnly,
    'expires-in': days && `${days}d`,
  };
  const command = tern('api-key add', [name || 'NAME'], options);
  return (
    <Dialog title="Add an API key" onClose={onClose}>
      <Form submit="Add key" command={command} onSubmit={add} onCancel={onClose}>
        <TextField label="Name" hint="Which program uses it." isRequired {...bind('name')} />
        <SelectField
          label="Valid for"
          options={scopes()}
          value={values.scope}
          onChange={(chosen) => set({ scope: chosen, grants: grantsOf() })}
        />
        <SelectField label="Expires" options={LIFETIMES} {...bind('days')} />
        <CheckField label="Read only" hint="It can change nothing." {...bind('isReadOnly')} />
        {values.scope !== SERVER && <GrantsField tenantId={values.scope} {...bind('grants')} />}
      </Form>
    </Dialog>
  );
}

function DeleteKey({ id, name, onClose }: { id: string; name: string; onClose: () => void }) {
  const params = { path: { id } };
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      confirm="Delete key"
      command={tern('api-key delete', [id])}
      onConfirm={() => call(api.DELETE('/api/internal/api-keys/{id}', { params }))}
      onClose={onClose}
    >
      <p>Every request with its token is refused from now on. This cannot be undone.</p>
    </ConfirmDialog>
  );
}

function columns(open: Open): Column<Schema<'ApiKey'>>[] {
  return [
    { title: 'Name', cell: (row) => <Name value={row.name} /> },
    {
      title: 'Rights',
      cell: (row) => (
        <span class="row tight">
          {row.isReadOnly ? <Badge>Read only</Badge> : <Badge tone="info">Read and write</Badge>}
          {reachText(row)}
        </span>
      ),
    },
    { title: 'Made by', cell: (row) => <Name value={row.createdBy} />, isMinor: true },
    {
      title: 'Last used',
      cell: (row) => <Ago time={row.lastUsedAt} never={row.createdAt ? 'never' : 'not known'} />,
    },
    {
      title: 'Expires',
      cell: ({ expiresAt }) =>
        expiresAt && Date.parse(expiresAt) <= serverNow() ? (
          <Badge tone="bad">Expired</Badge>
        ) : (
          <Ago time={expiresAt} />
        ),
    },
    { title: 'ID', cell: (row) => <Hex value={row.id} />, isMinor: true },
    {
      title: 'Actions',
      kind: 'actions',
      cell: ({ id, name }) => (
        <Button
          kind="quiet"
          isSmall
          icon={Trash2}
          label={`Delete: ${name}`}
          onClick={() => open((close) => <DeleteKey id={id} name={name} onClose={close} />)}
        />
      ),
    },
  ];
}

function Keys({ scope, open }: { scope: string; open: Open }) {
  const query = { ...pageQuery(), ...fieldsOf(scope) };
  const list = useQuery(
    (signal) => api.GET('/api/internal/api-keys', { params: { query }, signal }),
    [query],
  );
  const options = scopes();
  const onChange = (of: string) => setQuery({ of });
  return (
    <>
      <ListCard
        label="API keys"
        query={list}
        columns={columns(open)}
        rowKey={(row) => row.id}
        toolbar={<Select label="Keys of" options={options} value={scope} onChange={onChange} />}
        empty={
          <Empty icon={KeyRound} title="No API keys here yet">
            Give each program its own, so that you can delete one without stopping the others.
          </Empty>
        }
      />
      {list.data && <Command text={tern('api-key list', [], optionsOf(scope))} />}
    </>
  );
}

export function ApiKeys() {
  const [dialog, open] = useDialog();
  const ids = scopes().map(([id]) => id);
  const usual = ids.find((id) => id === tenantId.value) ?? ids[0];
  if (!usual) {
    return (
      <Page title="API keys">
        <Empty icon={Lock} title="API keys are for administrators of a tenant" />
      </Page>
    );
  }
  const scope = queryParam('of') || usual;
  const offered = ids.includes(scope) ? scope : usual;
  const add = () => open((close) => <AddKey scope={offered} onClose={close} />);
  return (
    <Page
      title="API keys"
      subtitle="Tokens with which programs call the API."
      actions={
        <Button kind="primary" icon={Plus} onClick={add}>
          Add key
        </Button>
      }
    >
      <Keys scope={scope} open={open} />
      {dialog}
    </Page>
  );
}
