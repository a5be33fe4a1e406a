// One gateway: its state and what to do about it, its place, its statistics, graphs and frames.

import { MapPin, Pencil, Settings2, Trash2 } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { Changes } from '../access/Records.tsx';
import { api, call, type Schema } from '../api/client.ts';
import type { QueryState } from '../api/useQuery.ts';
import { go, link } from '../app/router.ts';
import { may, tenants } from '../app/session.ts';
import { FrameList, FramesTab } from '../frames/FrameList.tsx';
import { Graphs } from '../history/Graphs.tsx';
import { Note } from '../history/Note.tsx';
import { gatewayPanels } from '../history/panels.ts';
import { gatewaySource } from '../history/sources.ts';
import { PlanLink, ProposedPlan } from '../manage/plans.tsx';
import { tern } from '../text/command.ts';
import { dateAndTime, naturalOrder, number } from '../text/format.ts';
import {
  Ago,
  Badge,
  Button,
  Card,
  type Column,
  ConfirmDialog,
  Dialog,
  Empty,
  Facts,
  Hex,
  Loaded,
  Name,
  Notice,
  Page,
  Table,
  Tabs,
  Tags,
  tabsOf,
  toast,
} from '../ui/index.ts';
import { Connect, PROTOCOLS } from './Connect.tsx';
import { DutyCycle } from './DutyCycle.tsx';
import { ForwarderSettings } from './ForwarderSettings.tsx';
import { isPlaced, positionText } from './location.ts';
import { MapView } from './MapView.tsx';
import { reportedLocation, useGateway, useReports } from './queries.ts';
import { Reports } from './Reports.tsx';
import { GatewayBadge, STATES } from './state.tsx';

/** Whoever mounts a gateway waits on this page for its first datagram. */
const EVERY_MS = 2_000;
/** A downlink needs a PULL_DATA that is at most this old. */
const PULL_AGE_MAX_S = 60;

const TABS = [
  ['', 'Overview'],
  ['connect', 'Connect'],
  ['graphs', 'Graphs'],
  ['frames', 'Frames'],
] as const;

type Details = Schema<'GatewayDetails'>;
type Gateway = Schema<'Gateway'>;

const hasPath = (pullAge: number | null) => pullAge !== null && pullAge <= PULL_AGE_MAX_S;

function Trouble({
  details: { gateway, state, lastSeenAt, pullAge, credential },
}: {
  details: Details;
}) {
  if (state === 'ONLINE') {
    return (
      !hasPath(pullAge) && (
        <Notice tone="warning" title="This gateway cannot get downlinks">
          No PULL_DATA has come from it in the last minute, so it can answer no join. Check{' '}
          <code>serv_port_down</code> in its packet forwarder, and the firewall.
        </Notice>
      )
    );
  }
  return (
    <Card>
      {state === 'OFFLINE' ? (
        <Notice tone="bad" title="This gateway has stopped sending">
          It was last heard <Ago time={lastSeenAt} />. Check its power, its network and its packet
          forwarder.
        </Notice>
      ) : (
        <Notice title="Waiting for this gateway">
          Nothing has arrived from it since the server started. This page shows when it connects.
        </Notice>
      )}
      {credential === 'NONE' && <ForwarderSettings gatewayId={gateway.gatewayId} />}
      <p>
        <a href={link(['gateways', gateway.gatewayId], { tab: 'connect' })}>
          Connect a Basics Station or an MQTT Forwarder
        </a>
      </p>
    </Card>
  );
}

function Failures({ failures = [] }: { failures?: Schema<'GatewayFailure'>[] | undefined }) {
  return failures.slice(0, 3).map(({ time, address, cause, remedy }) => (
    <Notice key={time} tone="warning" title={`A connection has failed: ${cause}`}>
      From {address || 'a station that has not named itself'}, <Ago time={time} />.{' '}
      {remedy && `To fix it: ${remedy}.`}
    </Notice>
  ));
}

