// Writes every view into target/screenshots: wide and narrow, light and dark, full and empty. Fails
// for what axe-core finds, and for a view wider than its screen. Also writes docs/images.
import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { type Look, violations } from './browser.ts';
import { TARGET, WEB } from './env.ts';
import { fillNetwork } from './network.ts';
import { type Subjects, scrollsSideways, settle, visitViews } from './views.ts';
import { test, type World } from './world.ts';

const FOLDER = join(TARGET, 'screenshots');
const IMAGES = join(WEB, '../docs/images');
const LOOKS: Record<string, Look> = {
  'wide-light': {},
  'wide-dark': { isDark: true },
  'narrow-light': { isNarrow: true },
  'narrow-dark': { isNarrow: true, isDark: true },
};
const HEIGHT_MAX = 2_400;
const ROUNDS = 12;
const TIME_MAX_MS = 20 * 60_000;

const flaws: string[] = [];

async function photograph(page: Page, name: string): Promise<void> {
  // With `fullPage`, the navigation would end at the height of the screen.
  const screen = page.viewportSize() ?? assert.fail('the page has no size');
  const height = await page.evaluate(() => document.documentElement.scrollHeight);
  await page.setViewportSize({ ...screen, height: Math.min(height, HEIGHT_MAX) });
  await page.screenshot({ path: join(FOLDER, `${name}.png`) });
  await page.setViewportSize(screen);
  if (await scrollsSideways(page)) flaws.push(`${name}: scrolls sideways`);
  flaws.push(...(await violations(page)).map((text) => `${name}: ${text}`));
}

async function photographAll(world: World, subjects?: Subjects): Promise<void> {
  const node = subjects ? world.node : await world.spare();
  const state = subjects ? 'full' : 'empty';
  for (const [lookName, look] of Object.entries(LOOKS)) {
    const page = await world.open('/', { node, ...look });
    await visitViews(page, subjects, (view) => photograph(page, `${view}-${state}-${lookName}`));
    await page.context().clearCookies();
    await page.reload();
    await settle(page);
    await photograph(page, `login-${lookName}`);
    await page.close();
  }
}

async function writeScreenshots(world: World): Promise<void> {
  await rm(FOLDER, { recursive: true, force: true });
  await photographAll(world, await fillNetwork(world, ROUNDS));
  await photographAll(world);
  assert.deepEqual(flaws, []);
}

test('pictures of the manual', async (world) => {
  const { devices } = await fillNetwork(world, ROUNDS);
  const pictures: [name: string, path: string, look: Look][] = [
    ['overview', '/', {}],
    ['frames', '/frames', { isDark: true }],
    ['cluster', '/cluster', {}],
    ['device', `/devices/${devices}`, { isNarrow: true }],
  ];
  for (const [name, path, look] of pictures) {
    const page = await world.open(path, look);
    await settle(page);
    await page.screenshot({ path: join(IMAGES, `${name}.png`) });
    await page.close();
  }
});

test('screenshots of every view', writeScreenshots, TIME_MAX_MS);
