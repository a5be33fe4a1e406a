// What the guide shows in its steps for the gateway and for the first reading.
import { LoaderCircle } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { may } from '../app/session.ts';
import { Arrival } from '../devices/add/Arrival.tsx';
import { AddGatewayForm } from '../gateways/AddGateway.tsx';
import { ForwarderSettings } from '../gateways/ForwarderSettings.tsx';
import { useUnknownGateways } from '../gateways/queries.ts';
import { GatewayLink, type ListedGateway } from '../gateways/state.tsx';
import { UnknownGateways } from '../gateways/UnknownGateways.tsx';
import { Button } from '../ui/index.ts';
import { unknownDevices } from './findings.tsx';
import { ProblemList } from './Problems.tsx';
import { GUIDE_MS, useHeardDevices } from './queries.ts';

export function Waiting({ children }: { children: ComponentChildren }) {
  return (
    <p class="guide-waiting" role="status">
      <LoaderCircle size={16} class="spin" aria-hidden="true" />
      <span>{children}</span>
    </p>
  );
}

/** `gateway` is the one that is online, or else any that is registered. */
export function GatewayStep({ gateway }: { gateway: ListedGateway | undefined }) {
  const unknown = useUnknownGateways(GUIDE_MS).data?.result ?? [];
  if (!gateway && !may('gateways')) {
    return <p class="muted">An administrator of your tenant can register a gateway for you.</p>;
  }
  return (
    <>
      <ForwarderSettings gatewayId={gateway?.gatewayId} />
      {unknown.length > 0 && (
        <div class="stack tight">
          <h3>Heard, but not registered</h3>
          <div class="guide-box">
            <UnknownGateways gateways={unknown} />
          </div>
        </div>
      )}
      {gateway && gateway.state !== 'ONLINE' && (
        <Waiting>
          Waiting for <GatewayLink gateway={gateway} /> to connect. If it does not, check the
          address, the port and the firewall.
        </Waiting>
      )}
      {!gateway && unknown.length === 0 && (
        <Waiting>Listening. A gateway appears here as soon as it sends.</Waiting>
      )}
      {!gateway && (
        <details>
          <summary>Or register it by its EUI</summary>
          <AddGatewayForm isBrief />
        </details>
      )}
    </>
  );
}

type Device = Schema<'DeviceSummary'>;

export function hasSent({ state }: Device): boolean {
  return state === 'ACTIVE' || state === 'SILENT';
}

export function ReadingStep({ device }: { device: Device | undefined }) {
  const heard = useHeardDevices(GUIDE_MS).data;
  if (!device) return <p class="muted">Add a device first.</p>;
  // A device whose DevEUI was mistyped is among the unknown ones.
  const problems = device.lastSeenAt ? [] : unknownDevices(heard?.joinRequests ?? []);
  return (
    <>
      <Arrival devEui={device.devEui} />
      {problems.length > 0 && (
        <div class="guide-box">
          <ProblemList problems={problems} />
        </div>
      )}
      <div class="row">
        <Button href={link(['devices', device.devEui])}>Open the device</Button>
        <Button href={link(['frames'])}>Watch all frames</Button>
      </div>
    </>
  );
}
