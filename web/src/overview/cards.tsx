// The lower part of the overview: gateways, silent devices and the cluster, each in a few rows.
import { CircleCheck } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { MemberName, role, StateBadge } from '../cluster/status.tsx';
import { verdict } from '../cluster/verdict.ts';
import { NoGateways } from '../gateways/GatewayList.tsx';
import { GatewayMap } from '../gateways/GatewayMap.tsx';
import { isPlaced } from '../gateways/location.ts';
import { GatewayBadge, GatewayLink, type ListedGateway } from '../gateways/state.tsx';
import { count, number } from '../text/format.ts';
import { Ago, Badge, Button, Card, Empty, Loaded, Name } from '../ui/index.ts';
import { DeviceLink } from './findings.tsx';
import { type Network, ROWS_MAX } from './queries.ts';

function Row(props: { title: ComponentChildren; note: ComponentChildren; end: ComponentChildren }) {
  return (
    <li class="overview-row">
      <div>
        <div class="truncate strong">{props.title}</div>
        <div class="truncate muted small">{props.note}</div>
      </div>
      {props.end}
    </li>
  );
}

function Gateways({ gateways }: { gateways: readonly ListedGateway[] }) {
  if (gateways.length === 0) return <NoGateways />;
  const worstFirst = ['OFFLINE', 'NEVER_SEEN', 'ONLINE'].flatMap((state) =>
    gateways.filter((one) => one.state === state),
  );
  const hasMap = gateways.some((one) => isPlaced(one.location));
  return (
    <div class={hasMap ? 'overview-gateways' : undefined}>
      {hasMap && <GatewayMap gateways={gateways} />}
      <ul class="list" aria-label="Gateways">
        {worstFirst.slice(0, ROWS_MAX).map((one) => (
          <Row
            key={one.gatewayId}
            title={<GatewayLink gateway={one} />}
            note={
              one.lastSeenAt ? ['heard ', <Ago key="ago" time={one.lastSeenAt} />] : one.gatewayId
            }
            end={<GatewayBadge state={one.state} />}
          />
        ))}
      </ul>
    </div>
  );
}

export function GatewaysCard({ network: { gateways } }: { network: Network }) {
  const total = gateways.data?.totalCount ?? 0;
  const all = total > 0 && (
    <Button isSmall href={link(['gateways'])}>
      {total > ROWS_MAX ? `All ${number(total)} gateways` : 'All gateways'}
    </Button>
  );
  return (
    <Card title="Gateways" actions={all} isFlush>
      <Loaded query={gateways}>{({ result }) => <Gateways gateways={result} />}</Loaded>
    </Card>
  );
}

export function SilentCard({ network: { summary, silent } }: { network: Network }) {
  const total = summary.data?.devices.silent;
  const all = total !== undefined && total > 0 && (
    <Button isSmall href={link(['devices'], { state: 'SILENT' })}>
      {total > ROWS_MAX ? `All ${number(total)} silent devices` : 'All silent devices'}
    </Button>
  );
  const rows = ({ result }: { result: Schema<'DeviceSummary'>[] }) => (
    <ul class="list" aria-label="Silent devices">
      {result.map((one) => (
        <Row
          key={one.devEui}
          title={<DeviceLink device={one} />}
          note={<Name value={one.applicationName} />}
          end={
            <span class="row muted">
              {one.battery === 'LOW' && <Badge tone="warning">Low battery</Badge>}
              <Ago time={one.lastSeenAt} />
            </span>
          }
        />
      ))}
    </ul>
  );
  const none = () => (
    <Empty icon={CircleCheck} title="No device has fallen silent">
      A device is listed here when it has missed three uplinks, by the interval in its profile.
    </Empty>
  );
  return (
    <Card title="Silent devices" actions={all} isFlush>
      {total ? <Loaded query={silent}>{rows}</Loaded> : <Loaded query={summary}>{none}</Loaded>}
    </Card>
  );
}

function Members({ cluster }: { cluster: Schema<'ClusterMembers'> }) {
  const { tone, title, text } = verdict(cluster);
  const load = ({ gateways, mqttClients }: Schema<'MemberReport'>) =>
    `${count(gateways, 'gateway')} · ${count(mqttClients, 'MQTT client')}`;
  return (
    <ul class="list" aria-label="Cluster">
      <li>
        <strong class={`toned tone-${tone}`}>{title}</strong>
        <p class="muted small">{text}</p>
      </li>
      {cluster.members.map((one) => (
        <Row
          key={one.nodeId}
          title={<MemberName member={one} here={cluster.nodeId} />}
          note={`${role(one)} · ${one.report ? load(one.report) : one.address}`}
          end={<StateBadge member={one} />}
        />
      ))}
    </ul>
  );
}

export function ClusterCard({ network: { cluster } }: { network: Network }) {
  const open = (
    <Button isSmall href={link(['cluster'])}>
      All nodes
    </Button>
  );
  return (
    <Card title="Cluster" actions={open} isFlush>
      <Loaded query={cluster}>{(data) => <Members cluster={data} />}</Loaded>
    </Card>
  );
}
