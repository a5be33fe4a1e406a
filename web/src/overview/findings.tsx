// Gives the server's problems their buttons, and collects what is only good to know.
import type { ComponentChildren } from 'preact';
import { placeOf, placeOfKind, remedyOf } from '../alerts/place.ts';
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { notes as notesOf } from '../cluster/verdict.ts';
import { UnknownGateways } from '../gateways/UnknownGateways.tsx';
import { leftToRight } from '../text/direction.ts';
import { count, sentence } from '../text/format.ts';
import { Button, Name } from '../ui/index.ts';
import { causeOf, JoinRemedy, RefusedJoins, UnknownDevices } from './HeardDevices.tsx';
import type { Network } from './queries.ts';

type Alert = Schema<'Alert'>;

export interface Problem {
  key: string;
  /** `info` is worth knowing, but all may be well. */
  tone: 'bad' | 'warning' | 'info';
  title: string;
  cause: ComponentChildren;
  action?: ComponentChildren;
  /** The things concerned, if each has a remedy of its own. */
  list?: ComponentChildren;
}

export function DeviceLink({ device }: { device: { devEui: string; name: string } }) {
  return (
    <a href={link(['devices', device.devEui])}>
      <Name value={device.name} />
    </a>
  );
}

function linkButton(label: string, href: string | undefined) {
  return (
    href && (
      <Button isSmall href={href}>
        {label}
      </Button>
    )
  );
}

/** An alert that is acknowledged is a problem all the same: its readings are still missing. */
export function problemOf(alert: Alert): Problem {
  return {
    key: `${alert.kind} ${alert.subjectId}`,
    tone: alert.severity === 'critical' ? 'bad' : 'warning',
    title: leftToRight(alert.title),
    cause: <Name value={sentence(alert.detail.replaceAll('`', ''))} />,
    action: linkButton(remedyOf(alert), placeOf(alert)),
  };
}

/** Some problems can be mended on the spot. */
function withRemedy(alert: Alert, { unknownGateways, heard }: Network): Problem {
  const problem = problemOf(alert);
  const gateways = unknownGateways.data?.result ?? [];
  if (alert.kind === 'gateway_unknown' && gateways.length > 0) {
    return { ...problem, action: undefined, list: <UnknownGateways gateways={gateways} /> };
  }
  const device = heard.data?.refusedJoins.find((one) => one.devEui === alert.subjectId);
  if (alert.kind !== 'joins_refused' || !device) return problem;
  return { ...problem, cause: causeOf(device), action: <JoinRemedy device={device} /> };
}

/** In the server's order, with a line for those of a kind that it has left out. */
export function findProblems(network: Network): Problem[] {
  const { result = [], omitted = {} } = network.problems.data ?? {};
  return result.flatMap((alert, index) => {
    const problem = withRemedy(alert, network);
    const more = result[index + 1]?.kind !== alert.kind && omitted[alert.kind];
    if (!more) return [problem];
    const rest: Problem = {
      key: alert.kind,
      tone: problem.tone,
      title: `${count(more, 'more problem')} of this kind`,
      cause: 'Only the first five are listed here.',
      action: linkButton('See all', placeOfKind(alert.kind) ?? link(['alerts'])),
    };
    return [problem, rest];
  });
}

export function unknownDevices(devices: readonly Schema<'HeardDevice'>[]): Problem[] {
  if (devices.length === 0) return [];
  const title = `${count(devices.length, 'unknown device tries', 'unknown devices try')} to join`;
  const cause = 'Gateways also hear the devices of other networks. Register those that are yours.';
  const list = <UnknownDevices devices={devices} />;
  return [{ key: 'unknown devices', tone: 'info', title, cause, list }];
}

/** One refusal is no problem yet, because a device tries again. */
function refusedJoins({ heard, problems }: Network): Problem[] {
  const listed = problems.data?.result.filter((one) => one.kind === 'joins_refused') ?? [];
  const devices = (heard.data?.refusedJoins ?? []).filter(
    ({ devEui }) => !listed.some((one) => one.subjectId === devEui),
  );
  if (devices.length === 0) return [];
  const title = `${count(devices.length, 'device')} could not join`;
  const cause = 'The server has refused the last join-request.';
  const list = <RefusedJoins devices={devices} />;
  return [{ key: 'refused joins', tone: 'info', title, cause, list }];
}

/** What keeps no reading from its target, and so raises no alert. */
export function findNotes(network: Network): Problem[] {
  const { cluster, heard } = network;
  const ofCluster = (cluster.data ? notesOf(cluster.data) : []).map(
    ({ key, title, text, href }): Problem => ({
      key,
      tone: 'info',
      title,
      cause: text,
      action: linkButton(href === link(['cluster']) ? 'See the cluster' : 'See the node', href),
    }),
  );
  return [
    ...ofCluster,
    ...refusedJoins(network),
    ...unknownDevices(heard.data?.joinRequests ?? []),
  ];
}
