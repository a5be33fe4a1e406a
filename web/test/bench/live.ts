// The part `live`: whether the page of live frames grows, or falls behind, under a steady load.
import { setTimeout as delay } from 'node:timers/promises';
import type { Browser, CDPSession, Page } from 'playwright-core';
import type { Schema } from '../../src/api/client.ts';
import type { World } from '../support/world.ts';
import { rendererBytes } from './chromium.ts';
import { mib, ms, printHead, printRow } from './report.ts';

const EVERY_S = 60;
const COLLECTIONS = 5;

/** The age of the newest frame in the list, and whatever the page says about missing frames. */
function freshness(page: Page): Promise<{ ageMs: number; gaps: string }> {
  return page.evaluate(() => {
    const newest = document.querySelector('[aria-label=Frames] time')?.getAttribute('datetime');
    const gaps = document.querySelector('.frame-gaps')?.textContent || 'none';
    return { ageMs: Date.now() - Date.parse(newest ?? ''), gaps };
  });
}

/** Frames that come between a collection and the count make new garbage, so the least counts. */
async function retained(session: CDPSession) {
  const least = { bytes: Infinity, nodes: Infinity, listeners: Infinity };
  for (let round = 0; round < COLLECTIONS; round += 1) {
    await session.send('HeapProfiler.collectGarbage');
    const [heap, dom] = await Promise.all([
      session.send('Runtime.getHeapUsage'),
      session.send('Memory.getDOMCounters'),
    ]);
    least.bytes = Math.min(least.bytes, heap.usedSize);
    least.nodes = Math.min(least.nodes, dom.nodes);
    least.listeners = Math.min(least.listeners, dom.jsEventListeners);
  }
  return least;
}

async function sample(world: World, browser: Browser, page: Page, session: CDPSession) {
  const { ageMs, gaps } = await freshness(page);
  const kept = await retained(session);
  const path = '/api/v1/cluster/members';
  const { members } = await world.node.call<Schema<'ClusterMembers'>>('GET', path);
  const nodes = world.cluster.nodes.map(({ name }) => {
    const memory = members.find((one) => one.name === name)?.report?.memory;
    return mib(memory?.processBytes ?? Number.NaN);
  });
  const renderer = mib(await rendererBytes(browser));
  return [mib(kept.bytes), kept.nodes, kept.listeners, renderer, ...nodes, ms(ageMs), gaps];
}

export async function measureLive(world: World, browser: Browser, seconds: number) {
  const page = await world.open('/frames');
  await page.getByRole('list', { name: 'Frames' }).waitFor();
  const session = await page.context().newCDPSession(page);
  const ofPage = ['JS heap', 'DOM nodes', 'listeners', 'renderer'];
  const ofNodes = ['serving node', 'second node', 'third node'];
  printHead('Live frames', 'after', ...ofPage, ...ofNodes, 'age of newest frame', 'gaps');
  const begun = Date.now();
  for (let step = 0; step <= Math.ceil(seconds / EVERY_S); step += 1) {
    const atS = Math.min(step * EVERY_S, seconds);
    await delay(Math.max(begun + atS * 1_000 - Date.now(), 0));
    printRow(`${atS} s`, ...(await sample(world, browser, page, session)));
  }
  await page.context().close();
}
