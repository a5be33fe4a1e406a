// A gateway as its form holds it: from the API and back, and as a command line.
import type { Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { curl, tern } from '../text/command.ts';
import { changedFields } from '../text/merge.ts';
import { isPlaced, parsePosition, positionText } from './location.ts';

type Gateway = Schema<'Gateway'>;

export const NEW_GATEWAY: Gateway = {
  gatewayId: '',
  tenantId: '',
  name: '',
  description: '',
  location: { latitude: 0, longitude: 0, altitude: 0 },
  tags: {},
  metadata: {},
  statsInterval: 30,
  antennaGain: 0,
  maxEirp: null,
  downlinkRfChain: null,
  channelPlan: '',
  enforceDutyCycle: true,
  isLocationLocked: false,
  site: '',
};

export function draftOf(gateway: Gateway) {
  const { name, description, location, tags, statsInterval, antennaGain } = gateway;
  return {
    name,
    description,
    position: isPlaced(location) ? positionText(location) : '',
    altitude: location.altitude,
    isLocationLocked: gateway.isLocationLocked ?? false,
    site: gateway.site ?? '',
    tags,
    statsInterval,
    antennaGain,
    channelPlan: gateway.channelPlan,
    enforceDutyCycle: gateway.enforceDutyCycle ?? true,
    maxEirp: String(gateway.maxEirp ?? ''),
    downlinkRfChain: String(gateway.downlinkRfChain ?? ''),
  };
}

export type Draft = ReturnType<typeof draftOf>;

export const LABELS: Record<keyof Draft, string> = {
  name: 'Name',
  description: 'Description',
  position: 'Location',
  altitude: 'Altitude in metres',
  isLocationLocked: 'Keep it, whatever position the gateway reports',
  site: 'Site',
  tags: 'Tags',
  statsInterval: 'Seconds between status reports',
  antennaGain: 'Antenna gain in dBi',
  maxEirp: 'Maximum EIRP',
  channelPlan: 'Channel plan',
  enforceDutyCycle: 'Keep it within its duty cycle',
  downlinkRfChain: 'Radio for downlinks',
};

export function positionError({ position }: Draft): string | undefined {
  if (position.trim() === '' || parsePosition(position)) return undefined;
  return 'The location needs latitude (up to 90) and longitude (up to 180), like 52.52, 13.405';
}

/** Writes the draft over `base`. A position that was not touched keeps all its decimals. */
export function gatewayOf(base: Gateway, draft: Draft): Gateway {
  const { position, altitude, maxEirp, downlinkRfChain, ...plain } = draft;
  const typed = parsePosition(position) ?? NEW_GATEWAY.location;
  const place = position === draftOf(base).position ? base.location : typed;
  return {
    ...base,
    ...plain,
    location: { ...place, altitude },
    maxEirp: maxEirp === '' ? null : Number(maxEirp),
    downlinkRfChain: downlinkRfChain === '' ? null : Number(downlinkRfChain),
  };
}

/** The options that lead from `old` to `next`; `undefined` if the command line has none for it. */
function options(old: Gateway, next: Gateway) {
  const changed = changedFields(draftOf(old), draftOf(next));
  const has = (field: keyof Draft) => changed.includes(field);
  const isCleared =
    (has('maxEirp') && next.maxEirp === null) ||
    (has('description') && next.description === '') ||
    (has('channelPlan') && next.channelPlan === '') ||
    (has('site') && next.site === '') ||
    Object.keys(old.tags).some((name) => !Object.hasOwn(next.tags, name));
  if (isCleared || has('downlinkRfChain')) return undefined;
  const { latitude, longitude, altitude } = next.location;
  const place = [latitude, longitude, ...(altitude || has('altitude') ? [altitude] : [])];
  // The command locks a new position by itself.
  const isLockNamed = has('position') ? !next.isLocationLocked : has('isLocationLocked');
  return {
    description: has('description') && next.description,
    location: (has('position') || has('altitude')) && place.join(','),
    'lock-location': isLockNamed && String(next.isLocationLocked),
    site: has('site') && next.site,
    'antenna-gain': has('antennaGain') && next.antennaGain,
    'max-eirp': has('maxEirp') && next.maxEirp,
    'channel-plan': has('channelPlan') && next.channelPlan,
    'enforce-duty-cycle': has('enforceDutyCycle') && String(next.enforceDutyCycle),
    'stats-interval': has('statsInterval') && next.statsInterval,
    tag: has('tags') && Object.entries(next.tags).map(([name, value]) => `${name}=${value}`),
  };
}

/** `tenant` is the name to give, if the server has several. */
export function addCommand(gateway: Gateway, tenant: string | undefined): string {
  const flags = options(NEW_GATEWAY, gateway);
  if (!flags) return curl(root, 'POST', '/api/gateways', { body: { gateway } });
  const name = gateway.name !== gateway.gatewayId && gateway.name;
  return tern('gateway add', [gateway.gatewayId || 'EUI'], { name, tenant, ...flags });
}

export function updateCommand(old: Gateway, gateway: Gateway): string {
  const flags = options(old, gateway);
  if (!flags)
    return curl(root, 'PUT', '/api/gateways/{gatewayId}', {
      path: { gatewayId: gateway.gatewayId },
      body: { gateway },
    });
  const rename = gateway.name !== old.name && gateway.name;
  return tern('gateway update', [gateway.gatewayId], { rename, ...flags });
}
