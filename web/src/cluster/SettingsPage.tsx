// The settings of the whole cluster. Only changed fields are sent, so others' changes stay.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { regionOptions } from '../app/regions.ts';
import { type CommandOptions, tern } from '../text/command.ts';
import { size, timeSpan } from '../text/format.ts';
import {
  Card,
  Form,
  Loaded,
  NumberField,
  type Options,
  Page,
  SelectField,
  TextField,
  toast,
} from '../ui/index.ts';
import { ClusterTabs } from './ClusterTabs.tsx';

type Settings = Schema<'ClusterSettings'>;
type Setting = Exclude<keyof Settings, 'eventLog'>;
type TextSetting = 'autoclean' | 'lateMax' | 'maxEventAge' | 'region' | 'sharedStrategy';
type ListSetting = 'devAddrPrefixes' | 'foreignGateways';

const FIELDS: Record<Setting, [label: string, option: keyof CommandOptions<'cluster set'>]> = {
  autoclean: ['Wait for an unreachable node', 'autoclean'],
  minMembers: ['Smallest number of nodes', 'min-members'],
  region: ['Default region', 'region'],
  devAddrPrefixes: ['DevAddr prefixes', 'dev-addr-prefixes'],
  foreignGateways: ['Hear unregistered gateways from', 'foreign-gateways'],
  lateMax: ['Accept late uplinks for', 'late-max'],
  maxEventAge: ['Keep events for', 'max-event-age'],
  maxEventBytes: ['Keep at most, in MiB', 'max-event-bytes'],
  sharedStrategy: ['A shared subscription delivers to', 'shared-strategy'],
  maxSessions: ['Persistent sessions', 'max-sessions'],
  maxSubscriptions: ['Persistent subscriptions', 'max-subscriptions'],
  maxSessionSubscriptions: ['Subscriptions per session', 'max-session-subscriptions'],
  maxQueuedMessages: ['Queued messages', 'max-queued-messages'],
  maxQueuedBytes: ['Queued bytes', 'max-queued-bytes'],
  maxSessionQueuedMessages: ['Messages per session', 'max-session-queued-messages'],
  maxSessionQueuedBytes: ['Bytes per session', 'max-session-queued-bytes'],
  maxRetainedMessages: ['Retained messages', 'max-retained-messages'],
  maxRetainedBytes: ['Retained bytes', 'max-retained-bytes'],
  maxWills: ['Wills', 'max-wills'],
  maxWillBytes: ['Bytes of wills', 'max-will-bytes'],
};
const MIB = 2 ** 20;
const LIMITS = [
  ['maxSessions', 'maxSubscriptions', 'maxSessionSubscriptions'],
  ['maxQueuedMessages', 'maxQueuedBytes', 'maxSessionQueuedMessages', 'maxSessionQueuedBytes'],
  ['maxRetainedMessages', 'maxRetainedBytes', 'maxWills', 'maxWillBytes'],
] as const;
const STRATEGIES: Options = [
  ['round_robin', 'Each subscriber in turn'],
  ['hash_topic', 'One subscriber per topic'],
  ['hash_clientid', 'One subscriber per publisher or device'],
  ['sticky', 'The subscriber with the oldest connection'],
];

function SettingsForm({ stored }: { stored: Settings }) {
  const [draft, setDraft] = useState<Partial<Settings>>({});
  const values = { ...stored, ...draft };
  const changed = (Object.keys(draft) as Setting[]).filter(
    (name) => String(draft[name]) !== String(stored[name]),
  );
  const field = (name: Setting) => ({
    name,
    label: FIELDS[name][0],
    isRequired: true,
    onChange: (value: string | number | string[]) =>
      setDraft((last) => ({ ...last, [name]: value })),
  });
  const text = (name: TextSetting) => ({ ...field(name), value: values[name] ?? '' });
  const list = (name: ListSetting) => ({
    ...field(name),
    isRequired: false,
    value: values[name]?.join(',') ?? '',
    onChange: (typed: string) => field(name).onChange(typed.split(',')),
  });
  const whole = (name: Exclude<Setting, TextSetting | ListSetting>) => {
    const value = values[name] ?? 0;
    return { ...field(name), value, min: 0, hint: name.endsWith('Bytes') && size(value) };
  };
  const save = async () => {
    const body = Object.fromEntries(changed.map((name) => [name, draft[name]]));
    await call(api.PUT('/api/v1/cluster/settings', { body }));
    setDraft((last) => (last === draft ? {} : last));
    toast('The settings are saved, and apply to all nodes.');
  };
  const typed = changed.map((name) => [FIELDS[name][1], String(draft[name])]);
  const options: CommandOptions<'cluster set'> = Object.fromEntries(typed);
  const emptied = typed.filter(([, value]) => value === '').map(([name]) => ` --${name} ''`);
  return (
    <Form
      submit="Save settings"
      command={tern('cluster set', [], options) + emptied.join('')}
      isDisabled={changed.length === 0}
      onSubmit={save}
    >
      <Card title="Nodes and gateways">
        <SelectField
          {...text('region')}
          isRequired={false}
          options={[['', 'As each node was started'], ...regionOptions()]}
          hint="For new device profiles, and for Basics Stations without a channel plan."
        />
        <div class="field-row">
          <TextField {...text('autoclean')} hint="Like 5m. With 0, the cluster waits forever." />
          <NumberField
            {...whole('minMembers')}
            hint="The cluster stops waiting only if this many remain."
          />
          <TextField
            {...text('lateMax')}
            hint="For gateways that were offline. Like 30d, up to 365d."
          />
        </div>
      </Card>
      <Card title="Helium and other networks">
        <TextField
          {...list('devAddrPrefixes')}
          hint="Like 48000800/29, with commas between. A device gets such an address at its next join."
        />
        <TextField
          {...list('foreignGateways')}
          hint="Networks like 192.0.2.0/24, UDP ports of the nodes like :1701, or any."
        />
      </Card>
      <Card title="Event log">
        {stored.eventLog && (
          <p>
            The event log has {size(stored.eventLog.bytes)}, and grows by{' '}
            {size(stored.eventLog.bytesPerDay)} a day. At this rate, the target of an integration
            can be away for <strong>{timeSpan(stored.eventLog.coversSeconds)}</strong> before events
            are lost.
          </p>
        )}
        <div class="field-row">
          <TextField {...text('maxEventAge')} hint="From 1h to 90d." />
          <NumberField
            {...field('maxEventBytes')}
            value={(values.maxEventBytes ?? 0) / MIB}
            step="any"
            hint="From 64 to 16,384."
            onChange={(mib) => field('maxEventBytes').onChange(Math.round(mib * MIB))}
          />
        </div>
        <p class="muted small">
          Every node needs about twice this much room. Lower bounds delete the oldest events.
        </p>
      </Card>
      <Card title="MQTT broker">
        <SelectField {...text('sharedStrategy')} options={STRATEGIES} />
        <h3>Limits</h3>
        {LIMITS.map((row) => (
          <div key={row[0]} class="field-row">
            {row.map((name) => (
              <NumberField key={name} {...whole(name)} />
            ))}
          </div>
        ))}
        <p class="muted small">Lowering a limit deletes nothing. It only stops growth.</p>
      </Card>
    </Form>
  );
}

export function SettingsPage() {
  const query = useQuery((signal) => api.GET('/api/v1/cluster/settings', { signal }), []);
  return (
    <Page title="Cluster settings">
      <ClusterTabs />
      <Loaded query={query}>{(stored) => <SettingsForm stored={stored} />}</Loaded>
    </Page>
  );
}
