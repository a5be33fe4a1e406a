// The history: graphs and their keys, past frames, CSV, and notes on both sides of a split.
import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import { button, field, finish, follow, openDialog, runInstead } from './shown.ts';
import {
  assertAccessible,
  HOSTILE_NAME,
  pushFrame,
  test,
  testAlone,
  until,
} from './support/index.ts';
import { uplink } from './support/uplink.ts';

async function csvOf(page: Page): Promise<Record<string, string | undefined>[]> {
  const download = page.waitForEvent('download');
  await button(page, 'Download as CSV').click();
  const lines = (await text(await (await download).createReadStream())).trim().split(/\r?\n/);
  const [names = [], ...rows] = lines.map((line) => line.split(','));
  return rows.map((row) => Object.fromEntries(names.map((name, at) => [name, row[at]])));
}

test.firstTier(
  'a reader follows a device through its graphs, past frames and CSV files',
  async (world) => {
    const site = await world.site();
    const [gateway, { devEui, session }] = [await site.gateway(), await site.activeDevice()];
    assert.ok(session);
    // 52 uplinks, and 3 that are lost.
    for (let fCnt = 0; fCnt < 55; fCnt++) {
      if (fCnt >= 10 && fCnt < 13) continue;
      await pushFrame(world.node, gateway, uplink(session, fCnt, false).toString('hex'));
    }
    // On a busy machine an uplink may wait for its commit, and is then also listed as buffered.
    const accepted = `devEui=${devEui}&outcome=accepted`;
    await until('the history has the frames', async () => {
      const path = `/api/v1/history/frames?${accepted}`;
      const { frames } = await world.node.call<Schema<'PastFrames'>>('GET', path);
      assert.equal(frames.length, 52, frames.map((one) => `${one.fCnt} ${one.reason}`).join());
      return true;
    });
    const [node, user] = [world.cluster.nodes[2], await site.user('reader')];
    const page = await world.open(`/devices/${devEui}?tab=graphs`, { node, user });
    await page.getByRole('radio', { name: 'Week' }).check();
    await page.getByRole('radio', { name: 'Hour' }).check();
    await page.getByRole('img', { name: 'Uplinks by the minute' }).waitFor();
    await page.reload();
    for (const shown of ['Received 52', 'Lost 3', '5.5 % lost', 'RSSI −80 dBm', '868.1 MHz']) {
      await page.getByText(shown, { exact: true }).waitFor();
    }

    const keys = page.getByRole('slider', { name: 'Signal strength by the minute' });
    await keys.press('Home');
    await page.getByText('RSSI no data').waitFor();
    assert.match((await keys.getAttribute('aria-valuetext')) ?? '', /\d:\d\d: RSSI no data$/);
    await keys.blur();
    await page.getByRole('img', { name: 'Uplinks by the minute' }).hover();
    await page.getByText('Received 0', { exact: true }).waitFor();
    const minutes = await csvOf(page);
    assert.equal(minutes.length, 61);
    assert.equal(
      minutes.reduce((sum, one) => sum + Number(one.uplinks), 0),
      52,
    );
    await button(page, 'Earlier').click();
    await page.getByText('Nothing was recorded in this time').waitFor();

    await follow(page, 'Frames');
    await page.getByRole('radio', { name: 'Past' }).check();
    const lines = page.getByRole('list', { name: 'Frames of' }).getByRole('listitem');
    await lines.first().waitFor();
    await page.goto(`${node.url}#/frames?tab=past&${accepted}`);
    await page.getByRole('heading', { name: 'Past frames' }).waitFor();
    await lines.first().waitFor();
    assert.equal(await lines.count(), 50);
    assert.equal((await csvOf(page)).length, 52);
    await button(page, 'Older').click();
    await lines.nth(2).waitFor({ state: 'detached' });
    assert.equal(await lines.count(), 2);
    await field(page, 'Until').fill('2020-02-03T04:05');
    await button(page, 'Go').click();
    await page.getByText('The history has no such frame').waitFor();
    assert.match(page.url(), /until=2020-02-03T04%3A05%3A59Z/);
    await button(page, 'Newest').click();
    await lines.first().getByRole('button').click();
    await page.getByRole('link', { name: 'Open as a page' }).click();
    await page.getByRole('table', { name: 'Receptions' }).getByText(gateway.name).waitFor();

    await page.goto(`${node.url}#/?range=year`);
    await page.getByText('Uplinks 52', { exact: true }).waitFor();
  },
);

testAlone('in a split, notes are written, answers marked, alerts acknowledged', async (world) => {
  const [n1, , n3] = world.cluster.nodes;
  const site = await world.site();
  const [{ gatewayId }, { devEui }] = [await site.gateway(), await site.device()];
  const page = await world.open(`/devices/${devEui}`);
  const cutOff = await world.open(`/gateways/${gatewayId}`, { node: n3 });
  const note = page.getByRole('region', { name: 'Note' });
  const pasted = await openDialog(page, 'Write a note');
  await field(pasted, 'Note').fill(`${HOSTILE_NAME}\nsecond line`);
  world.cluster.isolate(n3);
  await runInstead(n1, pasted, 'tern device note');
  await page.reload();
  await note.getByText(`${HOSTILE_NAME} second line`).waitFor();
  const written = await openDialog(cutOff, 'Write a note');
  await field(written, 'Note').fill('The key is at the gate.');
  const path = `/api/v1/history/gateways/${gatewayId}/note`;
  await Promise.all([finish(written, 'Save the note'), n1.call('PUT', path, { text: 'No key.' })]);
  await follow(cutOff, 'Graphs');
  // The view can have more than one such warning.
  const warnings = cutOff.getByText(/^May be outdated: no answer from n1@.*, n2@/);
  await warnings.first().waitFor();
  await cutOff.close();

  await page.goto(`${n1.url}#/alerts`);
  const alert = page.getByRole('listitem').filter({ hasText: `${n3.name} is unreachable` });
  const count = page.getByRole('link', { name: /^Alerts \d+ not acknowledged/ });
  await alert.getByRole('button', { name: 'Acknowledge' }).click();
  await field(page, 'Comment').fill(HOSTILE_NAME);
  await finish(page.getByRole('dialog'), 'Acknowledge');
  await alert.getByText(HOSTILE_NAME).waitFor();
  await alert.getByText('Acknowledged by admin').waitFor();
  await assertAccessible(page);
  await alert.getByRole('button', { name: 'Take back' }).click();
  await alert.getByRole('button', { name: 'Acknowledge' }).waitFor();
  await count.waitFor();

  await world.cluster.heal();
  await until('the other side has both notes', async () => {
    const read = await n1.call<Schema<'NoteDetails'>>('GET', path);
    return read.conflicts.length === 1;
  });
  await page.goto(`${n1.url}#/gateways/${gatewayId}`);
  await note.getByText('The key is at the gate.').waitFor();
  await note.getByText('No key.').waitFor();
  await finish(await openDialog(page, 'Rewrite'), 'Save the note');
  await note.getByText('Also written while nodes were apart').waitFor({ state: 'detached' });
});
