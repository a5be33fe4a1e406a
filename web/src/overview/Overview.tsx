// The first page: whether all is well, or the guide if no reading has ever arrived.
import './overview.css';
import { signal } from '@preact/signals';
import { Plus } from 'lucide-preact';
import { useLayoutEffect } from 'preact/hooks';
import { api } from '../api/client.ts';
import { type QueryState, useQuery } from '../api/useQuery.ts';
import { link, queryParam, setQuery } from '../app/router.ts';
import { isAdmin, may } from '../app/session.ts';
import { AddGatewayButton } from '../gateways/GatewayList.tsx';
import { Button, Page } from '../ui/index.ts';
import { ClusterCard, GatewaysCard, SilentCard } from './cards.tsx';
import { DemoCard } from './Demo.tsx';
import { Figures, TrafficCard } from './Figures.tsx';
import { Guide } from './Guide.tsx';
import { Problems } from './Problems.tsx';
import { type Summary, useNetwork, useSummary } from './queries.ts';
import { SimulationNotice } from './SimulatedDevice.tsx';

const SKIPPED_KEY = 'tern.guide-skipped';
/** Whoever has registered more devices than this needs no guide. */
const GUIDED_DEVICES_MAX = 20;

const isSkipped = signal(localStorage.getItem(SKIPPED_KEY) !== null);

function isNew({ devices }: Summary): boolean {
  const { total, active, silent, disabled } = devices;
  return total <= GUIDED_DEVICES_MAX && active + silent + disabled === 0;
}

function Dashboard({ summary }: { summary: QueryState<Summary> }) {
  const network = useNetwork(summary);
  const actions = (
    <>
      {may('devices') && summary.data && isNew(summary.data) && (
        <Button href={link([], { guide: true })}>Get started</Button>
      )}
      <AddGatewayButton kind="plain" />
      {may('devices') && (
        <Button kind="primary" icon={Plus} href={link(['devices', 'new'])}>
          Add device
        </Button>
      )}
    </>
  );
  return (
    <Page title="Overview" actions={actions}>
      <Problems network={network} />
      <DemoCard />
      <SimulationNotice />
      <Figures network={network} />
      <TrafficCard network={network} />
      <GatewaysCard network={network} />
      <div class="columns overview-columns">
        <SilentCard network={network} />
        {isAdmin.value && <ClusterCard network={network} />}
      </div>
    </Page>
  );
}

export function Overview() {
  const isGuided = queryParam('guide') === 'true' && may('devices');
  const summary = useSummary(isGuided);
  const isUnused = summary.data !== undefined && isNew(summary.data);
  // A demo is new only until its devices have joined.
  const demo = useQuery((signal) => api.GET('/api/v1/demo', { signal }), [], {
    everyMs: Infinity,
    isEnabled: isAdmin.value,
  });
  const mayBeDemo = isAdmin.value && (demo.data?.isRunning ?? true);
  const needsGuide = isUnused && !mayBeDemo && !isGuided && !isSkipped.value && may('devices');
  // The address keeps the guide open after the first reading, for its last step.
  useLayoutEffect(() => {
    if (needsGuide) setQuery({ guide: true });
  });
  const leave = (hasReading: boolean) => {
    if (!hasReading) {
      localStorage.setItem(SKIPPED_KEY, 'true');
      isSkipped.value = true;
    }
    setQuery({ guide: undefined });
    scrollTo(0, 0);
  };
  return isGuided ? <Guide onLeave={leave} /> : <Dashboard summary={summary} />;
}
