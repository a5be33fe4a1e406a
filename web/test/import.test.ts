// Adding one device from its label, importing a fleet from a file, and exporting it.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import { assertAccessible, HOSTILE_NAME, newDevice, test, type World } from './support/index.ts';

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const field = (page: Page, name: string) => page.getByLabel(name, { exact: true });

async function drop(page: Page, name: string, text: string): Promise<void> {
  const dataTransfer = await page.evaluateHandle(
    (file) => {
      const transfer = new DataTransfer();
      transfer.items.add(new File([file.text], file.name));
      return transfer;
    },
    { name, text },
  );
  await page.getByText('Drop a list of devices here').dispatchEvent('drop', { dataTransfer });
}

async function countOf(world: World, applicationId: string): Promise<number> {
  const path = `/api/devices?applicationId=${applicationId}`;
  return (await world.node.call<{ totalCount: number }>('GET', path)).totalCount;
}

test('a pasted label adds a device, and the page shows its joins and its uplink', async (world) => {
  const site = await world.site();
  const [device, near, far] = [newDevice(), await site.gateway(), await site.gateway()];
  const page = await world.open('/devices/new', { user: await site.user('deviceAdmin') });
  const code = `LW:D0:${device.joinEui}:${device.devEui}:00010002:S4711`.toUpperCase();
  await field(page, 'Text of the label').fill(`${code}\nAppKey ${device.appKey.slice(1)}`);
  await page.getByText('32 hexadecimal digits are needed, and this has 31').waitFor();
  assert.equal(await field(page, 'Name').inputValue(), '4711');
  await field(page, 'AppKey').fill(device.appKey.replace(/..(?!$)/g, '$&-'));
  await field(page, 'Name').fill(HOSTILE_NAME);
  await assertAccessible(page);
  await button(page, 'Add device').click();
  await page.getByText('Waiting for its join').waitFor();

  const refused = world.radio([far], [{ ...device, appKey: 'ab'.repeat(16) }]).join(device);
  await page.getByText('Its join-request was refused').waitFor();
  await page.getByRole('link', { name: 'Check the keys' }).waitFor();
  const radio = world.radio([near], [device]);
  assert.deepEqual(await Promise.all([refused, radio.join(device)]), [false, true]);
  await page.getByText('Joined', { exact: true }).waitFor();
  await radio.send(device, { fPort: 7, hex: 'c0ffee' });
  await page.getByText('Port 7: c0ffee').waitFor();
  await assertAccessible(page);
});

test('a device is added by its maker and model', async (world) => {
  const [site, device] = [await world.site(), newDevice()];
  const model = { name: 'T1', vendor: { id: crypto.randomUUID(), name: 'Acme' } };
  const place = { tenantId: site.tenantId, deviceId: crypto.randomUUID(), model };
  const deviceProfile = { name: 'Acme T1 1.0', supportsOtaa: true, ...place };
  await world.node.call('POST', '/api/device-profiles', { deviceProfile });
  const user = await site.user('deviceAdmin');
  const page = await world.open(`/devices/new?devEui=${device.devEui}`, { user });
  await field(page, 'AppKey').fill(device.appKey);
  await field(page, 'Maker').selectOption('Acme');
  assert.match(await field(page, 'Model').innerText(), /^T1 1\.0/);
  await assertAccessible(page);
  await button(page, 'Add device').click();
  await page.getByText('Waiting for its join').waitFor();
  const state = await world.node.call('GET', `/api/v1/devices/${device.devEui}/state`);
  assert.match(JSON.stringify(state), /"deviceProfileName":"Acme T1 1\.0"/);
});

test('an ABP device gets an application and a profile on the way', async (world) => {
  const site = await world.site();
  await world.node.call('DELETE', `/api/applications/${site.applicationId}`);
  const { devEui } = newDevice();
  const [nwkSKey, appSKey] = ['12'.repeat(16), 'cd'.repeat(16)];
  const user = await site.user('deviceAdmin');
  const page = await world.open(`/devices/new?devEui=${devEui}`, { user, isNarrow: true });
  const add = async () => {
    const label = `DevAddr 01ABCDEF\nNwkSKey ${nwkSKey}\nAppSKey ${appSKey}`;
    await field(page, 'Text of the label').fill(label);
    await field(page, 'Device profile').getByText('abp').waitFor({ state: 'attached' });
    await button(page, 'Add device').click();
  };
  await field(page, 'New application').fill('meters');
  await add();
  await page.getByText('Waiting for its first uplink').waitFor();
  const path = `/api/devices/${devEui}/activation`;
  const { deviceActivation } = await world.node.call<Schema<'ActivationDetails'>>('GET', path);
  assert.deepEqual([deviceActivation?.devAddr, deviceActivation?.appSKey], ['01abcdef', appSKey]);

  await page.getByRole('link', { name: 'Add another' }).click();
  await field(page, 'Application').getByText('meters').waitFor({ state: 'attached' });
  await field(page, 'DevEUI').fill(devEui);
  await add();
  await page.getByRole('alert').getByText('is registered already').waitFor();
});

