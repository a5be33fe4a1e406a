// Asks before a tenant or an application is deleted, and counts what goes with it.
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { go, link } from '../app/router.ts';
import { isAdmin } from '../app/session.ts';
import { tern } from '../text/command.ts';
import { count } from '../text/format.ts';
import { ConfirmDialog, Loaded, toast } from '../ui/index.ts';

/** The most that the API lists at once. */
const LIMIT = 1_000;
const PAGES_MAX = 20;
const DEVICES_NOTE = ', with keys, activations and queued downlinks';

interface Loss {
  total: number;
  kind: string;
  note?: string;
  /** Whether there may be more than were counted. */
  isPartial?: boolean;
}

type List<Row> = { totalCount: number; result: Row[] };

async function readAll<Row>(read: (offset: number) => Promise<List<Row>>) {
  const rows: Row[] = [];
  for (let page = 0; page < PAGES_MAX; page++) {
    const { totalCount, result } = await read(page * LIMIT);
    rows.push(...result);
    if ((page + 1) * LIMIT >= totalCount) return { rows, isPartial: false };
  }
  return { rows, isPartial: true };
}

async function accountsWhere(goes: (account: Schema<'MqttUser'>) => boolean): Promise<Loss> {
  const { rows, isPartial } = await readAll((offset) =>
    call(api.GET('/api/v1/mqtt-users', { params: { query: { limit: LIMIT, offset } } })),
  );
  // Only an administrator of the server sees the accounts that have rules.
  const total = rows.filter(goes).length;
  return { total, kind: 'MQTT account', isPartial: isPartial || !isAdmin.peek() };
}

async function groupsAndUpdates(owner: {
  tenantId?: string;
  applicationId?: string;
}): Promise<Loss[]> {
  const params = { query: { limit: 1, ...owner } };
  const [groups, updates] = await Promise.all([
    call(api.GET('/api/multicast-groups', { params })),
    call(api.GET('/api/fuota-deployments', { params })),
  ]);
  return [
    { total: groups.totalCount, kind: 'multicast group' },
    { total: updates.totalCount, kind: 'firmware update' },
  ];
}

async function lossesOfApplication(applicationId: string): Promise<Loss[]> {
  const [devices, accounts] = await Promise.all([
    call(api.GET('/api/devices', { params: { query: { limit: 1, applicationId } } })),
    accountsWhere((account) => account.applicationId === applicationId),
  ]);
  return [
    { total: devices.totalCount, kind: 'device', note: DEVICES_NOTE },
    ...(await groupsAndUpdates({ applicationId })),
    accounts,
  ];
}

async function lossesOfTenant(tenantId: string): Promise<Loss[]> {
  const query = { limit: 1, tenantId };
  const own = { ...query, tenantOnly: true };
  const applications = await readAll((offset) =>
    call(api.GET('/api/applications', { params: { query: { tenantId, limit: LIMIT, offset } } })),
  );
  const ids = new Set(applications.rows.map((one) => one.id));
  const [devices, profiles, gateways, keys, users, accounts] = await Promise.all([
    call(api.GET('/api/devices', { params: { query } })),
    call(api.GET('/api/device-profiles', { params: { query: own } })),
    call(api.GET('/api/gateways', { params: { query } })),
    call(api.GET('/api/internal/api-keys', { params: { query } })),
    call(api.GET('/api/tenants/{id}/users', { params: { path: { id: tenantId } } })),
    accountsWhere((account) => account.tenantId === tenantId || ids.has(account.applicationId)),
  ]);
  return [
    { total: ids.size, kind: 'application', isPartial: applications.isPartial },
    { total: devices.totalCount, kind: 'device', note: DEVICES_NOTE },
    ...(await groupsAndUpdates({ tenantId })),
    { total: profiles.totalCount, kind: 'device profile' },
    { total: gateways.totalCount, kind: 'gateway' },
    { total: keys.totalCount, kind: 'API key' },
    { ...accounts, isPartial: accounts.isPartial || applications.isPartial },
    { total: users.totalCount, kind: 'role', note: '; the users themselves stay' },
  ];
}

function Losses({ losses }: { losses: Loss[] }) {
  const present = losses.filter((loss) => loss.total > 0);
  if (present.length === 0) return <p>It has no devices. This cannot be undone.</p>;
  return (
    <div>
      <p>This cannot be undone. It also deletes:</p>
      <ul class="losses">
        {present.map(({ total, kind, note, isPartial }) => (
          <li key={kind}>
            {isPartial && 'at least '}
            <strong>{count(total, kind)}</strong>
            {note}
          </li>
        ))}
      </ul>
    </div>
  );
}

interface Props {
  kind: 'tenant' | 'application';
  id: string;
  name: string;
  onClose: () => void;
}

export function DeleteDialog({ kind, id, name, onClose }: Props) {
  const read = kind === 'tenant' ? lossesOfTenant : lossesOfApplication;
  const losses = useQuery(
    async () => ({ data: await read(id), response: new Response() }),
    [kind, id],
  );
  const remove = async () => {
    await call(api.DELETE(`/api/${kind}s/{id}`, { params: { path: { id } } }));
    toast(`The ${kind} is deleted.`);
    go(link([`${kind}s`]));
  };
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      confirm={`Delete ${kind}`}
      command={tern(`${kind} delete`, [kind === 'tenant' ? name : id])}
      typed={losses.data?.some((loss) => loss.total > 0) ? name : undefined}
      isDisabled={!losses.data}
      onConfirm={remove}
      onClose={onClose}
    >
      <Loaded query={losses}>{(data) => <Losses losses={data} />}</Loaded>
    </ConfirmDialog>
  );
}
