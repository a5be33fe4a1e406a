// A server's own settings on its pages: copies of tables, the replication factor, alert channels.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Schema } from '../src/api/client.ts';
import { button, field, finish, follow, openDialog, runInstead } from './shown.ts';
import { test } from './support/index.ts';

test('copies and factor are changed or refused, and the web hook is tested', async (world) => {
  const statuses = [500, 200];
  const hook = createServer((_, response) => response.writeHead(statuses.shift() ?? 410).end());
  await once(hook.listen(0, '127.0.0.1').unref(), 'listening');
  const url = `http://127.0.0.1:${(hook.address() as AddressInfo).port}/alerts`;
  const node = await world.spare({ 'alerts.hook.url': url });
  const info = () => node.call<Schema<'DbInfo'>>('GET', '/api/v1/tables');

  const page = await world.open('admin/nodes/', { node });
  await follow(page, 'Database');
  const kind = (table: string) => field(page, `Storage type of ${table}`);
  await kind('frames').selectOption('Remote copy');
  const labels = ['RAM copy', 'RAM and disc copy', 'Disc only copy', 'Remote copy'];
  assert.deepEqual(await kind('frames').getByRole('option').allInnerTexts(), labels);
  await kind('notes').selectOption('RAM copy');
  const dialog = await openDialog(page, 'Submit');
  await button(dialog, 'Change the copies').click();
  await dialog.getByRole('alert').getByText('Table frames:').waitFor();
  await finish(dialog, 'Cancel');
  await page.getByText(/only in memory.* notes/).waitFor();
  const kindOf = async (name: string) =>
    (await info()).tables.find((one) => one.name === name)?.copies[0]?.kind;
  assert.deepEqual([await kindOf('notes'), await kindOf('frames')], ['ram', 'disc_only']);
  await kind('frames').selectOption('RAM and disc copy');
  await runInstead(node, await openDialog(page, 'Submit'), 'tern db set-copy frames');
  await button(page, 'Submit').waitFor({ state: 'detached' });

  await page.goto(`${node.url}#/db/cluster`);
  await page.getByRole('table', { name: 'History by member' }).getByText('In sync').waitFor();
  await openDialog(page, 'Change the replication factor');
  await field(dialog, 'Replication factor').fill('3');
  await button(dialog, 'Change the factor').click();
  await dialog.getByRole('alert').getByText('Not enough members (1)').waitFor();
  await field(dialog, 'Replication factor').fill('1');
  await finish(dialog, 'Change the factor');
  await page.getByText('Replication factor 1', { exact: true }).waitFor();

  await follow(page, 'Alerts', 'banner');
  await follow(page, 'Notifications');
  await page.getByRole('row', { name: 'E-mail' }).getByText('Not set up').waitFor();
  await button(page, 'Send a test').click();
  await page
    .getByRole('alert')
    .filter({ hasText: /Webhook: the test has failed.*500/ })
    .waitFor();
  await button(page, 'Send a test').click();
  await page.getByText('Webhook: the test was sent').waitFor();
  hook.close();
});
