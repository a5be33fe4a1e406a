// What an operator does without a terminal: backups, the doctor, a migration and recipients.
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Schema } from '../src/api/client.ts';
import { button, commandIn, field, finish, follow, openDialog, paste } from './shown.ts';
import { assertAccessible, HOSTILE_NAME, test } from './support/index.ts';

const PASSPHRASE = 'correct horse battery';

test('backups are scheduled, and the doctor examines the node', async (world) => {
  const node = await world.spare();
  const page = await world.open('/cluster', { node });
  await follow(page, 'Backups');
  await field(page, 'Passphrase').fill(PASSPHRASE);
  await field(page, 'Passphrase again').fill('another');
  await button(page, 'Save schedule').click();
  await page.getByText('The two passphrases differ').waitFor();
  await field(page, 'Passphrase again').fill(PASSPHRASE);
  await button(page, 'Save schedule').click();
  await page.getByRole('row', { name: /Verified .* 1 file/ }).waitFor();
  await assertAccessible(page);
  const { nodes } = await node.call<Schema<'Backups'>>('GET', '/api/v1/backup/schedule');
  const { folder = '', latestFile = '' } = nodes[0]?.status ?? {};
  const phrase = join(node.folder, 'passphrase');
  await writeFile(phrase, PASSPHRASE, { mode: 0o600 });
  await node.run('backup', 'verify', join(folder, latestFile), '--passphrase-file', phrase);
  await field(page, 'Files to keep').fill('3');
  assert.match(await paste(node, await commandIn(page.getByRole('main'))), /every 1d, and keeps 3/);
  await finish(await openDialog(page, 'End the schedule'), 'End them');
  await page.getByRole('heading', { name: 'No backups are scheduled' }).waitFor();

  await follow(page, 'Doctor');
  await button(page, 'Check this node').click();
  await page
    .getByRole('row', { name: /^Fine port/ })
    .first()
    .waitFor();
  assert.equal(await page.getByText('Failed', { exact: true }).count(), 0);
  await assertAccessible(page);
});

// Tern has ChirpStack's API, so another server stands in for it.
test('a migration is previewed, and then copies the devices', async (world) => {
  const [old, node] = [await world.spare(), await world.spare()];
  const { devEui } = await (await world.site(HOSTILE_NAME, old)).activeDevice();
  const page = await world.open('/cluster/migration', { node });
  await field(page, 'Address').fill(old.url);
  await field(page, 'User there').fill('admin');
  await field(page, 'Password or API key').fill('wrong');
  await button(page, 'Preview').click();
  await page.getByRole('heading', { name: 'The preview has failed' }).waitFor();
  assert.ok(await button(page, 'Migrate').isDisabled());
  await field(page, 'Password or API key').fill(old.firstPassword);
  await button(page, 'Preview').click();
  await page.getByRole('heading', { name: 'Preview: nothing was written' }).waitFor();
  await page.getByRole('row', { name: 'Devices 1 0 0 0 0' }).waitFor();
  await assertAccessible(page);
  await assert.rejects(node.call('GET', `/api/devices/${devEui}`));
  await button(page, 'Migrate').click();
  await finish(page.getByRole('dialog'), 'Migrate');
  await page.getByRole('heading', { name: 'The migration is done' }).waitFor();
  const path = `/api/devices/${devEui}/activation`;
  const addressOn = async (one: typeof node) =>
    (await one.call<{ deviceActivation: { devAddr: string } }>('GET', path)).deviceActivation
      .devAddr;
  assert.equal(await addressOn(node), await addressOn(old));
});

test('the administrator of a tenant sets its recipients, and a reader cannot', async (world) => {
  const site = await world.site();
  const page = await world.open('/alerts?tab=channels', { user: await site.user('admin') });
  await page.getByText('No mail is sent yet').waitFor();
  await field(page, 'E-mail addresses').fill('nobody');
  await button(page, 'Save recipients').click();
  await page
    .getByRole('alert')
    .filter({ hasText: /address/ })
    .waitFor();
  await field(page, 'E-mail addresses').fill('a@example.org; b@example.org');
  await button(page, 'Save recipients').click();
  await page.getByText('The recipients are saved.').waitFor();
  await assertAccessible(page);
  const path = `/api/v1/tenants/${site.tenantId}/alert-recipients`;
  const { addresses } = await world.node.call<Schema<'AlertRecipients'>>('GET', path);
  assert.deepEqual(addresses, ['a@example.org', 'b@example.org']);
  const reader = await world.open('/alerts?tab=channels', { user: await site.user('reader') });
  await reader.getByRole('heading', { name: 'Alerts', level: 1 }).waitFor();
  assert.equal(await field(reader, 'E-mail addresses').count(), 0);
});
