// Writes every view into target/screenshots: wide and narrow, light and dark, full and empty, the
// graphs with a made-up year, and dialogs and failures in two of these looks. Fails for what
// axe-core finds, and for a view wider than its screen. Also writes docs/images.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import type { Schema } from '../../src/api/client.ts';
import { type Look, violations } from './browser.ts';
import { TARGET, WEB } from './env.ts';
import { fillNetwork } from './network.ts';
import { inventPast } from './past.ts';
import { type Subjects, scrollsSideways, settle, visitDialogs, visitViews } from './views.ts';
import { testAlone, type World } from './world.ts';

const FOLDER = join(TARGET, 'screenshots');
const IMAGES = join(WEB, '../docs/images');
const TWO_LOOKS: Record<string, Look> = {
  'wide-light': {},
  'narrow-dark': { isNarrow: true, isDark: true },
};
const LOOKS: Record<string, Look> = {
  ...TWO_LOOKS,
  'wide-dark': { isDark: true },
  'narrow-light': { isNarrow: true },
};
const HEIGHT_MAX = 2_400;
const ROUNDS = 12;
/** About four minutes, so that the chart of frames per minute has a line. */
const MANUAL_ROUNDS = 110;
const TIME_MAX_MS = 20 * 60_000;
const FLEET = [
  'Serial;Device EUI;App Key;Floor',
  `A-101;70-B3-D5-7E-D0-00-11-01;${'1f'.repeat(16)};1`,
  `A-102;70-B3-D5-7E-D0-00-11-02;${'2e'.repeat(16)};1`,
  `A-103;7.03E+15;${'3d'.repeat(16)};2`,
  `A-104;70-B3-D5-7E-D0-00-11-04;${'4c'.repeat(15)};2`,
].join('\n');

const flaws: string[] = [];

async function photograph(page: Page, name: string): Promise<void> {
  // With `fullPage`, the navigation would end at the height of the screen.
  const screen = page.viewportSize() ?? assert.fail('the page has no size');
  const isDialog = await page.getByRole('dialog').isVisible();
  const height = await page.evaluate(() => document.documentElement.scrollHeight);
  if (!isDialog) await page.setViewportSize({ ...screen, height: Math.min(height, HEIGHT_MAX) });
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
    await visitViews(page, subjects, async (view) => {
      await photograph(page, `${view}-${state}-${lookName}`);
      if (!subjects || !(lookName in TWO_LOOKS)) return;
      await visitDialogs(page, (name) => photograph(page, `${view}-${name}-dialog-${lookName}`));
    });
    await page.context().clearCookies();
    await page.reload();
    await settle(page);
    if (!subjects) await photograph(page, `login-${state}-${lookName}`);
    await page.close();
  }
}

/** The graphs with a made-up past, each range in another look, and the values of one period. */
async function photographPast(world: World, { devices, gateways, cluster }: Subjects) {
  const views = {
    overview: '/?',
    device: `/devices/${devices}?tab=graphs&`,
    gateway: `/gateways/${gateways}?tab=graphs&`,
    node: `/cluster/${cluster}?tab=graphs&`,
  };
  const ranges = ['day', 'week', 'hour', 'month'];
  for (const [at, [lookName, look]] of Object.entries(LOOKS).entries()) {
    const page = await world.open('/account', look);
    await inventPast(page);
    for (const [view, path] of Object.entries(views)) {
      for (const range of ['year', ranges[at]]) {
        await page.goto(new URL(`#${path}range=${range}`, page.url()).href);
        await settle(page);
        await page.getByRole('slider').first().press('PageDown');
        await photograph(page, `${view}-${range}-past-${lookName}`);
      }
    }
    await page.close();
  }
}

/** Photographs a view in two looks, each when `reach` has brought it into its state. */
async function photographState(
  world: World,
  name: string,
  path: string,
  reach: (page: Page) => Promise<void>,
) {
  for (const [lookName, look] of Object.entries(TWO_LOOKS)) {
    const page = await world.open(path, look);
    await reach(page);
    await settle(page);
    await photograph(page, `${name}-state-${lookName}`);
    await page.close();
  }
}

