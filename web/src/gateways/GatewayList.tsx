// The list of gateways with its map, and above it those that wait to be registered.
import { Plus, RadioTower, SearchX } from 'lucide-preact';
import { link, queryParam, setQuery } from '../app/router.ts';
import { may, tenantId, tenants } from '../app/session.ts';
import { count, number } from '../text/format.ts';
import {
  Ago,
  Button,
  Card,
  type Column,
  Empty,
  Hex,
  Loaded,
  Name,
  Page,
  Pager,
  pageQuery,
  SearchBox,
  Select,
  Table,
} from '../ui/index.ts';
import { GatewayMap } from './GatewayMap.tsx';
import { isPlaced, positionText } from './location.ts';
import { GATEWAYS_MAX, type Gateways, useGateways, useUnknownGateways } from './queries.ts';
import { RelayGateways } from './RelayGateways.tsx';
import { GatewayBadge, GatewayLink, type ListedGateway, STATES } from './state.tsx';
import { UnknownGateways } from './UnknownGateways.tsx';

function columns(): (Column<ListedGateway> | false)[] {
  const tenantOf = (one: ListedGateway) => tenants.value.find(({ id }) => id === one.tenantId);
  return [
    { title: 'Name', orderBy: 'NAME', cell: (one) => <GatewayLink gateway={one} /> },
    { title: 'State', cell: (one) => <GatewayBadge state={one.state} /> },
    { title: 'EUI', orderBy: 'GATEWAY_ID', cell: (one) => <Hex value={one.gatewayId} /> },
    tenants.value.length > 1 &&
      !tenantId.value && {
        title: 'Tenant',
        isMinor: true,
        cell: (one) => <Name value={tenantOf(one)?.name ?? ''} />,
      },
    {
      title: 'Location',
      isMinor: true,
      cell: ({ location }) => (
        <span class="muted nowrap">{isPlaced(location) ? positionText(location) : 'none'}</span>
      ),
    },
    {
      title: 'Last heard',
      orderBy: 'LAST_SEEN_AT',
      cell: (one) => <Ago time={one.lastSeenAt} never="not yet" />,
    },
  ];
}

export function AddGatewayButton({ kind = 'primary' }: { kind?: 'primary' | 'plain' }) {
  if (!may('gateways')) return null;
  return (
    <Button kind={kind} icon={Plus} href={link(['gateways', 'new'])}>
      Add gateway
    </Button>
  );
}

export function NoGateways() {
  return (
    <Empty icon={RadioTower} title="No gateways yet" action={<AddGatewayButton kind="plain" />}>
      A gateway hears the devices and forwards their frames to this server.
    </Empty>
  );
}

function Results({ all, state }: { all: Gateways; state: string }) {
  const found = all.result.filter((one) => !state || one.state === state);
  const { limit, offset } = pageQuery();
  const clear = (
    <Button onClick={() => setQuery({ search: '', state: '' })}>Show all gateways</Button>
  );
  const nothing = <Empty icon={SearchX} title="No gateway fits" action={clear} />;
  return (
    <>
      {found.some((one) => isPlaced(one.location)) && <GatewayMap gateways={found} />}
      <Table
        label="Gateways"
        columns={columns()}
        rows={found.slice(offset, offset + limit)}
        rowKey={(one) => one.gatewayId}
        empty={state || queryParam('search') ? nothing : <NoGateways />}
      />
      <Pager total={found.length} />
      {all.totalCount > GATEWAYS_MAX && (
        <p class="gateway-note">
          List, map and filter cover the first {number(GATEWAYS_MAX)} of{' '}
          {count(all.totalCount, 'gateway')}. A search covers all.
        </p>
      )}
    </>
  );
}

export function GatewayList() {
  const search = queryParam('search');
  const state = Object.hasOwn(STATES, queryParam('state')) ? queryParam('state') : '';
  const order = { orderBy: queryParam('orderBy'), orderByDesc: queryParam('desc') === 'true' };
  const gateways = useGateways({ search, ...order });
  const unknown = useUnknownGateways().data?.result ?? [];
  const options = Object.entries(STATES).map(([value, { label }]) => {
    const inState = gateways.data?.result.filter((one) => one.state === value);
    return [value, inState ? `${label} (${number(inState.length)})` : label] as const;
  });
  const total = gateways.data?.totalCount;
  return (
    <Page
      title="Gateways"
      subtitle={total ? `${number(total)} ${search ? 'found' : 'registered'}` : undefined}
      actions={<AddGatewayButton />}
    >
      {unknown.length > 0 && (
        <Card title="Heard, but not registered" isFlush>
          <UnknownGateways gateways={unknown} />
        </Card>
      )}
      <Card isFlush>
        <div class="toolbar">
          <SearchBox
            label="Search by name or EUI"
            value={search}
            onChange={(text) => setQuery({ search: text })}
          />
          <Select
            label="State"
            options={[['', 'All states'], ...options]}
            value={state}
            onChange={(value) => setQuery({ state: value })}
          />
        </div>
        <Loaded query={gateways}>{(all) => <Results all={all} state={state} />}</Loaded>
      </Card>
      <RelayGateways />
    </Page>
  );
}
