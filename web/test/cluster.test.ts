// Running the cluster: its picture through a split, a member's page, drain, and the backup.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { hasCommand } from './shown.ts';
import { assertAccessible, test, testAlone, until } from './support/index.ts';

testAlone.firstTier('another member is drained, shows its log, and serves again', async (world) => {
  const [, second] = world.cluster.nodes;
  const page = await world.open('/cluster');
  await page.getByText('Survives one more failure').waitFor();
  await page.getByRole('img', { name: 'All nodes reach each other.' }).waitFor();
  await assertAccessible(page);

  const members = page.getByRole('table', { name: 'Nodes' });
  // Version, free memory and free disk, as in lorawan-server's list of servers.
  const figures = /Ready.*\d+\.\d+\.\d+.*B of .*B.*B of .*B/;
  await members.getByRole('row', { name: second.name }).filter({ hasText: figures }).waitFor();
  await members.getByRole('link', { name: second.name }).click();
  await page.getByRole('img', { name: 'Load and memory of the process' }).waitFor();
  await page.getByText(second.data).first().waitFor();
  await page.getByRole('button', { name: 'Ping' }).click();
  await page.getByText(`${second.name} answered in`).waitFor();

  await page.getByRole('button', { name: 'Drain', exact: true }).click();
  await page.getByRole('dialog').getByText('the drain can be undone').waitFor();
  await hasCommand(page.getByRole('dialog'), `tern cluster drain ${second.name}`);
  await page.getByRole('button', { name: 'Drain the node' }).click();
  await page.getByRole('log').getByText('this node drains').last().waitFor();
  await page.getByRole('button', { name: 'Serve again' }).waitFor();
  await assert.rejects(second.call('GET', '/health/ready'), /draining/);
  await assertAccessible(page);
  await page.getByRole('button', { name: 'Serve again' }).click();
  await until('the member is ready', () => second.call('GET', '/health/ready'));
});

testAlone('both sides show a split, and the smaller one what waits on it', async (world) => {
  const [n1, n2, n3] = world.cluster.nodes;
  const site = await world.site();
  const [gateway, device] = [await site.gateway(), await site.activeDevice()];
  const radio = world.radio([gateway], [device]);
  const [page, majority] = [
    await world.open('/cluster'),
    await world.open('/cluster', { node: n3 }),
  ];
  const shown = (name: string) =>
    Promise.all([page, majority].map((one) => one.getByRole('img', { name }).waitFor()));
  await shown('All nodes reach each other.');

  world.cluster.cut(n1, [n2]);
  await shown('No contact between n1 and n2.');
  await majority.getByText(`${n1.name} cannot reach ${n2.name}`).waitFor();

  world.cluster.isolate(n1);
  await shown('No contact between n1 and n2, n1 and n3.');
  await page.getByText('This node reaches 1 of 3 nodes. The cluster needs 2 of them').waitFor();
  const sent = radio.send(device, { hex: 'c0ffee' });
  await page.getByText(`1 frame waits on ${n1.name}`).waitFor();
  const works = page.getByRole('list', { name: 'Works on this node' });
  const waits = page.getByRole('list', { name: 'Waits for the majority' });
  await works.getByText('Joins (no join waits to be committed).').waitFor();
  await waits.getByText('Queued downlinks of applications').waitFor();
  assert.doesNotMatch(await works.innerText(), /MQTT|integrations/);
  assert.ok(await page.getByRole('button', { name: 'Add a node' }).isDisabled());
  await assertAccessible(page);
  await majority.getByText('Survives no further failure').waitFor();
  await majority.getByText(`What waits on ${n1.name}`).waitFor();
  const ownPage = majority.getByRole('link', { name: 'Open its own page' });
  assert.equal(await ownPage.getAttribute('href'), page.url());
  await sent;

  await world.cluster.heal();
  await page.getByText('Survives one more failure').waitFor();
  await works.waitFor({ state: 'detached' });
  await page.getByText('1 frame waits').waitFor({ state: 'detached' });
  await majority.goto(`${n3.url}#/devices/${device.devEui}`);
  await majority.getByRole('table', { name: 'Events' }).getByText('c0ffee').waitFor();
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
