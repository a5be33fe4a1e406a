// On a node of `tern demo`: what the demo has counted, and buttons that let a node fail.
import { Skull, Unplug } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { useAction } from '../api/useAction.ts';
import { useQuery } from '../api/useQuery.ts';
import { isAdmin } from '../app/session.ts';
import { curl } from '../text/command.ts';
import { number, sentence } from '../text/format.ts';
import { Button, Card, Command, Notice, Select } from '../ui/index.ts';

const EVERY_MS = 1_000;

function Faults({ demo: { nodes, outage } }: { demo: Schema<'DemoStatus'> }) {
  const [node, setNode] = useState(nodes.at(-1) ?? '');
  const { run, isBusy, error } = useAction((fault: Schema<'DemoOrderInput'>['fault']) =>
    call(api.POST('/api/v1/demo/faults', { body: { fault, node } })),
  );
  const isDisabled = isBusy || outage !== '';
  return (
    <>
      <div class="row">
        <Select
          label="Node that shall fail"
          options={nodes.map((name) => [name, `Node ${name}`] as const)}
          value={node}
          onChange={setNode}
        />
        <Button icon={Skull} isDisabled={isDisabled} onClick={() => run('kill')}>
          Kill it
        </Button>
        <Button icon={Unplug} isDisabled={isDisabled} onClick={() => run('cut')}>
          Cut its links
        </Button>
        <span class="muted" role="status">
          {outage ? `Node ${outage}.` : 'All nodes run. A failed one comes back by itself.'}
        </span>
      </div>
      {error && (
        <Notice tone="bad" isAlert>
          {sentence(error.message)}
        </Notice>
      )}
      <Command
        text={curl(root, 'POST', '/api/v1/demo/faults', { body: { fault: 'kill', node } })}
      />
    </>
  );
}

export function DemoCard() {
  // A real server is asked only once.
  const [isDemo, setDemo] = useState(false);
  const { data: demo } = useQuery((signal) => api.GET('/api/v1/demo', { signal }), [], {
    everyMs: isDemo ? EVERY_MS : Infinity,
    isEnabled: isAdmin.value,
  });
  if (!demo?.isRunning) return null;
  if (!isDemo) setDemo(true);
  const { accepted, delivered, lost, posted } = demo;
  const counts = [
    ['Readings accepted', accepted],
    ['On their way', accepted - delivered - lost],
    ['Delivered by MQTT', delivered],
    ['Posted to the webhook', posted],
    ['Lost', lost],
  ] as const;
  return (
    <Card title="Demo: a small farm">
      <dl class="demo-counts">
        {counts.map(([label, value]) => (
          <div key={label}>
            <dt class="stat-label">{label}</dt>
            <dd
              class={`stat-value ${label === 'Lost' ? `toned tone-${lost ? 'bad' : 'good'}` : ''}`}
            >
              {number(value)}
            </dd>
          </div>
        ))}
      </dl>
      {demo.nodes.length > 1 ? (
        <Faults demo={demo} />
      ) : (
        <p class="muted small">
          To kill a node or cut its links from here, run <code>tern demo --nodes 3</code>.
        </p>
      )}
    </Card>
  );
}
