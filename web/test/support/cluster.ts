// The cluster of three nodes that all tests share.
import { once } from 'node:events';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import type { Schema } from '../../src/api/client.ts';
import { until, WEB } from './env.ts';
import { TernNode } from './node.ts';

export interface Login {
  email: string;
  password: string;
}

export class Cluster {
  readonly nodes: readonly [TernNode, TernNode, TernNode];
  readonly admin: Login;
  private readonly relay: Worker | undefined;

  private constructor(nodes: Cluster['nodes'], relay: Worker | undefined) {
    this.nodes = nodes;
    this.relay = relay;
    this.admin = { email: 'admin', password: nodes[0].firstPassword };
  }

  /** With `canBeCut`, the nodes reach each other only through relay.mjs. */
  static async start({ canBeCut = false } = {}): Promise<Cluster> {
    const first = await TernNode.prepare('n1');
    const joins = { 'cluster.join': canBeCut ? relayAddress(first) : first.peerAddress };
    const second = await TernNode.prepare('n2', joins);
    const third = await TernNode.prepare('n3', joins);
    const nodes = [first, second, third] as const;
    const relay = canBeCut ? await startRelay(nodes) : undefined;
    try {
      await first.start();
      const cluster = new Cluster(nodes, relay);
      await cluster.heal();
      return cluster;
    } catch (error) {
      for (const node of nodes) node.discard();
      throw error;
    }
  }

  /** Stops all bytes between `node` and `others`, in place of an earlier cut. All keep running. */
  cut(node: TernNode, others: readonly TernNode[]): void {
    if (!this.relay) throw new Error('this cluster cannot be cut');
    const way = (from: TernNode, to: TernNode) => ({ pid: from.pid, port: to.ports.peers });
    this.relay.postMessage(others.flatMap((other) => [way(node, other), way(other, node)]));
  }

  /** Cuts `node` off from both others. */
  isolate(node: TernNode): void {
    const others = this.nodes.filter((other) => other !== node);
    this.cut(node, others);
  }

  /** Ends every cut, pause, stop and drain, and waits until each node sees three running voters. */
  async heal(): Promise<void> {
    this.relay?.postMessage([]);
    for (const node of this.nodes) {
      node.resume();
      node.spawn();
    }
    for (const node of this.nodes) {
      await until(`${node.name} is ready and sees the others`, async () => {
        const { state } = await node.call<Schema<'Health'>>('GET', '/api/v1/health');
        if (state === 'draining') await node.call('DELETE', '/api/v1/node/drain');
        const up = (await members(node)).filter((one) => one.status === 'up' && one.votes);
        return state === 'ready' && up.filter((one) => one.running).length >= this.nodes.length;
      });
    }
  }

  /** Whether no test has added or removed a member. */
  async hasItsMembers(): Promise<boolean> {
    const names = this.nodes.map((node) => node.name).join();
    this.relay?.postMessage([]);
    for (const node of this.nodes) {
      node.resume();
      if (!node.isRunning) continue;
      const listed = await members(node).catch(() => undefined);
      const known = listed?.map((member) => member.name).sort();
      if (known && known.join() !== names) return false;
    }
    return true;
  }

  discard(): void {
    for (const node of this.nodes) node.discard();
    void this.relay?.terminate();
  }
}

const relayAddress = (node: TernNode) => `127.0.0.1:${node.ports.relay}`;

async function startRelay(nodes: readonly TernNode[]): Promise<Worker> {
  for (const node of nodes) node.settings['cluster.address'] = relayAddress(node);
  const workerData = nodes.map((node) => node.ports);
  const relay = new Worker(join(WEB, 'test/support/relay.mjs'), { workerData });
  await once(relay, 'message');
  relay.unref();
  return relay;
}

async function members(node: TernNode) {
  return (await node.call<Schema<'ClusterInfo'>>('GET', '/api/v1/cluster')).members;
}
