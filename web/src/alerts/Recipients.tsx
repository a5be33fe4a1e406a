// The e-mail addresses that get one tenant's alerts.
import { Send } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { may, tenantId, tenants } from '../app/session.ts';
import { tern } from '../text/command.ts';
import { count, sentence } from '../text/format.ts';
import { Ago, Button, Card, Form, Loaded, Notice, Select, TextField, toast } from '../ui/index.ts';

function RecipientsForm({ id, stored }: { id: string; stored: Schema<'AlertRecipients'> }) {
  const [typed, setTyped] = useState<string>();
  const text = typed ?? stored.addresses.join(', ');
  const params = { path: { id } };
  const save = async () => {
    const body = { addresses: [text] };
    await call(api.PUT('/api/v1/tenants/{id}/alert-recipients', { params, body }));
    setTyped(undefined);
    toast('The recipients are saved.');
  };
  const test = useAction(async () => {
    const path = '/api/v1/tenants/{id}/alert-recipients/test';
    const { error } = await call(api.POST(path, { params, body: {} }));
    if (error) throw new Error(error);
    toast('The test was sent.');
  });
  const canTest = stored.hasMailServer && stored.addresses.length > 0 && typed === undefined;
  return (
    <Form
      submit="Save recipients"
      command={tern('alert recipients', [id], { set: text.trim(), clear: text.trim() === '' })}
      isDisabled={typed === undefined}
      onSubmit={save}
      actions={
        <Button icon={Send} isDisabled={!canTest} isBusy={test.isBusy} onClick={test.run}>
          Mail them a test
        </Button>
      }
    >
      {!stored.hasMailServer && (
        <Notice tone="warning" title="No mail is sent yet">
          The operator of this server has to set <code>alerts.mail.server</code>.
        </Notice>
      )}
      <TextField
        label="E-mail addresses"
        name="addresses"
        hint="Up to ten, separated by commas. They get this tenant’s alerts and all-clears."
        value={text}
        onChange={setTyped}
      />
      {stored.error && (
        <Notice
          tone="bad"
          title={
            stored.waiting > 0
              ? count(stored.waiting, 'change waits', 'changes wait')
              : 'The last mail has not reached everybody'
          }
        >
          {sentence(stored.error)} {stored.waiting > 0 && 'Tern keeps trying.'}
        </Notice>
      )}
      {test.error && (
        <Notice tone="bad" isAlert>
          {sentence(test.error.message)}
        </Notice>
      )}
      {stored.sentAt && (
        <p class="muted small">
          The last mail was sent <Ago time={stored.sentAt} />.
        </p>
      )}
    </Form>
  );
}

export function Recipients() {
  const [chosen, choose] = useState('');
  const allowed = tenants.value.filter(
    ({ id }) => may('tenant', id) && (tenantId.value ?? id) === id,
  );
  const id = (allowed.find((one) => one.id === chosen) ?? allowed[0])?.id ?? '';
  const query = useQuery(
    (signal) =>
      api.GET('/api/v1/tenants/{id}/alert-recipients', { params: { path: { id } }, signal }),
    [id],
    { isEnabled: id !== '' },
  );
  if (id === '') return null;
  const choice = allowed.length > 1 && (
    <Select
      label="Recipients of which tenant"
      options={allowed.map((one) => [one.id, one.name] as const)}
      value={id}
      onChange={choose}
    />
  );
  return (
    <Card title="Recipients of the tenant" actions={choice}>
      <Loaded query={query}>
        {(stored) => <RecipientsForm key={id} id={id} stored={stored} />}
      </Loaded>
      <p class="muted small">
        Set thresholds for values on the page of an <a href={link(['applications'])}>application</a>
        . A device counts as silent by the uplink interval of its{' '}
        <a href={link(['profiles'])}>profile</a>.
      </p>
    </Card>
  );
}
