// Follows docs/start/tutorial.md, with the commands, scripts and values that it prints. If
// WEB_TEST_PICTURES names a folder, the tutorial's pictures are written there.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Locator, Page } from 'playwright-core';
import { button, field, finish, follow, heading, openDialog } from './shown.ts';
import { WEB } from './support/env.ts';
import { logInByClick, test, type World } from './support/index.ts';
import { reservePorts } from './support/node.ts';
import { Terminal } from './support/terminal.ts';
import { settle } from './support/views.ts';

const TUTORIAL = readFileSync(join(WEB, '../docs/start/tutorial.md'), 'utf8');
const PICTURES = process.env.WEB_TEST_PICTURES;
/** The pictures are part of the program. */
const PICTURE_BYTES_MAX = 60_000;
/** Small enough for a picture to stay legible in the manual's column. */
const SCREEN = { width: 1120, height: 800 };
const RECEIVER_PORT = '9000';

/** Returns the first group of `pattern` in the tutorial. */
function printed(pattern: string): string {
  return new RegExp(pattern, 's').exec(TUTORIAL)?.[1] ?? assert.fail(`not printed: ${pattern}`);
}

const block = (language: string) => printed(`\`{3}${language}\n(.*?)\n\`{3}`);
/** Returns a label of the web page, which the tutorial must name in bold. */
const bold = (label: string) => printed(`[*]{2}(${label})[*]{2}`);
/** Returns what the tutorial says to enter in a field. */
const entry = (label: string) => printed(`[*]{2}${label}[*]{2}\\sto\\s\`(.*?)\``);

function card(page: Page, title: string): Locator {
  const has = page.getByRole('heading', { name: title, exact: true });
  return page.locator('.card').filter({ has });
}

async function photograph(
  subject: Locator,
  name: string,
  crop: { height?: number } = {},
): Promise<void> {
  const file = printed(`images/(tutorial-${name}.png)`);
  if (!PICTURES) return;
  await subject.scrollIntoViewIfNeeded();
  const box = (await subject.boundingBox()) ?? assert.fail(`nothing is visible for ${file}`);
  const options = { path: join(PICTURES, file), clip: { ...box, ...crop } };
  const { length } = await subject.page().screenshot(options);
  assert.ok(length < PICTURE_BYTES_MAX, `${file} has ${length} bytes`);
}

async function openFromList(page: Page, list: string, name: string): Promise<void> {
  await follow(page, bold(list), 'banner');
  await heading(page, list);
  await follow(page, bold(name));
  await heading(page, name);
}

async function logIn(world: World, demo: Terminal): Promise<Page> {
  demo.run(block('sh'));
  const greeting = block('text')
    .replace('PASSWORD', '(\\S+)')
    .replace(/http\S+/, '(http\\S+)');
  const [, password = '', root = ''] = await demo.shows(new RegExp(greeting));
  const page = await world.open('/', { root, user: null });
  await page.setViewportSize(SCREEN);
  await field(page, bold('User')).fill('admin');
  await field(page, bold('Password')).fill(password);
  await photograph(card(page, bold('Log in')), 'login');
  await logInByClick(page, { email: 'admin', password });
  return page;
}

async function findSensor(page: Page): Promise<void> {
  await openFromList(page, 'Devices', 'soil-1');
  await page.locator('.stats').getByText('dBm').waitFor();
  await page.getByText('Active', { exact: true }).waitFor();
  await photograph(page.locator('body'), 'device', { height: 296 });
  await follow(page, bold('Events'));
  await page.getByText(printed('such as `(\\w+)`')).first().waitFor();
}

async function decodePayload(page: Page): Promise<void> {
  await openFromList(page, 'Device profiles', 'demo sensor');
  const editor = card(page, bold('Payload codec'));
  await field(editor, bold('Codec')).selectOption({ label: bold('JavaScript') });
  await field(editor, bold('Script')).fill(block('js'));
  await button(editor, bold('Save codec')).click();
  await page.getByText('The codec is saved.').waitFor();
  await openFromList(page, 'Devices', 'soil-1');
  const values = card(page, bold('Latest values'));
  await values.getByRole('row', { name: /moisture \d\d / }).waitFor();
  await photograph(values, 'value');
}

async function addWebhook(page: Page, receiver: Terminal, port: string): Promise<void> {
  const file = join(receiver.folder, printed('Save it as `(.*?)`'));
  await writeFile(file, block('python').replace(RECEIVER_PORT, port));
  receiver.run(printed('`(python3 .*?)`'));
  await openFromList(page, 'Applications', 'demo');
  await settle(page);
  const dialog = await openDialog(page, bold('Add integration'));
  for (const label of ['Name', 'URL', 'Events']) {
    await field(dialog, label).fill(entry(label).replace(RECEIVER_PORT, port));
  }
  await finish(dialog, bold('Save'));
  await receiver.shows(/^water-meter-1 \{'water': 118\.\d+\}$/m);
  await receiver.shows(/^soil-1 \{'moisture': \d\d\}$/m);
}

async function restartReceiver(page: Page, receiver: Terminal): Promise<void> {
  const integrations = card(page, 'Integrations');
  const row = integrations.getByRole('row', { name: entry('Name') });
  await receiver.interrupt();
  await row.getByText(bold('fails'), { exact: true }).waitFor();
  receiver.run(printed('`(python3 .*?)`'));
  await row.getByText(bold('delivers'), { exact: true }).waitFor();
  await photograph(integrations, 'webhook');
}

async function sendDownlink(page: Page, demo: Terminal): Promise<void> {
  await openFromList(page, 'Devices', 'soil-1');
  await follow(page, bold('Downlinks'));
  for (const label of ['Payload', 'Port']) await field(page, label).fill(entry(label));
  await page.getByLabel(bold('Confirmed')).check();
  await button(page, bold('Queue downlink')).click();
  await demo.shows(/heard +soil-1 .*Hi/);
  const hasText = new RegExp(`${bold('Acknowledged')}.*${entry('Payload').replace(' ', ' ?')}`);
  await page.getByRole('listitem').filter({ hasText }).waitFor();
  await photograph(page.locator('.columns'), 'downlink', { height: 346 });
}

test('the tutorial leads from the login to an acknowledged downlink', async (world) => {
  const folder = await mkdtemp(join(tmpdir(), 'tern-tutorial-'));
  const [demo, receiver] = [new Terminal(folder), new Terminal(folder)];
  const { first, lock } = await reservePorts();
  try {
    const page = await logIn(world, demo);
    await findSensor(page);
    await decodePayload(page);
    await addWebhook(page, receiver, String(first + 1));
    await restartReceiver(page, receiver);
    await sendDownlink(page, demo);
    await page.close();
    assert.equal(await demo.interrupt(), 0, demo.output);
  } finally {
    await Promise.all([demo.interrupt(), receiver.interrupt()]);
    lock.close();
    await rm(folder, { recursive: true });
  }
});
