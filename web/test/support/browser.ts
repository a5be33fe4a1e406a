// Chromium, and the checks that apply to every page that a test opens.
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, join } from 'node:path';
import type axe from 'axe-core';
import { type Browser, type BrowserContext, chromium, type Page } from 'playwright-core';
import { PATIENCE_MS, SOURCES } from './env.ts';

/** The first is Chromium without windows and toolbars, and takes half the CPU time. */
const NAMES = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'];
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const WIDE = { width: 1280, height: 800 };
const NARROW = { width: 390, height: 844 };

export interface Look {
  /** The screen of a phone. */
  isNarrow?: boolean;
  isDark?: boolean;
}

export function launch(): Promise<Browser> {
  const folders = (process.env.PATH ?? '').split(delimiter);
  const candidates = NAMES.flatMap((name) => folders.map((folder) => join(folder, name)));
  const executablePath = process.env.CHROMIUM ?? candidates.find((path) => existsSync(path));
  if (!executablePath) throw new Error('no chromium on PATH: install it, or set CHROMIUM');
  const args = [
    '--disable-gpu',
    '--disable-quic',
    '--no-proxy-server',
    '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
  ];
  return chromium.launch({ executablePath, args });
}

/** Runs in the page. Reports markup that came from a name, and inline scripts. */
function watchDocument(): void {
  new MutationObserver(() => {
    const found = document.querySelector('[data-injected], script:not([src])');
    if (found) console.error(`not escaped: ${found.outerHTML}`);
  }).observe(document, { childList: true, subtree: true });
}

/** Opens a browser profile. Whatever no page may do is added to `faults`. */
export async function newContext(
  browser: Browser,
  origin: string,
  look: Look,
  faults: Set<string>,
) {
  const context = await browser.newContext({
    viewport: look.isNarrow ? NARROW : WIDE,
    colorScheme: look.isDark ? 'dark' : 'light',
    reducedMotion: 'reduce',
    locale: 'en-GB',
    timezoneId: 'UTC',
    permissions: ['clipboard-read', 'clipboard-write'],
  });
  context.setDefaultTimeout(PATIENCE_MS);
  await context.addInitScript(watchDocument);
  context.on('request', (request) => {
    const url = new URL(request.url());
    const isLocal = url.hostname === '127.0.0.1' || ['data:', 'blob:'].includes(url.protocol);
    if (!isLocal) faults.add(`request to an outside address: ${url}`);
  });
  context.on('response', (response) => {
    const status = response.status();
    const isMissingAsset = status === 404 && response.url().includes('/assets/');
    if (isMissingAsset || status === 405 || status === 500) {
      faults.add(`status ${status}: ${response.url()}`);
    }
  });
  // The browser also reports violations of the content security policy here. Refused calls and
  // dead nodes are what many tests are about.
  context.on('console', (message) => {
    const isFault = message.type() === 'error' && !message.text().startsWith('Failed to load');
    if (isFault) faults.add(`console: ${message.text()}`);
  });
  context.on('weberror', (thrown) => faults.add(`uncaught: ${thrown.error().stack}`));
  if (SOURCES) await serveSources(context, origin, SOURCES);
  return context;
}

/** Answers the requests for the page's files in place of the node, under the node's policy. */
async function serveSources(context: BrowserContext, url: string, files: Map<string, Uint8Array>) {
  const policy = (await fetch(url, { method: 'HEAD' })).headers.get('content-security-policy');
  const headers: Record<string, string> = policy ? { 'content-security-policy': policy } : {};
  const types = { html: 'text/html', js: 'text/javascript', css: 'text/css', svg: 'image/svg+xml' };
  const fileOf = ({ pathname }: URL) => pathname.replace(/\/$/, '/index.html').slice(1);
  await context.route(
    (wanted) => files.has(fileOf(wanted)),
    (route) => {
      const file = fileOf(new URL(route.request().url()));
      const contentType = types[file.split('.').pop() as keyof typeof types];
      return route.fulfill({ headers, contentType, body: Buffer.from(files.get(file) ?? []) });
    },
  );
}

/** Returns the serious and critical violations that axe-core finds in what the page shows now. */
export async function violations(page: Page): Promise<string[]> {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(`${AXE}\n;null`);
  const run = `axe.run({ resultTypes: ['violations'] }).then((all) => all.violations)`;
  return (await page.evaluate<axe.Result[]>(run))
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html}: ${node.failureSummary}`));
}

export async function assertAccessible(page: Page): Promise<void> {
  assert.deepEqual(await violations(page), []);
}

/** Fills in the login form, and waits for the navigation. */
export async function logInByClick(page: Page, login: { email: string; password: string }) {
  await page.getByLabel('User').fill(login.email);
  await page.getByLabel('Password').fill(login.password);
  await page.getByRole('button', { name: 'Log in', exact: true }).click();
  await page.locator('nav[aria-label="Main"]').waitFor({ state: 'attached' });
}
