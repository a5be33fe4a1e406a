// Turns what the overview has read into problems, each with its cause and its remedy.
import type { ComponentChildren } from 'preact';
import { Fragment } from 'preact';
import { placeOf } from '../alerts/place.ts';
import type { Schema } from '../api/client.ts';
import { serverNow } from '../api/connection.ts';
import { link } from '../app/router.ts';
import { problems as problemsOf } from '../cluster/verdict.ts';
import { GatewayLink, type ListedGateway } from '../gateways/state.tsx';
import { UnknownGateways } from '../gateways/UnknownGateways.tsx';
import { count, number, sentence } from '../text/format.ts';
import { Ago, Name } from '../ui/index.ts';
import { RefusedJoins, UnknownDevices } from './HeardDevices.tsx';
import type { Network, Summary } from './queries.ts';

/** A problem names this many of its gateways or devices. */
const NAMED_MAX = 3;
/** Losses are a problem for this many minutes. */
const RECENT_MINUTES = 15;

export interface Problem {
  key: string;
  /** `info` is worth knowing, but all may be well. */
  tone: 'bad' | 'warning' | 'info';
  title: string;
  cause: ComponentChildren;
  remedy?: [label: string, href: string];
  /** The things concerned, if each has a remedy of its own. */
  list?: ComponentChildren;
}

/** "1 gateway is", "2 gateways are". */
function subject(total: number, noun: string, one: string, many: string): string {
  return `${count(total, noun)} ${total === 1 ? one : many}`;
}

/** "a, b, c and 4 more. ", or nothing while the names are not read. */
function Names({ links, total }: { links: [string, ComponentChildren][]; total: number }) {
  const named = links.slice(0, Math.min(NAMED_MAX, total));
  if (named.length === 0) return null;
  return (
    <>
      {named.map(([key, one], index) => (
        <Fragment key={key}>
          {index > 0 && ', '}
          {one}
        </Fragment>
      ))}
      {total > named.length && ` and ${number(total - named.length)} more`}
      {': '}
    </>
  );
}

export function DeviceLink({ device }: { device: { devEui: string; name: string } }) {
  return (
    <a href={link(['devices', device.devEui])}>
      <Name value={device.name} />
    </a>
  );
}

export function clusterProblems(cluster: Schema<'ClusterMembers'> | undefined): Problem[] {
  return (cluster ? problemsOf(cluster) : []).map((one) => ({
    key: `cluster ${one.key}`,
    tone: one.tone === 'bad' || one.tone === 'warning' ? one.tone : 'info',
    title: one.title,
    cause: one.text,
    remedy: [one.href === link(['cluster']) ? 'See the cluster' : 'See the node', one.href],
  }));
}

function silentGateways(all: readonly ListedGateway[], state: 'OFFLINE' | 'NEVER_SEEN'): Problem[] {
  const time = (one: ListedGateway) => Date.parse(one.lastSeenAt ?? one.createdAt ?? '');
  const found = all.filter((one) => one.state === state).sort((a, b) => time(b) - time(a));
  const [first, total] = [found[0], found.length];
  if (!first) return [];
  const links = found.slice(0, NAMED_MAX).map((one): [string, ComponentChildren] => {
    return [one.gatewayId, <GatewayLink key={one.gatewayId} gateway={one} />];
  });
  const names = <Names links={links} total={total} />;
  const remedy: Problem['remedy'] =
    total === 1
      ? ['Check the gateway', link(['gateways', first.gatewayId])]
      : ['Check the gateways', link(['gateways'], { state })];
  if (state === 'NEVER_SEEN') {
    const title = `${subject(total, 'gateway', 'has', 'have')} not connected`;
    const why = 'nothing has arrived since the server started. Check the forwarder’s settings.';
    return [{ key: state, tone: 'warning', title, cause: [names, why], remedy }];
  }
  const title = `${subject(total, 'gateway', 'is', 'are')} offline`;
  const cause = (
    <>
      {names}the last datagram came <Ago time={first.lastSeenAt} />. Check power and network.
    </>
  );
  return [{ key: state, tone: 'bad', title, cause, remedy }];
}

function unknownGateways(gateways: readonly Schema<'UnknownGateway'>[]): Problem[] {
  if (gateways.length === 0) return [];
  const title = `${subject(gateways.length, 'gateway', 'sends', 'send')} without being registered`;
  const cause = 'The server ignores the frames of a gateway until it is registered.';
  const list = <UnknownGateways gateways={gateways} />;
  return [{ key: 'unknown gateways', tone: 'warning', title, cause, list }];
}

function refusedJoins(devices: readonly Schema<'HeardDevice'>[]): Problem[] {
  if (devices.length === 0) return [];
  const title = `${count(devices.length, 'device')} cannot join`;
  const cause = 'The server has refused the last join-request.';
  const list = <RefusedJoins devices={devices} />;
  return [{ key: 'refused joins', tone: 'warning', title, cause, list }];
}

