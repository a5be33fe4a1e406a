// The frames of the whole cluster, with filters: as they arrive, or those of the past.
import { Activity, Pause, Play, SearchX, X } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, type Query } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link, queryParam, setQuery } from '../app/router.ts';
import { may, tenantId, tenants } from '../app/session.ts';
import { RegisterGateway } from '../gateways/UnknownGateways.tsx';
import { tern } from '../text/command.ts';
import { count, number } from '../text/format.ts';
import { parseHex } from '../text/hex.ts';
import {
  Badge,
  Button,
  Card,
  Command,
  Empty,
  Name,
  Notice,
  type Options,
  Page,
  SearchBox,
  Select,
  Tabs,
  tabsOf,
} from '../ui/index.ts';
import { PastFrames } from './PastFrames.tsx';
import { Rows } from './Rows.tsx';
import { type Frames, useFrames } from './useFrames.ts';

/** The page keeps no more frames than it shows. */
const FRAMES_MAX = 100;
const FILTERS = ['devEui', 'gatewayId', 'applicationId', 'kind', 'outcome', 'problems'] as const;
const TABS = [
  ['', 'Live'],
  ['past', 'Past'],
] as const;
const KINDS: Options = [
  ['', 'All kinds'],
  ['uplink', 'Uplinks'],
  ['join', 'Joins'],
  ['other', 'Other frames'],
];
const OUTCOMES: Options = [
  ['', 'All verdicts'],
  ['problems', 'Problems'],
  ['accepted', 'Accepted'],
  ['refused', 'Refused'],
  ['unknown', 'Unknown senders'],
  ['repeated', 'Repeated'],
  ['buffered', 'Buffered'],
];

function filterOfAddress(): Query {
  const [devEui = '', gatewayId, applicationId, kind, outcome] = FILTERS.map(queryParam);
  const devAddr = parseHex(devEui, 4);
  const sender = devAddr ? { devAddr } : { devEui: devEui.trim() };
  const verdict = queryParam('problems') ? { problems: true } : { outcome };
  return { ...sender, ...verdict, gatewayId, applicationId, kind, tenantId: tenantId.value };
}

function ApplicationFilter({ id }: { id: string }) {
  const { data } = useQuery(
    (signal) => api.GET('/api/applications/{id}', { params: { path: { id } }, signal }),
    [id],
    { everyMs: Number.POSITIVE_INFINITY },
  );
  return (
    <Button icon={X} onClick={() => setQuery({ applicationId: '' })}>
      Only application <Name value={data?.application.name ?? ''} />
    </Button>
  );
}

function Filters() {
  const field = (name: (typeof FILTERS)[number]) => ({
    value: queryParam(name),
    onChange: (value: string) => setQuery({ [name]: value }),
  });
  return (
    <div class="row frame-filters">
      <SearchBox label="Device or DevAddr" {...field('devEui')} />
      <SearchBox label="Gateway" {...field('gatewayId')} />
      <Select label="Kind" options={KINDS} {...field('kind')} />
      <Select
        label="Verdict"
        options={OUTCOMES}
        value={queryParam('problems') ? 'problems' : queryParam('outcome')}
        onChange={(value) => {
          const isProblems = value === 'problems';
          setQuery({ problems: isProblems || '', outcome: isProblems ? '' : value });
        }}
      />
      {queryParam('applicationId') && <ApplicationFilter id={queryParam('applicationId')} />}
    </div>
  );
}

/** A gateway that hears nothing yet has no frame in the list. */
function UnknownGateways() {
  const query = useQuery((signal) => api.GET('/api/v1/gateways/unknown', { signal }), [], {
    everyMs: 5_000,
    isEnabled: may('gateways'),
  });
  const [first, ...others] = query.data?.result ?? [];
  if (!first) return null;
  const title =
    others.length > 0
      ? `${count(others.length + 1, 'gateway')} are not registered`
      : `Gateway ${first.gatewayId} is not registered`;
  const list = (
    <Button isSmall href={link(['gateways'])}>
      Show them
    </Button>
  );
  const action = others.length > 0 ? list : <RegisterGateway gatewayId={first.gatewayId} />;
  return (
    <Notice tone="warning" title={title} action={action}>
      Frames are dropped until their gateway is registered.
    </Notice>
  );
}

function Status({ feed, isPaused }: { feed: Frames; isPaused: boolean }) {
  if (isPaused) return <Badge>{`Paused, ${number(feed.waiting)} new`}</Badge>;
  if (feed.isOpen) return <Badge tone="good">Live</Badge>;
  return feed.error?.isTransient ? <Badge tone="warning">Not connected</Badge> : null;
}

function Nothing() {
  if (FILTERS.some(queryParam)) {
    const all = <Button href={link(['frames'])}>Show all frames</Button>;
    return (
      <Empty icon={SearchX} title="No recent frame fits these filters" action={all}>
        The next one that does appears here.
      </Empty>
    );
  }
  const action = <Button href={link(['gateways'])}>See the gateways</Button>;
  return (
    <Empty icon={Activity} title="Waiting for the first frame" action={action}>
      Every frame that a gateway forwards appears here, also from devices that are not registered.
    </Empty>
  );
}

/** Both tabs have the same filters. */
function FrameTabs() {
  const filters = Object.fromEntries(FILTERS.map((name) => [name, queryParam(name)]));
  return <Tabs tabs={tabsOf(TABS, (tab) => link(['frames'], { tab, ...filters })).tabs} />;
}

function Live() {
  const [isPaused, setPaused] = useState(false);
  const filter = filterOfAddress();
  const feed = useFrames(filter, FRAMES_MAX, isPaused);
  const tenant = tenants.value.find((one) => one.id === tenantId.value)?.name;
  const options = {
    frames: true,
    tenant,
    device: filter.devEui?.toString(),
    gateway: filter.gatewayId?.toString(),
  };
  const pause = (
    <Button
      kind={isPaused ? 'primary' : 'plain'}
      icon={isPaused ? Play : Pause}
      onClick={() => setPaused(!isPaused)}
    >
      {isPaused ? 'Resume' : 'Pause'}
    </Button>
  );
  return (
    <Page title="Live frames" status={<Status feed={feed} isPaused={isPaused} />} actions={pause}>
      <FrameTabs />
      <UnknownGateways />
      <Filters />
      <Card isFlush>
        <Rows feed={feed} empty={<Nothing />} />
      </Card>
      <Command text={tern('watch', [], options)} />
    </Page>
  );
}

export function FramesPage() {
  if (queryParam('tab') !== 'past') return <Live />;
  return (
    <Page title="Past frames">
      <FrameTabs />
      <Filters />
      <Card isFlush>
        <PastFrames filter={filterOfAddress()} name="frames" />
      </Card>
    </Page>
  );
}
