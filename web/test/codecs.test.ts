// Codecs by click: the editor, its drafts, vendors' profiles, and the formats of a downlink.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import { button, field, finish, follow, heading, openDialog } from './shown.ts';
import { assertAccessible, HOSTILE_NAME, logInByClick, test, until } from './support/index.ts';

const SCRIPTED = {
  name: 'valve',
  payloadCodecRuntime: 'JS',
  payloadCodecScript:
    'function encodeDownlink({ data }) {\r\nreturn { bytes: [data.n], fPort: 9 } }',
};

const shows = (page: Page, hasText: string, label = 'Script') =>
  field(page, label).filter({ hasText }).waitFor();

async function append(page: Page, text: string): Promise<void> {
  await field(page, 'Script').press('Control+End');
  await page.keyboard.type(text);
}

async function save(page: Page): Promise<void> {
  await button(page, 'Save codec').click();
  await page.getByText('No unsaved changes.').waitFor();
}

test.firstTier(
  'a codec from the template outlasts a reload and decodes the last uplinks',
  async (world) => {
    const site = await world.site();
    const [gateway, device] = [await site.gateway(), await site.activeDevice()];
    await site.device();
    const radio = world.radio([gateway], [device]);
    const page = await world.open('/', { user: await site.user('deviceAdmin') });
    await follow(page, 'Codecs', 'banner');
    await follow(page, site.profileName);
    const chunk = page.waitForRequest(/assets\/codemirror-/);
    await field(page, 'Codec').selectOption('JS');
    await chunk;
    await button(page, 'Insert a template').click();
    await until(
      'an uplink is acknowledged',
      async () => (await radio.send(device, { hex: '00d7', confirmed: true })).acked,
    );
    await page.reload();
    await shows(page, 'decodeUplink');
    await field(page, 'Input').selectOption('uplinks');
    await field(page, 'Device').selectOption(device.devEui);
    await button(page, 'Run').click();
    await page.getByText('"temperature": 21.5').first().waitFor();
    await save(page);
  },
);

test('errors are marked in their lines, and the keyboard leaves the editor', async (world) => {
  const site = await world.site();
  const page = await world.open(`/codecs/${await site.profile(SCRIPTED)}`, { isDark: true });
  await append(page, '\nlet x = = 1;');
  await button(page, 'Go to line 3').waitFor();
  await page.keyboard.press('Tab');
  await button(page, 'Go to line 3').and(page.locator(':focus')).press('Enter');
  await page.locator('.cm-focused').waitFor();
  await button(page, 'Save codec').click();
  await page.getByText('line 3 did not compile').waitFor();
  await page.locator('.cm-lintRange-error', { hasText: 'let' }).waitFor();
  await assertAccessible(page);
  await page.getByText('encodeDownlink').click();
  await page.keyboard.press('Control+a');
  await page.keyboard.type('function decodeUplink() {\nreturn missing; }');
  await button(page, 'Run').click();
  await page.locator('.script-error', { hasText: 'not defined' }).waitFor();
});

test('a draft outlasts the login and its profile, and belongs to one user', async (world) => {
  const site = await world.site();
  const [id, user] = [await site.profile(SCRIPTED), await site.user('deviceAdmin')];
  const page = await world.open(`/codecs/${id}`, { user });
  await append(page, '// mine');
  await page.context().clearCookies();
  await page.reload();
  await logInByClick(page, await site.user('admin'));
  await page.getByText('No unsaved changes.').waitFor();
  await button(page, 'Log out').click();
  await logInByClick(page, user);
  await shows(page, '// mine');
  await world.node.call('DELETE', `/api/device-profiles/${id}`);
  await follow(page, 'Codecs', 'banner');
  await follow(page, SCRIPTED.name);
  await shows(page, '// mine', 'Your script');
  await button(page, 'Discard my changes').click();
  await finish(page.getByRole('dialog'), 'Discard');
  await field(page, 'Your script').waitFor({ state: 'detached' });
});

test('of two people who edit a codec, the second sees both scripts', async (world) => {
  const site = await world.site();
  const path = `/codecs/${await site.profile(SCRIPTED)}`;
  const [first, second] = [await world.open(path), await world.open(path)];
  await append(first, '// first');
  await append(second, '// second');
  await save(first);
  // The button is disabled if the page has already noticed.
  await button(second, 'Save codec').click({ force: true });
  await shows(second, '// first', 'Their script');
  await second.reload();
  await shows(second, '// second');
  await assertAccessible(second);
  await button(second, 'Keep mine').click();
  await save(second);
  await first.reload();
  await shows(first, '// second');
});