export function unknownDevices(devices: readonly Schema<'HeardDevice'>[]): Problem[] {
  if (devices.length === 0) return [];
  const title = `${subject(devices.length, 'unknown device', 'tries', 'try')} to join`;
  const cause = 'Gateways also hear the devices of other networks. Register those that are yours.';
  const list = <UnknownDevices devices={devices} />;
  return [{ key: 'unknown devices', tone: 'info', title, cause, list }];
}

function deviceProblems({ devices, battery }: Summary, { silent, lowBattery }: Network): Problem[] {
  const names = (list: readonly Schema<'DeviceSummary'>[] = [], total: number) => (
    <Names
      links={list.map((one) => [one.devEui, <DeviceLink key={one.devEui} device={one} />])}
      total={total}
    />
  );
  const cause = (list: Network['silent'], total: number, why: string) =>
    list.data?.result.length ? [names(list.data.result, total), why] : sentence(why);
  const overdue: Problem = {
    key: 'silent',
    tone: 'warning',
    title: `${subject(devices.silent, 'device', 'has', 'have')} fallen silent`,
    cause: cause(silent, devices.silent, 'uplinks are overdue. Check battery and coverage.'),
    remedy: ['See silent devices', link(['devices'], { state: 'SILENT' })],
  };
  const low: Problem = {
    key: 'battery',
    tone: 'warning',
    title: `${subject(battery.low, 'device', 'has', 'have')} a low battery`,
    cause: cause(lowBattery, battery.low, 'less than 20 % is left.'),
    remedy: ['See low batteries', link(['devices'], { battery: 'LOW' })],
  };
  const keyless: Problem = {
    key: 'keys',
    tone: 'warning',
    title: `${subject(devices.noKeys, 'device', 'has', 'have')} no keys`,
    cause: 'Without an AppKey or a session, the server can accept no frame of a device.',
    remedy: ['See devices without keys', link(['devices'], { state: 'NO_KEYS' })],
  };
  const counts = [devices.silent, battery.low, devices.noKeys];
  return [overdue, low, keyless].filter((_, index) => counts[index]);
}

function failedDownlinks(minutes: readonly Schema<'TrafficMinute'>[]): Problem[] {
  const failed = minutes.slice(-RECENT_MINUTES).reduce((sum, one) => sum + one.failedDownlinks, 0);
  const problem: Problem = {
    key: 'downlinks',
    tone: 'warning',
    title: `${subject(failed, 'downlink', 'was', 'were')} not sent`,
    cause: `In the last ${RECENT_MINUTES} minutes, gateways were out of reach or refused to send.`,
    remedy: ['See the frames', link(['frames'], { problems: true })],
  };
  return failed > 0 ? [problem] : [];
}

function drops(dropped: readonly Schema<'DropInfo'>[]): Problem[] {
  const since = serverNow() - RECENT_MINUTES * 60_000;
  return dropped
    .filter(({ lastAt }) => Date.parse(lastAt ?? '') > since)
    .map((one) => ({
      key: one.reason,
      tone: 'warning',
      title: `This node has dropped ${one.description}`,
      cause: (
        <>
          {number(one.count)} since its start, the last <Ago time={one.lastAt} />
          {one.subject && [' (', <Name key="subject" value={one.subject} />, ')']}.{' '}
          {sentence(one.advice.replaceAll('`', ''))}
        </>
      ),
    }));
}

/** An alert that is acknowledged is a problem all the same: its readings are still missing. */
function deliveryProblems({ result, totalCount }: Schema<'AlertList'>): Problem[] {
  const problems = result.map(
    (alert): Problem => ({
      key: alert.id,
      tone: alert.severity === 'critical' ? 'bad' : 'warning',
      title: alert.title,
      cause: <Name value={sentence(alert.detail.replaceAll('`', ''))} />,
      remedy: ['See the details', placeOf(alert) ?? link(['alerts'])],
    }),
  );
  const rest: Problem = {
    key: 'more alerts',
    tone: 'warning',
    title: `${subject(totalCount - result.length, 'more alert', 'is', 'are')} open`,
    cause: 'Readings do not reach a target, or their values are out of range.',
    remedy: ['See the alerts', link(['alerts'])],
  };
  return totalCount > result.length ? [...problems, rest] : problems;
}

/** The worst first. */
export function findProblems(network: Network): Problem[] {
  const { summary, gateways, cluster, heard, traffic, node, alerts } = network;
  const problems = [
    ...clusterProblems(cluster.data),
    ...(alerts.data ? deliveryProblems(alerts.data) : []),
    ...silentGateways(gateways.data?.result ?? [], 'OFFLINE'),
    ...unknownGateways(network.unknownGateways.data?.result ?? []),
    ...refusedJoins(heard.data?.refusedJoins ?? []),
    ...unknownDevices(heard.data?.joinRequests ?? []),
    ...silentGateways(gateways.data?.result ?? [], 'NEVER_SEEN'),
    ...failedDownlinks(traffic.data?.minutes ?? []),
    ...(summary.data ? deviceProblems(summary.data, network) : []),
    ...drops(node.data?.dropped ?? []),
  ];
  return ['bad', 'warning', 'info'].flatMap((tone) => problems.filter((one) => one.tone === tone));
}
