// Links between the cluster's own views and the two that users of other servers know.
import { address } from '../app/router.ts';
import { Tabs } from '../ui/index.ts';

const VIEWS = [
  ['Status', '/cluster'],
  ['Settings', '/cluster/settings'],
  ['Backups', '/cluster/backups'],
  ['Doctor', '/cluster/doctor'],
  ['Migration', '/cluster/migration'],
  ['Nodes', '/admin/nodes'],
  ['Terminal', '/db/cluster'],
] as const;

export function ClusterTabs() {
  const { path: current } = address.value;
  const tabs = VIEWS.map(([label, path]) => ({
    label,
    href: `#${path}`,
    isCurrent: path === current,
  }));
  return <Tabs tabs={tabs} />;
}