test('a codec is edited without CodeMirror and without room for a draft', async (world) => {
  const site = await world.site();
  await site.profile(SCRIPTED);
  const page = await world.open('/codecs', { user: await site.user('deviceAdmin') });
  await page.route(/assets\/codemirror-/, (route) => route.abort());
  await page.evaluate(() => {
    Storage.prototype.setItem = () => {
      throw new Error('full');
    };
  });
  await follow(page, SCRIPTED.name);
  await field(page, 'Script').fill('function decodeUplink() {}');
  await follow(page, 'Device profile');
  await page.getByRole('heading', { name: 'Settings' }).waitFor();
  await page.getByText('no room to keep your changes').waitFor();
  await save(page);
});

test('a reader finds a codec by vendor and model, and cannot change it', async (world) => {
  const site = await world.site();
  const model = { name: 'V1', vendor: { id: randomUUID(), name: HOSTILE_NAME } };
  await site.profile({ ...SCRIPTED, deviceId: randomUUID(), model });
  const page = await world.open('/codecs', { user: await site.user('reader') });
  for (const name of ['Vendors', HOSTILE_NAME, model.name, SCRIPTED.name]) await follow(page, name);
  await heading(page, SCRIPTED.name);
  await append(page, '// mine');
  assert.match(await field(page, 'Script').innerText(), /fPort: 9 } }$/);
  assert.equal(await page.getByRole('main').getByRole('button').count(), 0);
  await assertAccessible(page);
});

test('a downlink is an object, text, base64 or hexadecimal', async (world) => {
  const site = await world.site();
  const { devEui } = await site.activeDevice({ deviceProfileId: await site.profile(SCRIPTED) });
  const page = await world.open(`/devices/${devEui}?tab=downlinks`);
  for (const [format, typed, shown] of [
    ['Object', '{}', 'must be a JSON object'],
    ['Object', '{"n": 7}', 'port 9'],
    ['Text', '5 °C', '3520c2b043'],
    ['Base64', 'A!', 'must be base64'],
    ['Base64', 'Af8', '01ff'],
    ['Hex', '0a 0b', '0a0b'],
  ] as const) {
    await page.getByRole('radio', { name: format }).check();
    await field(page, 'Payload').fill(typed);
    await button(page, 'Queue downlink').click();
    await page.getByRole('listitem').or(page.getByRole('alert')).getByText(shown).waitFor();
    await page.locator('button[aria-busy=true]').waitFor({ state: 'detached' });
  }
  const queue = await world.node.call<Schema<'QueueItems'>>('GET', `/api/devices/${devEui}/queue`);
  assert.deepEqual(
    queue.result.map(({ data }) => data),
    ['Bw==', 'NSDCsEM=', 'Af8=', 'Cgs='],
  );
  await assertAccessible(page);
});

test('an upload of vendors gives the same profiles as the command', async (world) => {
  const [node, other] = [await world.spare(), await world.spare()];
  const checkout = join(node.folder, 'checkout');
  const radio = "mac_version = '1.0.4'\nreg_params_revision = 'RP002-1.0.3'\nsupports_otaa = true";
  for (const [name, text] of Object.entries({
    'vendor.toml': `[vendor]\nid = '${randomUUID()}'\nname = 'Acme'\nvendor_id = 7`,
    'devices/broken.toml': '[device',
    'devices/t1.toml': `[device]\nid = '${randomUUID()}'\nname = 'T1'\n[[device.firmware]]
      version = '2'\nprofiles = ['eu.toml', 'us.toml']\ncodec = 't1.js'`,
    'profiles/eu.toml': `[profile]\nregion = 'EU868'\n${radio}\nsupports_class_c = true
      [profile.class_c]\ntimeout_secs = 9`,
    'profiles/us.toml': `[profile]\nregion = 'US915'\n${radio}`,
    'codecs/t1.js': '\ufefffunction decodeUplink() { return { data: { t: 1 } }; }',
  })) {
    const path = join(checkout, 'vendors/acme', name);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, text);
  }
  const page = await world.open('/codecs?tab=vendors', { node });
  const dialog = await openDialog(page, 'Upload vendors’ profiles');
  await field(dialog, 'Folder').setInputFiles(checkout);
  await field(dialog, 'Region').selectOption('EU868');
  await button(dialog, 'Upload').click();
  await dialog.getByText('1 profile added, 0 known already', { exact: true }).waitFor();
  await dialog.getByText('broken.toml').waitFor();
  await button(dialog, 'Upload').click();
  await dialog.getByText('0 profiles added, 1 known already', { exact: true }).waitFor();
  await assertAccessible(page);
  await finish(dialog, 'Close');
  await follow(page, 'Acme');
  await follow(page, 'T1');

  await assert.rejects(other.run('profile', 'import', checkout, '--region', 'EU868'), /broken/);
  const path = `/api/device-profiles/${encodeURIComponent('Acme T1 2 EU868 class C')}`;
  const profileOn = async (one: typeof node) => {
    const { deviceProfile } = await one.call<Schema<'DeviceProfileDetails'>>('GET', path);
    return { ...deviceProfile, id: '' };
  };
  assert.deepEqual(await profileOn(node), await profileOn(other));
});
