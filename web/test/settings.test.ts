// The cluster's settings, and the end of an upgrade.
import assert from 'node:assert/strict';
import type { Schema } from '../src/api/client.ts';
import { button, commandIn, field, finish, follow, openDialog, paste } from './shown.ts';
import { assertAccessible, test } from './support/index.ts';

test('cluster settings are refused, saved, and leave other changes alone', async (world) => {
  const node = await world.spare();
  const page = await world.open('/cluster', { node });
  await follow(page, 'Settings');
  const wait = field(page, 'Wait for an unreachable node');
  await wait.fill('soon');
  await button(page, 'Save settings').click();
  await wait.and(page.locator('[aria-invalid]')).waitFor();
  await assertAccessible(page);
  await wait.fill('10m');
  await field(page, 'Retained bytes').fill('50000000');
  await field(page, 'Keep at most, in MiB').fill('2048');
  await field(page, 'DevAddr prefixes').fill('48000800-48000807, 78000008/29');
  await field(page, 'Hear unregistered gateways from').fill('192.0.2.0/24');
  const line = await commandIn(page.getByRole('main'));
  assert.ok(await page.getByText(line).isHidden());
  await page.getByText('On the command line').click();
  await page.getByText(line).waitFor();
  await node.run('cluster', 'set', '--max-wills', '5000');
  await button(page, 'Save settings').click();
  await page.getByText('The settings are saved').waitFor();
  const read = () => node.call<Schema<'ClusterSettings'>>('GET', '/api/v1/cluster/settings');
  const saved = await read();
  assert.deepEqual([saved.autoclean, saved.maxRetainedBytes, saved.maxWills], ['10m', 5e7, 5_000]);
  assert.equal(saved.maxEventBytes, 2 ** 31);
  assert.deepEqual(saved.devAddrPrefixes, ['48000800/29', '78000008/29']);
  assert.deepEqual(saved.foreignGateways, ['192.0.2.0/24']);
  await paste(node, line);
  assert.deepEqual(await read(), saved);
});

test('an upgrade can be finished once every node runs the new version', async (world) => {
  // The harness has only one version, so the state before the finish is made up.
  const json = await world.node.call<Schema<'UpgradeInfo'>>('GET', '/api/v1/cluster/upgrade');
  const [late] = json.members;
  assert.ok(late);
  json.finished = false;
  late.featureLevel -= 1;
  const page = await world.open('/account');
  await page.route('**/cluster/upgrade', (route) => route.fulfill({ json }));
  await follow(page, 'Cluster', 'banner');
  await page.getByText(`First install the new version on ${late.name}.`).waitFor();
  assert.ok(await button(page, 'Finish the upgrade').isDisabled());
  late.featureLevel += 1;
  const dialog = await openDialog(page, 'Finish the upgrade');
  await dialog.getByText('You cannot roll back afterwards').waitFor();
  await finish(dialog, 'Finish the upgrade');
  await page.getByText('The upgrade is finished.').waitFor();
});
