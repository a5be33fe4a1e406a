// Says above every view when the node that serves the page is gone or cannot commit.
import type { Schema } from '../api/client.ts';
import { isReachable, nodeState } from '../api/connection.ts';
import { Button, Notice } from '../ui/index.ts';
import { isAdmin } from './session.ts';

const STATES: Record<Schema<'NodeState'>, [title: string, effect: string] | undefined> = {
  ready: undefined,
  noquorum: [
    'This node has lost its majority',
    'It stores the frames that it hears, but takes no changes. Figures may be out of date.',
  ],
  forming: ['This node waits for other nodes', 'It has not joined a cluster yet.'],
  starting: ['This node is starting', 'Figures may be out of date until it has caught up.'],
  diskfull: ['The disk of this node is nearly full', 'Free some space on it.'],
  diskstalled: ['The disk of this node hangs', 'Check it. Other nodes take over its work.'],
  draining: ['This node is drained', 'Gateways and MQTT clients use the other nodes.'],
  stopping: ['This node is stopping', 'Open the page on another node.'],
  witness: ['This node is a witness', 'It votes, but serves no gateways, devices or clients.'],
  left: ['This node has left its cluster', 'It has no gateways or devices.'],
};

export function Banner() {
  const state = STATES[nodeState.value];
  const cluster = isAdmin.value && <Button href="#/cluster">See the cluster</Button>;
  return (
    <div class="banner" role="status">
      {!isReachable.value && (
        <Notice tone="bad" title="The node that serves this page does not answer">
          Figures are out of date. The page goes on as soon as a node answers at this address.
        </Notice>
      )}
      {isReachable.value && state && (
        <Notice tone="warning" title={state[0]} action={cluster}>
          {state[1]}
        </Notice>
      )}
    </div>
  );
}
