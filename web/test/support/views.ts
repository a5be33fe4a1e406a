// Visits every view of the page: the routes that its sources declare, and the tabs that they link.
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { WEB } from './env.ts';

/** The value of a route's parameter, by the first part of its path: `{ devices: devEui }`. */
export type Subjects = Readonly<Record<string, string>>;

async function patterns(folder: string): Promise<string[]> {
  const found: string[] = [];
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) found.push(...(await patterns(path)));
    if (entry.name !== 'routes.tsx') continue;
    const declared = (await readFile(path, 'utf8')).matchAll(/\bpath: '(\/[^']*)'/g);
    found.push(...[...declared].map(([, pattern]) => pattern ?? ''));
  }
  return found;
}

/** Waits until the view has its heading and its data. */
export async function settle(page: Page): Promise<void> {
  await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => setTimeout(done))));
  await page.waitForFunction(() => {
    return document.querySelector('h1') && !document.querySelector('.skeleton, [aria-busy=true]');
  });
}

/**
 * Calls `visit` on each view, with a name like `devices-one-queue`. Without `subjects` it leaves
 * out the views of single objects.
 */
export async function visitViews(
  page: Page,
  subjects: Subjects | undefined,
  visit: (name: string) => Promise<void>,
): Promise<void> {
  const show = async (hash: string, name: string) => {
    await page.goto(new URL(hash, page.url()).href);
    await settle(page);
    await visit(name);
  };
  for (const pattern of await patterns(join(WEB, 'src'))) {
    const subject = subjects?.[pattern.split('/')[1] ?? ''];
    if (pattern.includes(':') && !subjects) continue;
    if (pattern.includes(':') && !subject) throw new Error(`no object to show at ${pattern}`);
    const hash = `#${pattern.replace(/:\w+/, encodeURIComponent(subject ?? ''))}`;
    const name = pattern.slice(1).replace(/:\w+/, 'one').replaceAll('/', '-') || 'overview';
    await show(hash, name);
    const links = page.locator(`a[href^="${hash}?tab="]`);
    const tabs = await links.evaluateAll((all) => all.map((one) => one.getAttribute('href') ?? ''));
    for (const tab of new Set(tabs)) await show(tab, `${name}-${tab.split('=')[1]}`);
  }
}

/** Buttons that open a dialog, and change nothing before it is confirmed. */
const OPENERS =
  /^(Ac[kt]|Add|Backup|Change the|Delete|Disconnect|Drain|Edit|End|Forwarder|Give|Re[mpsw]|Start$)/;

/** Opens each dialog of the present view, and calls `visit` with the first word of its button. */
export async function visitDialogs(page: Page, visit: (name: string) => Promise<void>) {
  const notInForms = page.locator('main button:enabled:not(form *)');
  const buttons = page.getByRole('button', { name: OPENERS }).and(notInForms);
  const seen = new Set<string>();
  for (const button of await buttons.all()) {
    const label = (await button.getAttribute('aria-label')) ?? (await button.innerText());
    const name = label.split(/\W/)[0]?.toLowerCase() ?? '';
    if (seen.has(name)) continue;
    seen.add(name);
    await button.click();
    await settle(page);
    if (await page.getByRole('dialog').isVisible()) await visit(name);
    await page.keyboard.press('Escape');
  }
}

export function scrollsSideways(page: Page): Promise<boolean> {
  return page.evaluate(() => document.documentElement.scrollWidth > innerWidth);
}