test.firstTier(
  'a dropped file is corrected in its preview, imported, and exported',
  async (world) => {
    const site = await world.site();
    const known = await site.device({ name: 'hall' });
    const [fresh, keyless] = [newDevice(), newDevice()];
    const page = await world.open('/devices/import', { user: await site.user('deviceAdmin') });
    const rows = [
      'Unit;Secret;Name',
      `${known.devEui};${known.appKey};kitchen`,
      `${fresh.devEui};${fresh.appKey};${HOSTILE_NAME.replace(';', '')}`,
      `${keyless.devEui};;=1+1`,
      `7.0B3D5E+15;${fresh.appKey};loft`,
    ];
    await drop(page, 'delivery.csv', rows.join('\r\n'));
    await page.getByRole('alert').getByText('No column is called DevEUI').waitFor();
    await field(page, 'Column Unit').selectOption({ label: 'DevEUI' });
    await field(page, 'Column Secret').selectOption({ label: 'AppKey' });
    await page.getByText('1 new, 1 changed, 2 refused').waitFor();
    await page.getByRole('row', { name: /Line 5.*a spreadsheet has turned it/ }).waitFor();
    assert.ok(!(await page.content()).includes(fresh.appKey));
    await assertAccessible(page);
    await page.getByLabel('Register devices without a key').check();
    await button(page, 'Doubtful 1').click();
    await page.getByRole('row', { name: /Line 4.*Without a key it can neither join/ }).waitFor();
    await button(page, 'Import 3 devices').waitFor();
    assert.equal(await countOf(world, site.applicationId), 1);
    await button(page, 'Import 3 devices').click();
    await page.getByText('3 devices imported').waitFor();
    await button(page, 'New 2').click();
    await page.getByRole('row', { name: /data-injected/ }).waitFor();

    await button(page, 'Import another file').click();
    await page.getByRole('link', { name: 'Export' }).click();
    await page.getByLabel('With root keys').check();
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      button(page, 'Download').click(),
    ]);
    const file = await readFile(await download.path(), 'utf8');
    assert.equal(file.trimEnd().split('\n').length, 4, 'only the devices of this tenant');
    assert.ok(file.includes(fresh.appKey) && file.includes(",'=1+1,"), file);
  },
);

test('an import whose answer is lost continues and doubles nothing', async (world) => {
  const site = await world.site();
  const rows = Array.from({ length: 300 }, () => newDevice()).map((d) => `${d.devEui},${d.appKey}`);
  const page = await world.open('/devices/import', { user: await site.user('deviceAdmin') });
  const chooser = page.waitForEvent('filechooser');
  await button(page, 'Choose a file').click();
  const buffer = Buffer.from(['dev_eui,app_key', ...rows].join('\n'));
  await (await chooser).setFiles({ name: 'fleet.csv', mimeType: 'text/csv', buffer });
  // The node gets the first 100 rows, and the browser no answer.
  const postData = ['dev_eui,app_key', ...rows.slice(0, 100)].join('\n');
  await page.route(
    /import-file/,
    async (route) => {
      await route.fetch({ postData });
      await page.getByRole('progressbar', { name: 'Sending the file…' }).waitFor();
      await route.abort('connectionreset');
    },
    { times: 1 },
  );
  await button(page, 'Import 300 devices').click();
  await page.getByRole('alert').getByText('The import has stopped').waitFor();
  await button(page, 'Continue').click();
  await page.getByText('200 new, 100 here already').waitFor();
  assert.equal(await countOf(world, site.applicationId), 300);
});

test('the preview of 100,000 rows shows progress, counts all and lists few', async (world) => {
  const site = await world.site();
  const good = Array.from({ length: 2_000 }, () => newDevice()).map(
    (d) => `${d.devEui},${d.appKey}`,
  );
  // A development build needs 20 s of CPU time to check as many good rows.
  const damaged = Array.from({ length: 98_000 }, () => '7.0B3D5E+15,');
  const page = await world.open('/devices/import', { user: await site.user('deviceAdmin') });
  const steps = await page.evaluateHandle(() => {
    const seen = new Set<string | undefined>();
    const note = () =>
      seen.add(document.querySelector('.import-verdict')?.textContent ?? undefined);
    new MutationObserver(note).observe(document, {
      childList: true,
      characterData: true,
      subtree: true,
    });
    return seen;
  });
  await drop(page, 'fleet.csv', ['dev_eui,app_key', ...damaged, ...good].join('\n'));
  // Reading them takes seconds of CPU time, and a busy machine stretches those.
  await page.getByText('2,000 new, 98,000 refused').waitFor({ timeout: 120_000 });
  assert.match(await steps.evaluate((seen) => [...seen].join()), /Checking: [\d,]+ of 2,000 rows/);
  await page.getByText('10 of 98,000').waitFor();
  await button(page, 'New 2,000').click();
  await page.getByRole('row', { name: /^Line 98002 / }).waitFor();
  assert.equal(await countOf(world, site.applicationId), 0);
});

test('a reader can export without keys, and neither add nor import', async (world) => {
  const site = await world.site();
  const page = await world.open('/devices/export', { user: await site.user('reader') });
  await button(page, 'Download').waitFor();
  assert.equal(await page.getByRole('checkbox').count(), 0);
  for (const [path, refusal] of [
    ['new', 'may add one'],
    ['import', 'may import devices'],
  ] as const) {
    await page.goto(`${world.node.url}#/devices/${path}`);
    await page.getByText(`Only a device administrator ${refusal}`).waitFor();
    assert.equal(await page.getByRole('main').getByRole('button').count(), 0);
  }
});