function Nodes({ query }: { query: QueryState<Schema<'GatewayStats'>> }) {
  const columns: Column<Schema<'GatewayNode'>>[] = [
    { title: 'Node', cell: (one) => <Name value={one.node} /> },
    { title: 'Sends from', cell: (one) => <span class="mono">{one.address}</span> },
    { title: 'Protocol', cell: (one) => PROTOCOLS[one.protocol] },
    {
      title: 'Round trip',
      cell: ({ roundTrip }) =>
        roundTrip === null ? '–' : `${number(Math.round(roundTrip * 1_000))} ms`,
    },
    { title: 'Last heard', cell: (one) => <Ago time={one.lastSeenAt} /> },
    {
      title: 'Downlinks',
      cell: ({ pullAge, protocol }) =>
        hasPath(pullAge) ? (
          <Badge tone="good">Reachable</Badge>
        ) : (
          <Badge>{protocol === 'UDP' ? 'No recent PULL_DATA' : 'Not connected'}</Badge>
        ),
    },
  ];
  if (!query.data?.nodes.length) return null;
  return (
    <Card title="Nodes that hear it" isFlush>
      <Loaded query={query}>
        {({ nodes }) => (
          <Table
            label="Nodes that hear it"
            columns={columns}
            rows={[...nodes].sort((a, b) => naturalOrder(a.node, b.node))}
            rowKey={(one) => one.node}
            empty={null}
          />
        )}
      </Loaded>
    </Card>
  );
}

function radioText({ antennaGain, maxEirp, downlinkRfChain }: Gateway): string {
  const parts = [
    `${number(antennaGain)} dBi antenna`,
    maxEirp !== null && `at most ${maxEirp} dBm EIRP`,
    downlinkRfChain !== null && `RF chain ${downlinkRfChain}`,
  ];
  return parts.filter(Boolean).join(', ');
}

function About({ details }: { details: Details }) {
  const { gateway, lastSeenAt, createdAt } = details;
  const { gatewayId, location } = gateway;
  const tenant = tenants.value.length > 1 && tenants.value.find((t) => t.id === gateway.tenantId);
  const tags = (all: Gateway['tags']) => Object.keys(all).length > 0 && <Tags tags={all} />;
  const altitude = location.altitude ? `, ${number(location.altitude)} m` : '';
  return (
    <Card title="Details">
      <Facts
        facts={[
          ['EUI', <Hex key="eui" value={gatewayId} />],
          ['Last heard', <Ago key="heard" time={lastSeenAt} never="not yet" />],
          ['Location', isPlaced(location) && positionText(location) + altitude],
          ['Site', gateway.site],
          ['Radio', radioText(gateway)],
          ['Duty cycle', gateway.enforceDutyCycle === false && 'Not enforced'],
          [
            'Channel plan',
            gateway.channelPlan ? (
              <PlanLink name={gateway.channelPlan} />
            ) : (
              <ProposedPlan gatewayId={gatewayId} />
            ),
          ],
          ['Reports', `every ${number(gateway.statsInterval)} s`],
          ['Tenant', tenant && <Name value={tenant.name} />],
          ['Tags', tags(gateway.tags)],
          ['Metadata', tags(gateway.metadata)],
          ['Registered', createdAt && dateAndTime(createdAt)],
        ]}
      />
    </Card>
  );
}

function Place({ details, reported }: { details: Details; reported?: Gateway['location'] }) {
  const { gatewayId, name, location, tenantId } = details.gateway;
  const position = isPlaced(location) ? location : reported;
  if (!position) {
    const edit = may('gateways', tenantId) && (
      <Button href={link(['gateways', gatewayId, 'edit'])}>Set the location</Button>
    );
    return (
      <Card isFlush>
        <Empty icon={MapPin} title="No location" action={edit}>
          With a location, the gateway appears on the maps.
        </Empty>
      </Card>
    );
  }
  const label = position === location ? name : 'Reported by the gateway';
  const markers = [{ ...position, label, tone: STATES[details.state].tone }];
  return (
    <Card isFlush>
      <MapView label="Map with the gateway" markers={markers} focus={markers} />
    </Card>
  );
}