async function photographFailures(world: World, subjects: Subjects): Promise<void> {
  const { devices, cluster, profiles = '' } = subjects;
  const file = { name: 'floors.csv', mimeType: 'text/csv', buffer: Buffer.from(FLEET) };
  await photographState(world, 'import-preview', '/devices/import', async (page) => {
    await page.locator('input[type=file]').setInputFiles(file);
    await page.getByLabel('Device profile', { exact: true }).selectOption(profiles);
    await page.getByRole('button', { name: /^Import \d/ }).waitFor();
  });
  const shows = (text: RegExp) => (page: Page) => page.getByText(text).first().waitFor();
  await photographState(world, 'copies', `/cluster/${cluster}?tab=database`, async (page) => {
    await page.getByLabel('Storage type of frames').selectOption('RAM copy');
    await page.getByRole('button', { name: 'Submit' }).click();
  });
  const [, second, third] = world.cluster.nodes;
  await third.kill();
  const outdated = shows(/May be outdated/);
  await photographState(world, 'one-down-graphs', `/devices/${devices}?tab=graphs`, outdated);
  await photographState(world, 'one-down-past', '/frames?tab=past', outdated);
  await photographState(world, 'one-down-alerts', '/alerts', shows(/n3@/));
  await photographState(world, 'one-down-terminal', '/db/cluster', shows(/^Failed$/));
  await photographState(world, 'one-down-cluster', '/cluster', shows(/2 of 3 nodes are running/));
  await photographState(world, 'one-down-overview', '/', shows(/n3@/));
  const page = await world.open('/');
  await settle(page);
  await second.kill();
  for (const view of ['cluster', 'devices', 'events', 'frames', '']) {
    await page.goto(new URL(`#/${view}`, page.url()).href);
    await shows(/majority/i)(page);
    await settle(page);
    await photograph(page, `no-majority-${view || 'overview'}-state-wide-light`);
  }
  await world.node.kill();
  await shows(/does not answer/)(page);
  await photograph(page, 'no-node-overview-state-wide-light');
}

/** Connects a client with a persistent session, until the returned function is called. */
async function subscribe(world: World, applicationId: string): Promise<() => void> {
  const body = { mqttUser: { name: 'recorder', applicationId } };
  const made = world.node.call<Schema<'MqttUserCreated'>>('POST', '/api/v1/mqtt-users', body);
  const { name, password } = await made;
  const account = ['-p', String(world.node.ports.mqtt), '-u', name, '-P', password];
  const session = ['-c', '-i', 'recorder-1', '-q', '1', '-t', `application/${applicationId}/#`];
  const client = spawn('mosquitto_sub', ['-h', '127.0.0.1', ...account, ...session]);
  return () => client.kill();
}

async function writeScreenshots(world: World): Promise<void> {
  await rm(FOLDER, { recursive: true, force: true });
  const subjects = await fillNetwork(world, ROUNDS);
  const disconnect = await subscribe(world, subjects.applications);
  await photographAll(world, subjects).finally(disconnect);
  await photographPast(world, subjects);
  await photographAll(world);
  await photographFailures(world, subjects);
  assert.deepEqual(flaws, []);
}

async function writeManualPictures(world: World): Promise<void> {
  const { devices } = await fillNetwork(world, MANUAL_ROUNDS);
  const pictures: [name: string, path: string, look: Look][] = [
    ['overview', '/', {}],
    ['frames', '/frames', { isDark: true }],
    ['graphs', `/devices/${devices}?tab=graphs&range=year`, {}],
    ['cluster', '/cluster', {}],
    ['device', `/devices/${devices}`, { isNarrow: true }],
  ];
  for (const [name, path, look] of pictures) {
    const page = await world.open(path, look);
    await inventPast(page);
    await page.reload();
    await settle(page);
    await page.screenshot({ path: join(IMAGES, `${name}.png`) });
    await page.close();
  }
}

testAlone('pictures of the manual', writeManualPictures, TIME_MAX_MS);
testAlone('screenshots of every view', writeScreenshots, TIME_MAX_MS);
