// Outside join servers, and a device whose keys are at one.
import assert from 'node:assert/strict';
import type { Schema } from '../src/api/client.ts';
import { button, field, finish, openDialog } from './shown.ts';
import { assertAccessible, test } from './support/index.ts';

const PATH = '/api/v1/join-servers/maker';

test('a join server is added, keeps its secrets in an edit, and takes a device', async (world) => {
  const { applicationId } = await world.site();
  const page = await world.open('/join-servers');
  const dialog = await openDialog(page, 'Add join server');
  await field(dialog, 'Name').fill('maker');
  // The node itself answers, and is no join server.
  await field(dialog, 'URL').fill(`${new URL(page.url()).origin}/api/nothing`);
  await field(dialog, 'JoinEUIs').fill('F1-EE-00-00-00-00-00-01/16');
  await button(dialog, 'Add to Key encryption keys').click();
  await field(dialog, 'Key encryption keys: name').fill('ns');
  await field(dialog, 'Key encryption keys: value').fill('11'.repeat(16));
  await assertAccessible(page);
  await finish(dialog, 'Save');
  await page.getByRole('cell', { name: 'f1ee000000000000/16' }).waitFor();

  await openDialog(page, 'Edit');
  assert.equal(await field(dialog, 'Key encryption keys: value').inputValue(), '');
  await field(dialog, 'NSID').fill('ec656e0000000001');
  await finish(dialog, 'Save');
  const { joinServer } = await world.node.call<Schema<'JoinServerDetails'>>('GET', PATH);
  assert.deepEqual([joinServer.nsId, joinServer.keks], ['ec656e0000000001', { ns: '' }]);
  await button(page, 'Test').click();
  await page.getByText('The join server answers with HTTP status 40').waitFor();

  const devEui = 'f1ee700000020001';
  const adding = await world.open(`/devices/new?applicationId=${applicationId}`);
  await field(adding, 'Activation').selectOption('By a join server');
  await field(adding, 'DevEUI').fill(devEui);
  await field(adding, 'JoinEUI').fill('f1ee000000000007');
  await button(adding, 'Add device').click();
  await button(adding, 'Add device').waitFor({ state: 'detached' });
  const keys = await world.open(`/devices/${devEui}?tab=keys`);
  await keys.getByText('A join server has the root keys').waitFor();

  await openDialog(page, 'Delete');
  await finish(dialog, 'Delete join server');
  await page.getByText('No join servers').waitFor();
});
