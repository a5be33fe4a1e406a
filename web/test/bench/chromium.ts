// A browser for one measurement, and its processes. Needs Linux.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { Browser } from 'playwright-core';
import { launch } from '../support/browser.ts';
import type { Cluster } from '../support/cluster.ts';
import { until } from '../support/env.ts';
import { World } from '../support/world.ts';

/** Fails if a page does what no page may do. */
export async function withBrowser<T>(
  cluster: Cluster,
  body: (world: World, browser: Browser) => Promise<T>,
): Promise<T> {
  const browser = await launch();
  const world = new World(cluster, browser);
  const result = await body(world, browser).finally(() => browser.close());
  assert.deepEqual([...world.faults], []);
  return result;
}

async function processes(browser: Browser) {
  const session = await browser.newBrowserCDPSession();
  const { processInfo } = await session.send('SystemInfo.getProcessInfo');
  await session.detach();
  return processInfo;
}

/** The resident memory of the largest renderer process, which is that of the only page. */
export async function rendererBytes(browser: Browser): Promise<number> {
  const resident = ({ id }: { id: number }) =>
    Number(/VmRSS:\s*(\d+) kB/.exec(readFileSync(`/proc/${id}/status`, 'utf8'))?.[1]) * 1_024;
  const renderers = (await processes(browser)).filter((one) => one.type === 'renderer');
  return Math.max(...renderers.map(resident));
}

/** Leaves the browser only the CPU time that nothing else wants. Only root could undo this. */
export async function lowerPriority(browser: Browser): Promise<void> {
  // This fails for a thread that ends meanwhile.
  await until('Chromium has the lowest priority', async () => {
    for (const { id, type } of await processes(browser)) {
      execFileSync('chrt', ['--all-tasks', '--idle', '--pid', '0', String(id)]);
      // Linux may share the CPU between sessions first, and Playwright gives the browser its own.
      // Source: sched(7), "The autogroup feature".
      const group = `/proc/${id}/autogroup`;
      if (type === 'browser' && existsSync(group)) writeFileSync(group, '19');
    }
    return true;
  });
}