function Actions({ gateway: { gatewayId, name, tenantId } }: { gateway: Gateway }) {
  const [dialog, setDialog] = useState<'settings' | 'delete'>();
  const close = () => setDialog(undefined);
  const remove = async () => {
    await call(api.DELETE('/api/gateways/{gatewayId}', { params: { path: { gatewayId } } }));
    toast(`Gateway ${gatewayId} is deleted.`);
    go(link(['gateways']));
  };
  return (
    <>
      <Button icon={Settings2} onClick={() => setDialog('settings')}>
        Forwarder
      </Button>
      {may('gateways', tenantId) && (
        <>
          <Button icon={Pencil} href={link(['gateways', gatewayId, 'edit'])}>
            Edit
          </Button>
          <Button icon={Trash2} onClick={() => setDialog('delete')}>
            Delete
          </Button>
        </>
      )}
      {dialog === 'settings' && (
        <Dialog title="Settings of the packet forwarder" onClose={close}>
          <ForwarderSettings gatewayId={gatewayId} />
        </Dialog>
      )}
      {dialog === 'delete' && (
        <ConfirmDialog
          title="Delete this gateway?"
          confirm="Delete gateway"
          command={tern('gateway delete', [gatewayId])}
          onConfirm={remove}
          onClose={close}
        >
          <p>
            The server will ignore all frames from <Name value={name} isStrong />. Devices that only
            this gateway hears will fall silent.
          </p>
        </ConfirmDialog>
      )}
    </>
  );
}

function Overview({ details }: { details: Details }) {
  const { gatewayId, tenantId } = details.gateway;
  const reports = useReports(gatewayId, details.state);
  return (
    <>
      <Failures failures={reports.data?.failures} />
      <Trouble details={details} />
      <Note kind="gateway" id={gatewayId} canChange={may('gateways', tenantId)} />
      <div class="columns gateway-columns">
        <About details={details} />
        <Place details={details} reported={reportedLocation(reports.data?.reports)} />
      </div>
      <DutyCycle subBands={details.subBands} />
      <Nodes query={reports} />
      <Reports query={reports} />
      <Card
        title="Recent frames"
        actions={
          <Button isSmall href={link(['frames'], { gatewayId })}>
            Watch live
          </Button>
        }
        isFlush
      >
        <FrameList gatewayId={gatewayId} limit={15} />
      </Card>
    </>
  );
}

function Body({ details }: { details: Details }) {
  const { gatewayId } = details.gateway;
  const { tab, tabs } = tabsOf(TABS, (name) => link(['gateways', gatewayId], { tab: name }));
  return (
    <>
      <Tabs tabs={tabs} />
      {tab === '' && <Overview details={details} />}
      {tab === '' && <Changes object={gatewayId} tenantId={details.gateway.tenantId} />}
      {tab === 'connect' && <Connect gateway={details.gateway} />}
      {tab === 'graphs' && <Graphs source={gatewaySource(gatewayId)} panels={gatewayPanels} />}
      {tab === 'frames' && <FramesTab gatewayId={gatewayId} />}
    </>
  );
}

export function GatewayPage({ gatewayId }: { gatewayId: string }) {
  const query = useGateway(gatewayId, EVERY_MS);
  const { gateway, state } = query.data ?? {};
  return (
    <Page
      title={gateway?.name ?? 'Gateway'}
      parent={['Gateways', link(['gateways'])]}
      status={state && <GatewayBadge state={state} />}
      subtitle={gateway?.description && <Name value={gateway.description} />}
      actions={gateway && <Actions gateway={gateway} />}
    >
      <Loaded query={query}>{(details) => <Body details={details} />}</Loaded>
    </Page>
  );
}
