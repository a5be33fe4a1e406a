// Running the cluster: its picture through a split, a member's page, drain, and the backup.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { assertAccessible, test, until } from './support/index.ts';

test('an operator drains another member, reads its log, and lets it serve again', async (world) => {
  const [, second] = world.cluster.nodes;
  const page = await world.open('/cluster');
  await page.getByText('Survives one more failure').waitFor();
  await page.getByRole('img', { name: 'All members hear each other.' }).waitFor();
  await assertAccessible(page);

  const members = page.getByRole('table', { name: 'Members' });
  await members.getByRole('link', { name: second.name }).click();
  await page.getByText(second.data).first().waitFor();
  await page.getByRole('button', { name: 'Ping' }).click();
  await page.getByText(`Pong from ${second.name}`).waitFor();

  await page.getByRole('button', { name: 'Drain', exact: true }).click();
  await page.getByRole('dialog').getByText('the drain can be undone').waitFor();
  await page.getByRole('button', { name: 'Drain the node' }).click();
  await page.getByRole('log').getByText('this node drains').last().waitFor();
  await page.getByRole('button', { name: 'Serve again' }).waitFor();
  await assert.rejects(second.call('GET', '/health/ready'), /draining/);
  await assertAccessible(page);
  await page.getByRole('button', { name: 'Serve again' }).click();
  await until('the member is ready', () => second.call('GET', '/health/ready'));
});

test('a node that is cut off shows the split and the frames that wait on it', async (world) => {
  const site = await world.site();
  const [gateway, device] = [await site.gateway(), await site.activeDevice()];
  const radio = world.radio([gateway], [device]);
  const page = await world.open('/cluster');
  await page.getByRole('img', { name: 'All members hear each other.' }).waitFor();

  world.cluster.isolate(world.node);
  await page.getByRole('img', { name: 'No contact between n1 and n2, n1 and n3.' }).waitFor();
  await page.getByText('This node reaches 1 of 3 voters, and a change needs 2.').waitFor();
  await radio.send(device);
  await page.getByText(`1 frame waits on ${world.node.name}`).waitFor();
  assert.ok(await page.getByRole('button', { name: 'Add a node' }).isDisabled());
  await assertAccessible(page);

  await world.cluster.heal();
  await page.getByText('Survives one more failure').waitFor();
  await page.getByText('1 frame waits').waitFor({ state: 'detached' });
});

test('the page downloads a backup that the command line verifies', async (world) => {
  const page = await world.open('/cluster');
  await page.getByRole('button', { name: 'Backup' }).click();
  await page.getByLabel('Passphrase', { exact: true }).fill('correct horse');
  await page.getByLabel('Passphrase again').fill('correct house');
  await page.getByRole('button', { name: 'Download' }).click();
  await page.getByText('The two passphrases differ.').waitFor();
  await page.getByLabel('Passphrase again').fill('correct horse');
  const download = page.waitForEvent('download');
  await page.getByRole('button', { name: 'Download' }).click();
  const file = join(world.node.folder, 'downloaded.bak');
  await (await download).saveAs(file);
  assert.match(await world.node.run('backup', 'verify', file), /n1@127\.0\.0\.1/);
});
