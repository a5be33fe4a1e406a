// The frames of a tenant or of the whole network over a range of time, for the overview's card.
import { Building } from 'lucide-preact';
import { useMemo } from 'preact/hooks';
import { isAdmin, tenantId, tenants } from '../app/session.ts';
import { Empty, Loaded } from '../ui/index.ts';
import { NoHistory, PanelChart, RangeBar } from './Graphs.tsx';
import { trafficPanels } from './panels.ts';
import { type RangeName, rangeOfAddress } from './range.ts';
import { type Graph, trafficSource, useGraph } from './sources.ts';
import { Warnings } from './Warnings.tsx';

function Charts({ graph }: { graph: Graph }) {
  return useMemo(() => {
    const panels = trafficPanels(graph).filter((one) => one.series.length > 0);
    if (panels.length === 0) return <NoHistory />;
    return panels.map((panel, at) => (
      <div key={panel.title} class="stack tight">
        <h3>{panel.title}</h3>
        <PanelChart panel={panel} graph={graph} height={at === 0 ? 180 : 120} />
      </div>
    ));
  }, [graph]);
}

function OfTenant({ name }: { name: RangeName }) {
  const [source, range] = [trafficSource(tenantId.value), rangeOfAddress(name)];
  const query = useGraph(source, range);
  return (
    <>
      <RangeBar source={source} range={range} />
      <Warnings warnings={[query.data?.warning]} />
      <Loaded query={query}>{(graph) => <Charts graph={graph} />}</Loaded>
    </>
  );
}

export function TrafficHistory({ name }: { name: RangeName }) {
  if (isAdmin.value || tenantId.value || tenants.value.length <= 1) return <OfTenant name={name} />;
  return (
    <Empty icon={Building} title="Choose a tenant in the navigation">
      Each tenant has a history of its own.
    </Empty>
  );
}
