// The states of a gateway in words and colours, and the link to its page.
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { Badge, Name, type Tone } from '../ui/index.ts';

export type GatewayState = Schema<'GatewayState'>;
export type ListedGateway = Schema<'GatewayListItem'>;

/** Not "never seen": the nodes forget at a restart which gateways they have heard. */
export const STATES: Record<GatewayState, { label: string; tone: Tone }> = {
  ONLINE: { label: 'Online', tone: 'good' },
  OFFLINE: { label: 'Offline', tone: 'bad' },
  NEVER_SEEN: { label: 'Not heard', tone: 'neutral' },
};

export function GatewayBadge({ state }: { state: GatewayState }) {
  return <Badge tone={STATES[state].tone}>{STATES[state].label}</Badge>;
}

export function GatewayLink({ gateway }: { gateway: { gatewayId: string; name: string } }) {
  return (
    <a href={link(['gateways', gateway.gatewayId])}>
      <Name value={gateway.name} />
    </a>
  );
}
