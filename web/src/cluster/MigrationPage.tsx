// Copies a ChirpStack into this cluster: first as a preview, and then for real.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { number, sentence } from '../text/format.ts';
import {
  Ago,
  Button,
  Card,
  CheckField,
  type Column,
  ConfirmDialog,
  Form,
  Loaded,
  Name,
  Notice,
  Page,
  Table,
  TextField,
  useValues,
} from '../ui/index.ts';
import { ClusterTabs } from './ClusterTabs.tsx';

type Status = Schema<'MigrationStatus'>;
type Order = Schema<'MigrationOrder'>;
type Count = Schema<'MigrationCount'>;

const EVERY_MS = 1_000;
const ACTIONS = ['created', 'changed', 'unchanged', 'kept', 'refused'] as const;
const capital = (word: string) => word.charAt(0).toUpperCase() + word.slice(1);

const COLUMNS: Column<Count>[] = [
  { title: 'Kind', cell: (row) => `${capital(row.kind)}s` },
  ...ACTIONS.map(
    (action): Column<Count> => ({
      title: capital(action),
      kind: 'number',
      cell: (row) => number(row[action]),
    }),
  ),
];

function commandOf({ source, user, tenant, overwrite, dryRun }: Order): string {
  return tern('migrate chirpstack', [source || 'URL'], {
    user,
    tenant,
    overwrite,
    'dry-run': dryRun,
  });
}

function titleOf({ state, order: { dryRun }, result }: Status): string {
  if (state === 'running') return dryRun ? 'The preview is running' : 'The migration is running';
  if (state === 'failed') return dryRun ? 'The preview has failed' : 'The migration has failed';
  if (dryRun) return 'Preview: nothing was written';
  return result.some((row) => row.refused > 0)
    ? 'Not all could be copied'
    : 'The migration is done';
}

function Remark({ remark: { text, objects, count } }: { remark: Schema<'MigrationRemark'> }) {
  const more = count > objects.length ? ` and ${number(count - objects.length)} more` : '';
  return (
    <li>
      <Name value={sentence(text.replace(/^note: /, '').replaceAll('`', ''))} />
      {count > 0 && (
        <p class="muted small">
          <Name value={objects.join(', ')} />
          {more}
        </p>
      )}
    </li>
  );
}

function Result({ status }: { status: Status }) {
  const { order, startedAt, error, remarks } = status;
  const rows = status.result.filter((row) => ACTIONS.some((action) => row[action] > 0));
  const began = (
    <span class="muted small">
      From <Name value={order.source} />, begun <Ago time={startedAt} />
    </span>
  );
  return (
    <Card title={titleOf(status)} actions={began} isFlush>
      {error && (
        <div class="card-body">
          <Notice tone="bad" isAlert>
            {sentence(error)} {!order.dryRun && 'What was copied stays, and a new run goes on.'}
          </Notice>
        </div>
      )}
      <Table
        label="Objects"
        columns={COLUMNS}
        rows={rows}
        rowKey={(row) => row.kind}
        empty={null}
      />
      {remarks.length > 0 && (
        <ul class="list" aria-label="Remarks">
          {remarks.map((remark) => (
            <Remark key={remark.text} remark={remark} />
          ))}
        </ul>
      )}
    </Card>
  );
}

function Migration({ status }: { status: Status }) {
  const { values, bind } = useValues({ ...status.order, secret: '' });
  const [isAsked, setAsked] = useState(false);
  const { secret, ...typed } = values;
  const [preview, real] = [
    { ...typed, dryRun: true },
    { ...typed, dryRun: false },
  ];
  const start = (order: Order) => call(api.POST('/api/v1/migration', { body: { order, secret } }));
  const isPreviewed = status.state === 'done' && commandOf(status.order) === commandOf(preview);
  return (
    <div class="stack">
      <Card title="From ChirpStack 4">
        <Form
          submit="Preview"
          command={commandOf(preview)}
          isDisabled={status.state === 'running'}
          onSubmit={() => start(preview)}
          actions={
            <Button isDisabled={!isPreviewed || secret === ''} onClick={() => setAsked(true)}>
              Migrate
            </Button>
          }
        >
          <p>
            Tern copies tenants, profiles, gateways and devices with their sessions, and changes
            nothing there. Repeat it until you move the gateways. Users come with their roles, and
            each needs a link for a new password from the list of users.
          </p>
          <div class="field-row">
            <TextField
              {...bind('source')}
              label="Address"
              placeholder="http://10.0.0.5:8080"
              hint="That of its web page, as this node reaches it."
              isCode
              isRequired
            />
            <TextField
              {...bind('tenant')}
              label="Only this tenant"
              hint="Leave it empty to copy all."
            />
          </div>
          <div class="field-row">
            <TextField
              {...bind('user')}
              label="User there"
              hint="Leave it empty for an API key. With a user, the receive windows are copied too."
            />
            <TextField
              {...bind('secret')}
              label="Password or API key"
              type="password"
              hint="It is not stored."
              isRequired
            />
          </div>
          <CheckField {...bind('overwrite')} label="Also replace what was changed here" />
        </Form>
      </Card>
      {status.state !== 'none' && <Result status={status} />}
      {isAsked && (
        <ConfirmDialog
          title="Copy what the preview shows?"
          confirm="Migrate"
          isDangerous={false}
          command={commandOf(real)}
          onConfirm={() => start(real)}
          onClose={() => setAsked(false)}
        >
          <p>The node goes on if you close this page.</p>
        </ConfirmDialog>
      )}
    </div>
  );
}

export function MigrationPage() {
  const query = useQuery((signal) => api.GET('/api/v1/migration', { signal }), [], {
    everyMs: EVERY_MS,
  });
  return (
    <Page title="Migration">
      <ClusterTabs />
      <Loaded query={query}>{(status) => <Migration status={status} />}</Loaded>
    </Page>
  );
}
