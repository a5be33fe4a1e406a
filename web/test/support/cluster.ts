// The cluster of three nodes that all tests share.
import type { Schema } from '../../src/api/client.ts';
import { until } from './env.ts';
import { TernNode } from './node.ts';

export interface Login {
  email: string;
  password: string;
}

export class Cluster {
  readonly nodes: readonly [TernNode, TernNode, TernNode];
  readonly admin: Login;

  private constructor(nodes: Cluster['nodes']) {
    this.nodes = nodes;
    this.admin = { email: 'admin', password: nodes[0].firstPassword };
  }

  static async start(): Promise<Cluster> {
    const first = await TernNode.prepare('n1');
    const joins = { 'cluster.join': first.peerAddress };
    const second = await TernNode.prepare('n2', joins);
    const third = await TernNode.prepare('n3', joins);
    try {
      await first.start();
      const cluster = new Cluster([first, second, third]);
      await cluster.heal();
      return cluster;
    } catch (error) {
      for (const node of [first, second, third]) node.discard();
      throw error;
    }
  }

  /** Cuts `node` off from the others by suspending them. Only its side can be looked at. */
  isolate(node: TernNode): void {
    for (const other of this.nodes) if (other !== node) other.pause();
  }

  /** Resumes, starts and undrains all nodes, and waits until each sees three running voters. */
  async heal(): Promise<void> {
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
  }
}

async function members(node: TernNode) {
  return (await node.call<Schema<'ClusterInfo'>>('GET', '/api/v1/cluster')).members;
}
