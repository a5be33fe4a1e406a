// What the guide shows in its steps for the region, the gateway and the first reading.
import { LoaderCircle } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { regionOptions } from '../app/regions.ts';
import { link } from '../app/router.ts';
import { isAdmin, may } from '../app/session.ts';
import { Arrival } from '../devices/add/Arrival.tsx';
import { AddGatewayForm } from '../gateways/AddGateway.tsx';
import { Connect } from '../gateways/Connect.tsx';
import { ForwarderSettings } from '../gateways/ForwarderSettings.tsx';
import { useUnknownGateways } from '../gateways/queries.ts';
import { GatewayLink, type ListedGateway } from '../gateways/state.tsx';
import { UnknownGateways } from '../gateways/UnknownGateways.tsx';
import { tern } from '../text/command.ts';
import { Button, Form, SelectField } from '../ui/index.ts';
import { unknownDevices } from './findings.tsx';
import { ProblemList } from './Problems.tsx';
import { GUIDE_MS, useHeardDevices } from './queries.ts';
import { SimulationOffer } from './SimulatedDevice.tsx';

export function Waiting({ children }: { children: ComponentChildren }) {
  return (
    <p class="guide-waiting" role="status">
      <LoaderCircle size={16} class="spin" aria-hidden="true" />
      <span>{children}</span>
    </p>
  );
}

export function RegionStep({ region: stored }: { region: string }) {
  const [region, setRegion] = useState(stored);
  if (!isAdmin.value) return <p class="muted">Each device profile can have its own region.</p>;
  return (
    <Form
      submit="Save region"
      command={tern('cluster set', [], { region: region || 'REGION' })}
      isDisabled={region === '' || region === stored}
      onSubmit={() => call(api.PUT('/api/v1/cluster/settings', { body: { region } }))}
    >
      <SelectField
        label="Region"
        name="region"
        hint="Europe uses EU868, North America US915, and Australia AU915. A gateway’s label names it."
        options={[['', 'Choose…'], ...regionOptions()]}
        value={region}
        onChange={setRegion}
      />
    </Form>
  );
}

/** These gateways have a connection, which needs their registration first. */
function OtherProtocols({ gateway }: { gateway: ListedGateway }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Settings for a Basics Station or an MQTT Forwarder</summary>
      <div class="stack">{isOpen && <Connect gateway={gateway} />}</div>
    </details>
  );
}

/** `gateway` is the one that is online, or else any that is registered. */
export function GatewayStep({
  gateway,
  region,
}: {
  gateway: ListedGateway | undefined;
  region: string;
}) {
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
          <summary>For a Basics Station or an MQTT Forwarder, enter its EUI</summary>
          <AddGatewayForm isBrief />
        </details>
      )}
      {gateway && <OtherProtocols gateway={gateway} />}
      {gateway?.state !== 'ONLINE' && isAdmin.value && (
        <SimulationOffer hasRegion={region !== ''} />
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
