// Multicast groups and firmware updates, from their forms to the gateway.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import { button, field, finish, follow, heading, openDialog, runInstead } from './shown.ts';
import { assertAccessible, test } from './support/index.ts';
import { UPDATABLE } from './support/site.ts';

const idOf = (page: Page) => /[0-9a-f-]{36}/.exec(page.url())?.[0];
const row = (page: Page, text: string) => page.getByRole('row').filter({ hasText: text });

async function addAll(page: Page, opener: string, confirm: string): Promise<void> {
  const dialog = await openDialog(page, opener);
  await field(dialog, 'Select all on this page').check();
  await finish(dialog, confirm);
}

test.firstTier(
  'a multicast group gets members, names those out of reach, and sends once',
  async (world) => {
    const site = await world.site();
    const [gateway, heard, unheard] = [
      await site.gateway(),
      await site.activeDevice(),
      await site.device(),
    ];
    const uplink = world.radio([gateway], [heard]).send(heard);
    const page = await world.open('/multicast', { user: await site.user('deviceAdmin') });
    const dialog = await openDialog(page, 'Add group');
    await field(dialog, 'Name').fill('lamps');
    await field(dialog, 'Data rate').fill('5');
    await assertAccessible(page);
    await finish(dialog, 'Add group');
    await heading(page, 'lamps');
    const path = `/api/multicast-groups/${idOf(page)}`;
    const read = async () =>
      (await world.node.call<Schema<'MulticastGroupDetails'>>('GET', path)).multicastGroup;
    const made = await read();
    await follow(page, 'Members');
    await uplink;
    await addAll(page, 'Add devices', 'Add 2 devices');
    await follow(page, 'Overview');
    await row(page, gateway.name).waitFor();
    await row(page, unheard.devEui).waitFor();
    assert.ok(!(await page.content()).includes(made.mcAppSKey));
    await button(page, 'Show keys').click();
    await page.getByText(made.mcAppSKey).waitFor();

    await follow(page, 'Downlinks');
    await field(page, 'Payload').fill('01 ff');
    await button(page, 'Queue downlink').click();
    await page.getByText('The downlink is queued').waitFor();
    await openDialog(page, 'Queue downlink');
    await dialog.getByText('queued already, with FCnt 0').waitFor();
    await finish(dialog, 'Cancel');

    await follow(page, 'Gateways');
    await addAll(page, 'Add gateways', 'Add 1 gateway');
    await field(page, `Select ${gateway.gatewayId}`).check();
    await finish(await openDialog(page, 'Remove 1 gateway'), 'Remove');
    await page.getByText('The server chooses the gateways', { exact: true }).waitFor();
    await follow(page, 'Overview');
    await page.locator('.stat', { hasText: /^Sent1/ }).waitFor();
    await field(await openDialog(page, 'Edit'), 'Name').fill('street');
    await finish(dialog, 'Save');
    assert.deepEqual(await read(), { ...made, name: 'street', fCnt: 1 });
    await finish(await openDialog(page, 'Delete'), 'Delete group');
    await page.getByText('No multicast groups yet').waitFor();
  },
);

test.firstTier(
  'a firmware update keeps its file, is estimated, and shows each device',
  async (world) => {
    const site = await world.site();
    const deviceProfileId = await site.profile(UPDATABLE);
    const device = await site.activeDevice({ deviceProfileId });
    const buffer = randomBytes(2_000);
    const page = await world.open('/fuota', { user: await site.user('deviceAdmin') });
    const dialog = await openDialog(page, 'Add update');
    await field(dialog, 'Name').fill('v2');
    await field(dialog, 'Firmware file').setInputFiles({ name: 'v2.bin', mimeType: '', buffer });
    await field(dialog, 'Device profile').selectOption(site.deviceProfileId);
    await dialog.getByText('needs TS004, TS005, and an uplink interval').waitFor();
    await assertAccessible(page);
    await field(dialog, 'Device profile').selectOption(deviceProfileId);
    await finish(dialog, 'Add update');
    await addAll(page, 'Add devices', 'Add 1 device');
    await field(await openDialog(page, 'Edit'), 'Data rate').fill('3');
    await finish(dialog, 'Save');
    await page.getByText('18 of 112 bytes, and 5 for parity').waitFor();
    await field(await openDialog(page, 'Edit'), 'Redundancy (%)').fill('50');
    await runInstead(world.node, dialog, 'tern fuota update');
    const stored = await world.node.call<Schema<'FuotaDeploymentDetails'>>(
      'GET',
      `/api/fuota-deployments/${idOf(page)}`,
    );
    assert.equal(stored.deployment.payload, buffer.toString('base64'));

    await openDialog(page, 'Start');
    await dialog.getByText('and 9 for parity').waitFor();
    await button(dialog, 'Start update').click();
    await dialog.getByRole('alert').getByText('has no GenAppKey').waitFor();
    await finish(dialog, 'Cancel');
    const address = page.url();
    await page.goto(new URL(`#/devices/${device.devEui}?tab=keys`, address).href);
    await field(await openDialog(page, 'Replace keys'), 'GenAppKey').fill('33'.repeat(16));
    await finish(dialog, 'Save keys');
    await page.goto(address);
    await finish(await openDialog(page, 'Start'), 'Start update');
    await row(page, device.name).getByText('Setup 1 of 3').waitFor();
    await page.getByText('0 of 27').waitFor();
    await assertAccessible(page);
    await (await openDialog(page, 'Delete')).getByRole('textbox').fill('v2');
    await finish(dialog, 'Stop and delete');
    await page.getByText('No firmware updates yet').waitFor();
  },
);
