// The dialogs that add, change and replay an integration.
import { api, call, type Schema } from '../api/client.ts';
import { tern } from '../text/command.ts';
import {
  ApplicationField,
  CheckField,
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

type Kind = Integration['kind'];

/** Each kind with its name, and the form of its URL. */
const KINDS: Record<Kind, readonly [string, string]> = {
  HTTP: ['Webhook', 'https://HOST/PATH'],
  INFLUX_DB: ['InfluxDB', 'http://HOST:8086/write?db=NAME'],
  THINGS_BOARD: ['ThingsBoard', 'https://HOST'],
  POSTGRESQL: ['PostgreSQL', 'postgres://USER:PASSWORD@HOST/DATABASE'],
  MQTT: ['MQTT broker', 'mqtt://USER:PASSWORD@HOST'],
  AMQP: ['AMQP', 'amqp://USER:PASSWORD@HOST/VHOST'],
  KAFKA: ['Kafka', 'kafka://HOST:9092/TOPIC'],
};

export function kindName({ kind, isHomeAssistant }: Integration): string {
  return isHomeAssistant ? 'Home Assistant' : KINDS[kind][0];
}

const BLANK: Integration = {
  id: '',
  applicationId: '',
  name: '',
  kind: 'HTTP',
  url: '',
  headers: {},
  signingSecret: '',
  events: [],
  encoding: 'JSON',
  topic: '',
  commandTopic: '',
  caCertificate: '',
  clientCertificate: '',
  clientKey: '',
  timeoutSeconds: 0,
  eventsPerRequest: 0,
  isStrict: false,
  isHomeAssistant: false,
  isPaused: false,
};

const isBroker = (kind: Kind) => kind === 'MQTT' || kind === 'AMQP' || kind === 'KAFKA';
const isHttp = (kind: Kind) => !isBroker(kind) && kind !== 'POSTGRESQL';
const hasEncoding = (kind: Kind) => isBroker(kind) || kind === 'HTTP';

/** The server refuses a setting that the kind has no use for. */
function withoutUnused(one: Integration): Integration {
  const { kind } = one;
  return {
    ...one,
    ...(!isHttp(kind) && { headers: {}, signingSecret: '' }),
    ...(!hasEncoding(kind) && { encoding: 'JSON' }),
    ...((kind !== 'HTTP' || one.encoding === 'PROTOBUF') && { eventsPerRequest: 0 }),
    ...(!isBroker(kind) && { topic: '' }),
    ...(kind !== 'MQTT' && { commandTopic: '', isHomeAssistant: false }),
    ...(kind === 'MQTT' &&
      one.isHomeAssistant && { encoding: 'JSON', isStrict: false, events: [] }),
  };
}

function optionsOf(one: Integration) {
  return {
    endpoint: one.url.replace(/(\/\/[^/:@]*):[^/]*@/, '$1:PASSWORD@'),
    events: one.events.join(','),
    encoding: one.encoding === 'PROTOBUF' && 'protobuf',
    topic: one.topic,
    'command-topic': one.commandTopic,
    'target-timeout': one.timeoutSeconds > 0 && String(one.timeoutSeconds),
    'events-per-request': one.eventsPerRequest > 0 && String(one.eventsPerRequest),
    strict: one.isStrict && 'true',
    'home-assistant': one.isHomeAssistant && 'true',
    site: one.site ?? '',
  } as const;
}

function commandOf(old: Integration, one: Integration): string {
  const options = optionsOf(one);
  if (one.id) {
    // `tern(..)` leaves an empty option out, and an update would then keep the old value.
    const cleared = (['events', 'topic', 'command-topic', 'site'] as const)
      .filter((name) => optionsOf(old)[name] && !options[name])
      .map((name) => `--${name} ""`);
    return [tern('integration update', [one.id], options), ...cleared].join(' ');
  }
  return tern('integration add', [one.name], {
    application: one.applicationId,
    influxdb: one.kind === 'INFLUX_DB',
    thingsboard: one.kind === 'THINGS_BOARD',
    ...options,
  });
}

type Values = Omit<Integration, 'events' | 'site'> & { events: string; site: string };
type Bind = ReturnType<typeof useValues<Values>>['bind'];

function FieldsOfKind({ kind, bind }: { kind: Kind; bind: Bind }) {
  return (
    <>
      {hasEncoding(kind) && (
        <SelectField
          label="Encoding"
          options={[
            ['JSON', 'JSON'],
            ['PROTOBUF', 'Protocol Buffers'],
          ]}
          {...bind('encoding')}
        />
      )}
      {isBroker(kind) && (
        <TextField
          label={kind === 'MQTT' ? 'Topic of events' : 'Key'}
          hint="With {{application_id}}, {{dev_eui}} and {{event}}. Empty: as in ChirpStack."
          isCode
          {...bind('topic')}
        />
      )}
      {kind === 'MQTT' && (
        <TextField
          label="Topic of downlinks"
          hint="With {{dev_eui}} as one level, or off. Empty: as in ChirpStack."
          isCode
          {...bind('commandTopic')}
        />
      )}
      {isHttp(kind) && (
        <TagsField label="Headers" hint="Like Authorization." {...bind('headers')} />
      )}
      {kind === 'HTTP' && (
        <TextField
          label="Signing secret"
          hint="whsec_ and base64, to sign as Standard Webhooks."
          isCode
          {...bind('signingSecret')}
        />
      )}
      {kind === 'HTTP' && (
        <NumberField
          label="Events per request"
          hint="Above 0, the web hook gets JSON arrays of up to so many events."
          min={0}
          max={1000}
          {...bind('eventsPerRequest')}
        />
      )}
      {hasEncoding(kind) && (
        <CheckField
          label="Only ChirpStack's fields"
          hint="For a receiver that refuses unknown fields, like late."
          {...bind('isStrict')}
        />
      )}
    </>
  );
}

function HomeAssistantFields({ bind }: { bind: Bind }) {
  const commands = bind('commandTopic');
  return (
    <>
      <TextField label="Discovery prefix" placeholder="homeassistant" isCode {...bind('topic')} />
      <CheckField
        label="Buttons"
        hint="Home Assistant can queue the saved downlinks of a device’s profile."
        value={commands.value !== 'off'}
        onChange={(isOn) => commands.onChange(isOn ? '' : 'off')}
      />
    </>
  );
}

function ConnectionFields({ bind }: { bind: Bind }) {
  return (
    <>
      <TextField
        label="Site"
        hint="The nodes of this site keep delivering when they are cut off."
        {...bind('site')}
      />
      <NumberField
        label="Timeout in seconds"
        hint="Leave it at 0 to wait 30 seconds."
        min={0}
        max={300}
        {...bind('timeoutSeconds')}
      />
      <TextField
        label="CA certificate"
        hint="As PEM, if TLS needs it. The command below leaves out files and secrets."
        isCode
        rows={2}
        {...bind('caCertificate')}
      />
      <TextField
        label="Client certificate"
        hint="As PEM, if the target asks for one."
        isCode
        rows={2}
        {...bind('clientCertificate')}
      />
      <TextField label="Client key" isCode rows={2} {...bind('clientKey')} />
    </>
  );
}

export function write({ integration, updatedAt }: Details, changes: Partial<Integration>) {
  const params = { path: { id: integration.id }, query: { ifUpdatedAt: updatedAt ?? '' } };
  const body = { integration: { ...integration, ...changes } };
  return call(api.PUT('/api/v1/integrations/{id}', { params, body }));
}

/** Without `old`, it adds one. */
export function IntegrationDialog(props: {
  /** Without it, the dialog asks for the application. */
  applicationId?: string;
  old?: Details;
  onClose: () => void;
}) {
  const { applicationId = '', old, onClose } = props;
  const opened = old?.integration ?? { ...BLANK, applicationId };
  const { values, bind } = useValues<Values>({
    ...opened,
    events: opened.events.join(', '),
    site: opened.site ?? '',
  });
  const events = values.events.split(/[\s,;]+/).filter(Boolean);
  const integration = withoutUnused({ ...values, events });
  const command = commandOf(opened, integration);
  const save = async () => {
    if (old) await write(old, integration);
    else await call(api.POST('/api/v1/integrations', { body: { integration } }));
    toast('The integration is saved.');
    onClose();
  };
  const kinds = Object.entries(KINDS).map(([kind, [name]]) => [kind as Kind, name] as const);
  return (
    <Dialog title={old ? `Edit ${opened.name}` : 'Add integration'} onClose={onClose}>
      <Form submit="Save" command={command} onSubmit={save} onCancel={onClose}>
        <TextField label="Name" isRequired {...bind('name')} />
        {!applicationId && <ApplicationField {...bind('applicationId')} />}
        <SelectField label="Kind" options={kinds} {...bind('kind')} />
        <TextField
          label="URL"
          hint={`Like ${KINDS[values.kind][1]}`}
          isRequired
          isCode
          {...bind('url')}
        />
        {values.kind === 'MQTT' && (
          <CheckField
            label="Home Assistant"
            hint="It finds the devices and their values by itself. The broker gets no events."
            {...bind('isHomeAssistant')}
          />
        )}
        {integration.isHomeAssistant ? (
          <HomeAssistantFields bind={bind} />
        ) : (
          <>
            <TextField
              label="Events"
              hint="Some of up, join, ack, txack, status, log. Empty: all."
              {...bind('events')}
            />
            <FieldsOfKind kind={values.kind} bind={bind} />
          </>
        )}
        <ConnectionFields bind={bind} />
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
