// A profile with class B, packages and rejoins, and the keys of a LoRaWAN 1.1 device.
import assert from 'node:assert/strict';
import type { Schema } from '../src/api/client.ts';
import { button, commandIn, field, finish, heading, openDialog, paste } from './shown.ts';
import { test } from './support/index.ts';

const key = (byte: string) => byte.repeat(16);

test('form and command make the same profile with class B, packages and rejoins', async (world) => {
  const site = await world.site();
  const page = await world.open('/profiles', { user: await site.user('deviceAdmin') });
  const dialog = await openDialog(page, 'Add profile');
  await field(dialog, 'Name').fill('valve-by-form');
  await field(dialog, 'LoRaWAN version').selectOption('1.1.0');
  for (const fold of ['Classes B and C', 'Firmware updates', 'Periodic rejoins']) {
    await dialog.getByText(fold, { exact: true }).click();
  }
  await field(dialog, 'Class B').check();
  await field(dialog, 'Ping slots').selectOption('About every 8 s');
  await field(dialog, 'Clock sync (TS003)').selectOption('Version 2');
  await field(dialog, 'The devices send rejoin-requests').check();
  await paste(world.node, (await commandIn(dialog)).replace('by-form', 'by-command'));
  await finish(dialog, 'Add profile');
  await heading(page, 'valve-by-form');
  for (const text of ['About every 8 s, DR3', 'TS003 v2 on port 202', 'after 1,024 uplinks']) {
    await page.getByText(text).waitFor();
  }
  const read = async (name: string) => {
    const one = await world.node.call<Schema<'DeviceProfileDetails'>>(
      'GET',
      `/api/device-profiles/${name}`,
    );
    return { ...one.deviceProfile, id: '', name: '' };
  };
  assert.deepEqual(await read('valve-by-form'), await read('valve-by-command'));
});

test('a 1.1 device gets a second root key, three network keys and a rejoin', async (world) => {
  const site = await world.site();
  const deviceProfileId = await site.profile({ name: 'valve', macVersion: 'LORAWAN_1_1_0' });
  const { devEui, appKey: nwkKey } = await site.device({ deviceProfileId });
  const page = await world.open(`/devices/${devEui}?tab=keys`);
  const fact = (text: string) => page.locator('.facts > div', { hasText: text }).waitFor();
  const dialog = await openDialog(page, 'Replace keys');
  await field(dialog, 'AppKey').fill(key('aa'));
  await finish(dialog, 'Save keys');
  await button(page, 'Show root keys').click();
  await fact(`NwkKey${nwkKey}`);
  await fact(`AppKey${key('aa')}`);

  const keys = {
    FNwkSIntKey: key('11'),
    SNwkSIntKey: key('22'),
    NwkSEncKey: key('33'),
    AppSKey: key('44'),
  };
  const typed = { ...keys, DevAddr: '01020311', 'Next NFCntDown': '5', 'Next AFCntDown': '9' };
  await openDialog(page, 'Activate with session keys');
  for (const [label, text] of Object.entries(typed)) await field(dialog, label).fill(text);
  await finish(dialog, 'Activate');
  await button(page, 'Show session keys').click();
  for (const [label, text] of Object.entries(keys)) await fact(label + text);

  await finish(await openDialog(page, 'Force a rejoin'), 'Ask to rejoin');
  await page.getByRole('link', { name: 'MAC state' }).click();
  await fact('NFCntDown, sent up to4');
  await fact('AFCntDown, sent up to8');
  await fact('type 2');
});
