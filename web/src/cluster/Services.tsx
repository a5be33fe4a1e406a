// Lists what works on this node without a majority, and what waits, in the node's own words.
import { sentence } from '../text/format.ts';
import { Card } from '../ui/index.ts';
import type { Cluster } from './verdict.ts';

function List({ title, lines }: { title: string; lines: readonly string[] }) {
  return (
    <Card title={title}>
      <ul class="cluster-effects" aria-label={title}>
        {lines.map((line) => (
          <li key={line}>{sentence(line)}</li>
        ))}
      </ul>
    </Card>
  );
}

export function Services({ cluster }: { cluster: Cluster }) {
  if (cluster.works.length === 0) return null;
  return (
    <div class="columns">
      <List title="Works on this node" lines={cluster.works} />
      <List title="Waits for the majority" lines={cluster.waits} />
    </div>
  );
}
