// The steps that the cluster guides of three other servers take in a browser. Nodes that join or
// leave are spare ones, so the shared cluster keeps its members.
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { assertAccessible, type TernNode, test, testAlone, until } from './support/index.ts';

function hasSetAside(node: TernNode, why: string): boolean {
  return readdirSync(node.data).some((name) => name.startsWith(`data.${why}-`));
}

// doc/Cluster.md in gotthardp/lorawan-server.
test('lorawan-server: the web admin adds a node, and removes it', async (world) => {
  const [master, other] = [await world.spare(), await world.spare()];
  await (await world.site('old', other)).device();
  const page = await world.open('/cluster', { node: master });
  await page.getByText('This node runs alone, so nothing takes over if it fails').waitFor();

  await page.getByRole('button', { name: 'Add a node' }).click();
  await page.getByText('The data on that node is set aside').waitFor();
  await page.getByText('Two nodes need each other').waitFor();
  await page.getByLabel('Name of the node').fill(`${other.name}:${other.ports.peers}`);
  await page.getByRole('button', { name: 'Add the node' }).click();
  await page.getByText(/holds .*1 device/).waitFor();
  assert.ok(!hasSetAside(other, 'pre-join'));
  await assertAccessible(page);
  await page.getByLabel('Set this data aside').check();
  await page.getByRole('button', { name: 'Add the node' }).click();
  const row = page.getByRole('row').filter({ hasText: other.name });
  await row.filter({ hasText: 'Ready' }).filter({ hasText: 'Voter' }).waitFor();
  assert.ok(hasSetAside(other, 'pre-join'));

  await row.getByRole('link', { name: other.name }).click();
  await page.getByRole('button', { name: 'Remove', exact: true }).click();
  await page.getByText(`The process of ${other.name} ends.`).waitFor();
  await page.getByRole('button', { name: 'Remove the node' }).click();
  await page.getByText('This node runs alone, so nothing takes over if it fails').waitFor();
  await until('the removed node has ended', async () => !other.isRunning);
  assert.ok(hasSetAside(other, 'removed'));
});

testAlone('ejabberd: /admin/nodes/ lists the running and the stopped nodes', async (world) => {
  const [, second, third] = world.cluster.nodes;
  const page = await world.open('admin/nodes/');
  const node = (list: string, { name }: TernNode) =>
    page.getByRole('list', { name: list }).getByRole('link', { name });
  await node('Running Nodes', third).waitFor();
  await third.kill();
  await node('Stopped Nodes', third).waitFor();
  await assertAccessible(page);
  await node('Running Nodes', second).click();
  await page.getByRole('heading', { name: second.name }).waitFor();
  await page.getByRole('link', { name: 'Database' }).click();
  const schema = page.getByLabel('Storage type of schema');
  assert.equal(await schema.locator(':checked').innerText(), 'RAM and disc copy');
});

async function submit(page: Page, form: string, button: string, name: string, address?: string) {
  const group = page.getByRole('group', { name: form });
  await group.getByLabel('Name', { exact: true }).fill(name);
  if (address) await group.getByLabel('Network Interface').fill(address);
  await group.getByRole('button', { name: button, exact: true }).click();
}

/** Waits for a whole round of the terminal's reads. */
async function twoPolls(page: Page): Promise<void> {
  await page.waitForResponse('**/db/v1/cluster/');
  await page.waitForResponse('**/db/v1/cluster/');
}

// cluster.md in krotik/eliasdb.
test('EliasDB: two instances join the first in the terminal, and one is ejected', async (world) => {
  const [first, second, third] = [await world.spare(), await world.spare(), await world.spare()];
  await world.site('kept', first);
  for (const node of [second, third]) {
    const page = await world.open('db/cluster.html', { node });
    await page.getByRole('button', { name: 'Show Config Panel' }).click();
    await submit(page, 'Ping other instance', 'Ping', 'n4', first.peerAddress);
    await page.getByText('Pong', { exact: true }).waitFor();
    await submit(page, 'Join a cluster', 'Join', 'n4', first.peerAddress);
    // The accounts are now those of the first instance.
    const login = page.getByRole('dialog');
    await login.getByLabel('Password').fill(first.firstPassword);
    await login.getByRole('button', { name: 'Log in', exact: true }).click();
    await page.getByText('This instance joined the cluster of n4').waitFor();
    await page.close();
  }

  const page = await world.open('db/cluster.html', { node: first });
  const tile = page.getByRole('listitem').filter({ hasText: third.name });
  await tile.getByRole('link', { name: `${third.url}db/cluster.html` }).waitFor();
  await tile.getByText('Voter').waitFor();
  await page.getByRole('heading', { name: 'Tern Cluster Terminal' }).waitFor();
  await page.getByText(`Member ${first.name} · Network Interface ${first.peerAddress}`).waitFor();

  const log = page.getByRole('log');
  const oldest = () => log.getByRole('paragraph').first().textContent();
  const uncleared = await oldest();
  await page.getByRole('button', { name: 'Clear' }).click();
  await until('the log is cleared', async () => (await oldest()) !== uncleared);

  await page.getByRole('button', { name: 'Live Log: On' }).click();
  await twoPolls(page);
  const frozen = await log.textContent();
  await third.kill();
  await tile.getByText('Failed', { exact: true }).waitFor();
  await twoPolls(page);
  assert.equal(await log.textContent(), frozen);
  await page.getByRole('button', { name: 'Live Log: Off' }).click();
  await until('the log goes on', async () => (await log.textContent()) !== frozen);
  await log.getByText(third.name).first().waitFor();

  await page.getByRole('button', { name: 'Show Config Panel' }).click();
  await assertAccessible(page);
  await submit(page, 'Eject a member', 'Eject', 'n6');
  await page.getByText('It may have acknowledged readings').waitFor();
  await page.getByRole('button', { name: 'Remove the node' }).click();
  await page.getByText(`Member ${third.name} was ejected from the cluster`).waitFor();
  await tile.waitFor({ state: 'detached' });
});

test('EliasDB: the terminal refuses a second member of one name', async (world) => {
  const twin = await world.spare({ 'node.name': world.cluster.nodes[1].name });
  const page = await world.open('db/cluster.html', { node: twin });
  await page.getByRole('button', { name: 'Show Config Panel' }).click();
  await submit(page, 'Join a cluster', 'Join', 'n1', world.node.peerAddress);
  await page.getByRole('alert').getByText('a member with the same name exists already').waitFor();
  await page.getByRole('button', { name: 'Hide Config Panel' }).click();
  await page.getByRole('group', { name: 'Join a cluster' }).waitFor({ state: 'detached' });
});
