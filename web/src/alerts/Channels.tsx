// Where alerts are sent by the settings of this node, how that went last, and the test.
import { Send } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { count, sentence } from '../text/format.ts';
import {
  Ago,
  Badge,
  Button,
  Card,
  type Column,
  Command,
  Loaded,
  Name,
  Notice,
  Table,
} from '../ui/index.ts';

type Channel = Schema<'AlertChannel'>;

const WORDS: Record<Channel['name'], { label: string; setting: string }> = {
  mqtt: { label: 'MQTT', setting: 'alerts.enabled' },
  mail: { label: 'E-mail', setting: 'alerts.mail.*' },
  hook: { label: 'Webhook', setting: 'alerts.hook.url' },
  tenants: { label: 'E-mail to tenants', setting: 'alerts.mail.tenants' },
};

function State({ channel: { target, error, waiting } }: { channel: Channel }) {
  if (!target) return <Badge>Not set up</Badge>;
  return (
    <span class="row tight">
      <Badge tone={error ? 'bad' : 'good'}>{error ? 'Failing' : 'Set up'}</Badge>
      {error && <Name value={sentence(error)} />}
      {waiting > 0 && <span class="muted">{count(waiting, 'change waits', 'changes wait')}</span>}
    </span>
  );
}

const COLUMNS: Column<Channel>[] = [
  { title: 'Channel', cell: (one) => <span class="nowrap">{WORDS[one.name].label}</span> },
  {
    title: 'Sent to',
    cell: ({ name, target }) =>
      target ? (
        <span class="mono name">{target}</span>
      ) : (
        <span class="muted">
          Set <code>{WORDS[name].setting}</code>
        </span>
      ),
  },
  { title: 'State', cell: (one) => <State channel={one} /> },
  { title: 'Last sent', cell: (one) => one.sentAt && <Ago time={one.sentAt} /> },
];

function Results({ channels }: { channels: readonly Channel[] }) {
  return channels
    .filter((one) => one.target)
    .map(({ name, error }) => (
      <Notice
        key={name}
        tone={error ? 'bad' : 'good'}
        title={`${WORDS[name].label}: the test ${error ? 'has failed' : 'was sent'}`}
        isAlert
      >
        {error && sentence(error)}
      </Notice>
    ));
}

export function Channels() {
  const query = useQuery((signal) => api.GET('/api/v1/alert-channels', { signal }), []);
  const [tested, setTested] = useState<readonly Channel[]>([]);
  const test = useAction(async () => {
    setTested([]);
    setTested((await call(api.POST('/api/v1/alert-channels/test', { body: {} }))).channels);
  });
  const button = (
    <Button icon={Send} isBusy={test.isBusy} onClick={test.run}>
      Send a test
    </Button>
  );
  return (
    <Loaded query={query}>
      {({ node, isEnabled, channels }) => (
        <>
          {!isEnabled && (
            <Notice tone="warning" title="This node looks for no problems">
              The setting <code>alerts.enabled</code> is off.
            </Notice>
          )}
          <Card title="Where the alerts of all tenants are sent" actions={button} isFlush>
            <Table
              label="Channels"
              columns={COLUMNS}
              rows={channels}
              rowKey={(one) => one.name}
              empty={null}
            />
          </Card>
          <Results channels={tested} />
          {test.error && (
            <Notice tone="bad" isAlert>
              {sentence(test.error.message)}
            </Notice>
          )}
          <p class="muted">
            These are the settings of <Name value={node} />, which also sends the test. Alerts are
            sent by the leader, so give all nodes the same settings.
          </p>
          <Command text={tern('alert test', [])} />
        </>
      )}
    </Loaded>
  );
}
