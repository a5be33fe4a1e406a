// The dialogs that add, change and replay an integration.
import { api, call, type Schema } from '../api/client.ts';
import { tern } from '../text/command.ts';
import {
  Dialog,
  Form,
  NumberField,
  SelectField,
  TagsField,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';

export type Details = Schema<'IntegrationDetails'>;
type Integration = Schema<'Integration'>;

export const KINDS = { HTTP: 'Web hook', INFLUX_DB: 'InfluxDB' } as const;

export function write({ integration, updatedAt }: Details, changes: Partial<Integration>) {
  const params = { path: { id: integration.id }, query: { ifUpdatedAt: updatedAt ?? '' } };
  const body = { integration: { ...integration, ...changes } };
  return call(api.PUT('/api/v1/integrations/{id}', { params, body }));
}

/** Without `old`, it adds one. */
export function IntegrationDialog(props: {
  applicationId: string;
  old?: Details;
  onClose: () => void;
}) {
  const { applicationId, old, onClose } = props;
  const blank: Integration = {
    id: '',
    applicationId,
    name: '',
    kind: 'HTTP',
    url: '',
    headers: {},
    signingSecret: '',
    events: [],
    isPaused: false,
  };
  const opened = old?.integration ?? blank;
  const { values, bind } = useValues({ ...opened, events: opened.events.join(', ') });
  const integration = { ...values, events: values.events.split(/[\s,;]+/).filter(Boolean) };
  const save = async () => {
    if (old) await write(old, integration);
    else await call(api.POST('/api/v1/integrations', { body: { integration } }));
    toast('The integration is saved.');
    onClose();
  };
  const isInflux = values.kind === 'INFLUX_DB';
  const options = { endpoint: values.url, events: integration.events.join(',') };
  const command = old
    ? tern('integration update', [opened.id], options)
    : tern('integration add', [values.name], {
        application: applicationId,
        influxdb: isInflux,
        ...options,
      });
  return (
    <Dialog title={old ? `Edit ${opened.name}` : 'Add integration'} onClose={onClose}>
      <Form submit="Save" command={command} onSubmit={save} onCancel={onClose}>
        <TextField label="Name" isRequired {...bind('name')} />
        <SelectField
          label="Kind"
          options={[
            ['HTTP', KINDS.HTTP],
            ['INFLUX_DB', KINDS.INFLUX_DB],
          ]}
          {...bind('kind')}
        />
        <TextField
          label="URL"
          hint={
            isInflux
              ? 'The write endpoint, with its database or bucket in the query.'
              : 'Each event is posted here as JSON.'
          }
          isRequired
          isCode
          {...bind('url')}
        />
        <TextField
          label="Events"
          hint="Some of up, join, ack, txack, status, log. Empty: all."
          {...bind('events')}
        />
        <TagsField
          label="Headers"
          hint="Like Authorization. The command below leaves out these and the secret."
          {...bind('headers')}
        />
        {!isInflux && (
          <TextField
            label="Signing secret"
            hint="whsec_ and base64, to sign as Standard Webhooks."
            isCode
            {...bind('signingSecret')}
          />
        )}
      </Form>
    </Dialog>
  );
}

export function ReplayDialog({ one, onClose }: { one: Integration; onClose: () => void }) {
  const { values, bind } = useValues({ minutes: 60 });
  const since = new Date(Date.now() - (values.minutes || 0) * 60_000).toISOString();
  const replay = async () => {
    const params = { path: { id: one.id } };
    await call(api.POST('/api/v1/integrations/{id}/replay', { params, body: { since } }));
    toast('The events are delivered again.');
    onClose();
  };
  return (
    <Dialog title={`Replay to ${one.name}`} onClose={onClose}>
      <Form
        submit="Replay"
        command={tern('integration replay', [one.id], { since })}
        onSubmit={replay}
        onCancel={onClose}
      >
        <NumberField label="The last minutes" min={1} max={10_080} {...bind('minutes')} />
      </Form>
    </Dialog>
  );
}
