// What one test gets: the shared cluster, pages, tenants, radios and spare nodes. All is undone
// after the test.
import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import type { Browser, BrowserContext, Cookie, Page } from 'playwright-core';
import { type Look, launch, newContext } from './browser.ts';
import { Cluster, type Login } from './cluster.ts';
import { TARGET } from './env.ts';
import { type Settings, TernNode } from './node.ts';
import { type Placed, Radio } from './radio.ts';
import { type Device, type Gateway, Site } from './site.ts';

const TEST_MAX_MS = 180_000;
/** A test waits for about half of its time, so three keep two cores busy. */
const CONCURRENT_TESTS = 3;

/** The administrator logs in once on each cluster, because a password hash costs CPU time. */
const adminCookies = new WeakMap<Login, Cookie[]>();

export interface OpenOptions extends Look {
  /** The node that serves the page; by default the first. */
  node?: TernNode;
  /**
   * By default the administrator, whose login all tests share: none may log it out. With `null` the
   * page opens on its login form.
   */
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
    const isShared = user === this.cluster.admin && root === node.url;
    const cookies = isShared && adminCookies.get(user);
    if (cookies) {
      await context.addCookies(cookies);
    } else if (user) {
      const request = { data: user, headers: { 'X-Requested-With': 'tern' } };
      const response = await context.request.post(`${root}api/v1/session`, request);
      assert.ok(response.ok(), `login of ${user.email}: ${await response.text()}`);
      if (isShared) adminCookies.set(user, await context.cookies());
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
  async spare(settings: Settings = {}, environment: Settings = {}): Promise<TernNode> {
    const node = await TernNode.prepare(`n${4 + this.spares.length}`, settings);
    Object.assign(node.environment, environment);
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
    if (!this.spares.includes(node)) return this.cluster.admin;
    try {
      return { email: 'admin', password: node.firstPassword };
    } catch {
      // A node that has joined has no password of its own.
      return this.cluster.admin;
    }
  }
}

type Body = (world: World) => Promise<void>;
interface Declared {
  name: string;
  body: Body;
  timeout: number;
  isConcurrent: boolean;
  tier: 'first' | 'second';
}

let browser: Promise<Browser> | undefined;
let cluster: Promise<Cluster> | undefined;
const declared: Declared[] = [];
let testsLeft = 0;

async function run({ name, body, isConcurrent }: Declared): Promise<void> {
  browser ??= launch();
  cluster ??= Cluster.start({ canBeCut: true });
  const world = new World(...(await Promise.all([cluster, browser])));
  try {
    await body(world);
    assert.deepEqual([...world.faults], []);
  } catch (error) {
    console.error([name, ...world.faults, ...(await world.saveEvidence(name))].join('\n  '));
    throw error;
  } finally {
    const isUsable = await world.close().catch((error) => console.error(error));
    assert.ok(isUsable || !isConcurrent, 'a concurrent test must leave the cluster as it is');
    if (!isUsable) {
      world.cluster.discard();
      cluster = undefined;
    }
  }
}

/** The last test ends cluster and browser. */
function register(one: Declared): void {
  it(one.name, { timeout: one.timeout }, () =>
    run(one).finally(async () => {
      testsLeft -= 1;
      if (testsLeft > 0) return;
      const ends = [cluster?.then((up) => up.discard()), browser?.then((up) => up.close())];
      await Promise.allSettled(ends);
    }),
  );
}

function registerAll(): void {
  const all = declared.splice(0);
  describe('side by side', { concurrency: CONCURRENT_TESTS }, () => {
    for (const one of all) if (one.isConcurrent) register(one);
  });
  describe('one at a time', { concurrency: 1 }, () => {
    for (const one of all) if (!one.isConcurrent) register(one);
  });
}

function declare(one: Declared): void {
  if (!one.name.includes(process.env.WEB_TEST_NAME ?? '')) return;
  if (one.tier !== (process.env.WEB_TEST_TIER || one.tier)) return;
  testsLeft += 1;
  // By then all files have declared their tests.
  if (declared.push(one) === 1) queueMicrotask(registerAll);
}

/** Declares a test that runs beside others. It must not rely on anything outside its tenants. */
export function test(name: string, body: Body): void {
  declare({ name, body, timeout: TEST_MAX_MS, isConcurrent: true, tier: 'second' });
}

/** The same for the one way through a capability that `make test` runs. */
test.firstTier = (name: string, body: Body): void => {
  declare({ name, body, timeout: TEST_MAX_MS, isConcurrent: true, tier: 'first' });
};

/** Declares a test that has the cluster to itself, and may break it. */
export function testAlone(name: string, body: Body, timeout = TEST_MAX_MS): void {
  declare({ name, body, timeout, isConcurrent: false, tier: 'second' });
}

testAlone.firstTier = (name: string, body: Body): void => {
  declare({ name, body, timeout: TEST_MAX_MS, isConcurrent: false, tier: 'first' });
};
