// Leads from an empty server to the first reading. What the server has decides which step is open.
import { Check, ChevronDown } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { isAdmin, may, tenantId } from '../app/session.ts';
import { AddDeviceForm } from '../devices/add/AddDeviceForm.tsx';
import { useGateways } from '../gateways/queries.ts';
import type { ListedGateway } from '../gateways/state.tsx';
import { Button, Card, Loaded, Name, Page } from '../ui/index.ts';
import { valueText } from '../values/value.tsx';
import { problemOf } from './findings.tsx';
import { MqttStep } from './MqttStep.tsx';
import { ProblemList } from './Problems.tsx';
import { GUIDE_MS, useProblems } from './queries.ts';
import { SimulationNotice } from './SimulatedDevice.tsx';
import { GatewayStep, hasSent, ReadingStep, RegionStep } from './steps.tsx';
import { CodecStep, TargetStep } from './ValueSteps.tsx';

interface Step {
  title: string;
  /** What the step is for, or what it has achieved. */
  note: ComponentChildren;
  isDone: boolean;
  /** Whether the guide goes on to the next step. By default, when this one is done. */
  isPassed?: boolean;
  /** Whether it stays open after the guide has gone on. */
  staysOpen?: boolean;
  body: ComponentChildren;
}

function Steps({ steps }: { steps: readonly Step[] }) {
  const current = steps.findIndex((one) => !(one.isPassed ?? one.isDone));
  // What the user has opened or closed by hand. A step that gets done goes back to the default.
  const [chosen, setChosen] = useState<Record<string, boolean>>({});
  return (
    <ol class="list guide">
      {steps.map(({ title, note, isDone, staysOpen, body }, index) => {
        const choice = `${index} ${isDone}`;
        const isOpen = chosen[choice] ?? (index === current || staysOpen === true);
        const state = isDone ? 'done' : index === current && 'current';
        return (
          <li key={title} data-state={state}>
            <h2>
              <button
                type="button"
                aria-expanded={isOpen}
                onClick={() => setChosen({ ...chosen, [choice]: !isOpen })}
              >
                <span class="guide-mark">
                  {isDone ? <Check size={16} role="img" aria-label="Done" /> : index + 1}
                </span>
                <span class="guide-title">
                  {title}
                  <span class="guide-note">{note}</span>
                </span>
                <ChevronDown size={18} aria-hidden="true" />
              </button>
            </h2>
            {isOpen && <div class="guide-body stack">{body}</div>}
          </li>
        );
      })}
    </ol>
  );
}

interface ProgressProps {
  /** The server's default region; empty if it has none. */
  region: string;
  gateways: readonly ListedGateway[];
  device: Schema<'DeviceSummary'> | undefined;
  onLeave: (hasReading: boolean) => void;
}

function Progress({ region, gateways, device, onLeave }: ProgressProps) {
  const [account, setAccount] = useState<Schema<'MqttUserCreated'>>();
  const [isCodecPassed, setCodecPassed] = useState(false);
  const [value] = device?.values ?? [];
  const online = gateways.find((one) => one.state === 'ONLINE');
  const hasReading = device !== undefined && hasSent(device);
  const named = (name: string, rest: string) => [<Name key="name" value={name} />, rest];
  const steps: Step[] = [
    {
      title: 'Choose your region',
      note: region ? `The region is ${region}.` : 'It decides the radio frequencies.',
      isDone: region !== '',
      isPassed: region !== '' || hasReading || !isAdmin.value,
      body: <RegionStep region={region} />,
    },
    {
      title: 'Connect a gateway',
      note: online ? named(online.name, ' is connected.') : 'It passes on what your devices send.',
      isDone: online !== undefined,
      // A tenant can also use the gateways of others.
      isPassed: online !== undefined || hasReading || !may('gateways'),
      body: <GatewayStep region={region} gateway={online ?? gateways[0]} />,
    },
    {
      title: 'Add a device',
      note: device ? named(device.name, ' is registered.') : 'You need its DevEUI and its AppKey.',
      isDone: device !== undefined,
      body: <AddDeviceForm />,
    },
    {
      title: 'See its first reading',
      note: hasReading ? 'A reading has arrived.' : 'The device joins, and then sends an uplink.',
      isDone: hasReading,
      staysOpen: hasReading && !value,
      body: <ReadingStep device={device} />,
    },
    {
      title: 'Decode its values',
      note: value ? named(`${value.name}: ${valueText(value)}`, '') : 'A codec reads the bytes.',
      isDone: value !== undefined,
      isPassed: value !== undefined || isCodecPassed,
      staysOpen: value !== undefined,
      body: device ? (
        <>
          <CodecStep device={device} />
          {!value && !isCodecPassed && (
            <div class="row">
              <Button onClick={() => setCodecPassed(true)}>Go on without values</Button>
            </div>
          )}
        </>
      ) : (
        <p class="muted">Add a device first.</p>
      ),
    },
    {
      title: 'Send the readings to your system',
      note: account
        ? named(account.name, ' may subscribe.')
        : 'By a webhook, into a database, or by MQTT.',
      isDone: account !== undefined,
      staysOpen: account !== undefined,
      body: (
        <>
          {device && <TargetStep device={device} />}
          <MqttStep device={device} account={account} onMade={setAccount} />
        </>
      ),
    },
  ];
  return (
    <>
      <Card isFlush>
        <Steps steps={steps} />
      </Card>
      <div class="row">
        <Button
          kind={hasReading && account ? 'primary' : 'plain'}
          onClick={() => onLeave(hasReading)}
        >
          {hasReading ? 'Go to the overview' : 'Skip the guide'}
        </Button>
      </div>
    </>
  );
}

export function Guide({ onLeave }: { onLeave: (hasReading: boolean) => void }) {
  const gateways = useGateways({}, GUIDE_MS);
  const query = {
    limit: 1,
    orderBy: 'LAST_SEEN_AT',
    orderByDesc: true,
    tenantId: tenantId.value,
    withValues: true,
  };
  const devices = useQuery(
    (signal) => api.GET('/api/v1/devices', { params: { query }, signal }),
    [query],
    { everyMs: GUIDE_MS },
  );
  const node = useQuery((signal) => api.GET('/api/v1/node', { signal }), []);
  // The steps themselves tell of gateways and devices.
  const problems = useProblems().data?.result.filter((one) => one.subject === 'node') ?? [];
  return (
    <Page
      title="Welcome to Tern"
      subtitle="Six steps from here to a value in your own system."
      isNarrow
    >
      {problems.length > 0 && (
        <Card isFlush>
          <ProblemList problems={problems.map(problemOf)} />
        </Card>
      )}
      <SimulationNotice />
      <Loaded query={gateways}>
        {({ result }) => (
          <Loaded query={devices}>
            {(found) => (
              <Loaded query={node}>
                {({ region }) => (
                  <Progress
                    region={region}
                    gateways={result}
                    device={found.result[0]}
                    onLeave={onLeave}
                  />
                )}
              </Loaded>
            )}
          </Loaded>
        )}
      </Loaded>
    </Page>
  );
}
