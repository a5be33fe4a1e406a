// What one test gets: the shared cluster, pages, tenants, radios and spare nodes. All is undone
// after the test.
import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { test as nodeTest } from 'node:test';
import type { Browser, BrowserContext, Page } from 'playwright-core';
import { type Look, launch, newContext } from './browser.ts';
import { Cluster, type Login } from './cluster.ts';
import { TARGET } from './env.ts';
import { type Settings, TernNode } from './node.ts';
import { type Placed, Radio } from './radio.ts';
import { type Device, type Gateway, Site } from './site.ts';

const TEST_MAX_MS = 180_000;

export interface OpenOptions extends Look {
  /** The node that serves the page; by default the first. */
  node?: TernNode;
  /** By default the administrator. With `null` the page opens on its login form. */
  user?: Login | null;
  /** The address of the server's root, if a proxy stands before the node. */
  root?: string;
}

export class World {
  readonly cluster: Cluster;
  /** The first node of the cluster. */
  readonly node: TernNode;
  /** What the pages did that no page may do. A test that expects a fault takes it out. */
  readonly faults = new Set<string>();
  private readonly browser: Browser;
  private readonly contexts: BrowserContext[] = [];
  private readonly radios: Radio[] = [];
  private readonly sites: Site[] = [];
  private readonly spares: TernNode[] = [];

  constructor(cluster: Cluster, browser: Browser) {
    this.cluster = cluster;
    this.node = cluster.nodes[0];
    this.browser = browser;
  }

  /**
   * Opens a page in a new browser profile, logged in. `/devices?state=quiet` is a view of the page;
   * a path without the first slash, like `admin/nodes/`, is an address of the server.
   */
  async open(path: string, options: OpenOptions = {}): Promise<Page> {
    const { node = this.node, root = node.url } = options;
    const { user = this.adminOf(node) } = options;
    const context = await newContext(this.browser, root, options, this.faults);
    this.contexts.push(context);
    if (user) {
      const request = { data: user, headers: { 'X-Requested-With': 'tern' } };
      const response = await context.request.post(`${root}api/v1/session`, request);
      assert.ok(response.ok(), `login of ${user.email}: ${await response.text()}`);
    }
    const page = await context.newPage();
    await page.goto(path.startsWith('/') ? `${root}#${path}` : `${root}${path}`);
    return page;
  }

  /** Makes a tenant with an application and a device profile. */
  async site(name?: string, node = this.node): Promise<Site> {
    const site = await Site.create(node, name);
    if (!this.spares.includes(node)) this.sites.push(site);
    return site;
  }

  /** Switches gateways and devices on, registered or not. A gateway sends to the first node. */
  radio(gateways: readonly (Gateway | Placed)[], devices: readonly Device[] = []) {
    const place = (one: Gateway | Placed): Placed => ('gatewayId' in one ? [one, this.node] : one);
    const radio = new Radio(gateways.map(place), devices);
    this.radios.push(radio);
    return radio;
  }

  /** Starts a new server, `n4` and so on: empty, alone, and with the cookie of the cluster. */
  async spare(settings: Settings = {}): Promise<TernNode> {
    const node = await TernNode.prepare(`n${4 + this.spares.length}`, settings);
    this.spares.push(node);
    await node.start();
    return node;
  }

  /** Saves the log of every node and a picture of every open page, and returns their paths. */
  async saveEvidence(name: string): Promise<string[]> {
    const pages = this.contexts.flatMap((context) => context.pages());
    const stem = join(TARGET, 'web-failures', name.replace(/\W+/g, '-'));
    const paths = pages.map((_, number) => `${stem}-${number}.png`);
    await Promise.allSettled(pages.map((page, at) => page.screenshot({ path: paths[at] ?? '' })));
    const logs = [...this.cluster.nodes, ...this.spares].map((one) => `${one.name}\n${one.log}`);
    await mkdir(dirname(stem), { recursive: true });
    await writeFile(`${stem}.log`, logs.join('\n'));
    return [...paths, `${stem}.log`];
  }

  /** Undoes the test. Returns whether the next test can use the cluster. */
  async close(): Promise<boolean> {
    for (const radio of this.radios) radio.stop();
    for (const context of this.contexts) await context.close();
    const hasItsMembers = await this.cluster.hasItsMembers();
    for (const node of this.spares) node.discard();
    if (!hasItsMembers) return false;
    await this.cluster.heal();
    for (const site of this.sites) await site.remove();
    return true;
  }

  private adminOf(node: TernNode): Login {
    try {
      return { email: 'admin', password: node.firstPassword };
    } catch {
      // A node that has joined has no password of its own.
      return this.cluster.admin;
    }
  }
}

let browser: Browser | undefined;
let cluster: Cluster | undefined;
let testsLeft = 0;

async function run(name: string, body: (world: World) => Promise<void>): Promise<void> {
  browser ??= await launch();
  cluster ??= await Cluster.start();
  const world = new World(cluster, browser);
  try {
    await body(world);
    assert.deepEqual([...world.faults], []);
  } catch (error) {
    console.error([name, ...world.faults, ...(await world.saveEvidence(name))].join('\n  '));
    throw error;
  } finally {
    const isUsable = await world.close().catch((error) => console.error(error));
    if (!isUsable) {
      cluster.discard();
      cluster = undefined;
    }
  }
}

/** Declares a test. Tests run one after the other, and the last one ends cluster and browser. */
export function test(name: string, body: (world: World) => Promise<void>, timeout = TEST_MAX_MS) {
  if (!name.includes(process.env.WEB_TEST_NAME ?? '')) return;
  testsLeft += 1;
  nodeTest(name, { timeout }, async () => {
    await run(name, body).finally(async () => {
      testsLeft -= 1;
      if (testsLeft > 0) return;
      cluster?.discard();
      await browser?.close();
    });
  });
}
