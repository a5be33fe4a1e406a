// The search box: what it finds, for whom, and by keyboard alone.
import assert from 'node:assert/strict';
import { button, field, heading } from './shown.ts';
import { assertAccessible, HOSTILE_NAME, test } from './support/index.ts';

test.firstTier('the search finds by name, EUI, DevAddr, tag and page', async (world) => {
  const site = await world.site();
  const { devEui, session } = await site.activeDevice({ name: 'Freezer', tags: { floor: '2' } });
  const page = await world.open('/account', { user: await site.user('reader') });
  await button(page, 'Search').waitFor();
  await page.keyboard.press('/');
  const bytes = devEui.toUpperCase().match(/../g) ?? [];
  const backwards = `{ 0x${[...bytes].reverse().join(', 0x')} }`;
  for (const text of ['fREEZ', bytes.join(':'), backwards, session?.devAddr ?? '', 'floor = 2']) {
    await field(page, 'Search for').fill(text);
    await page.getByRole('option', { name: `Freezer ${devEui}` }).waitFor();
  }
  await page.keyboard.press('Enter');
  await heading(page, 'Freezer');
  await page.keyboard.press('Control+k');
  await field(page, 'Search for').fill('dev');
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await heading(page, 'Device profiles');
});

test('the search sorts naturally, keeps to rights, and tells of a failure', async (world) => {
  const [site, other] = [await world.site(), await world.site()];
  for (const name of ['Barn 10', 'barn 2']) await site.device({ name });
  for (let at = 0; at < 6; at++) await site.device({ name: `silo ${at}` });
  await site.gateway({ name: `barn ${HOSTILE_NAME}` });
  const foreign = await other.device({ name: 'barn 3' });
  const page = await world.open('/account', { user: await site.user('reader') });
  const box = field(page, 'Search for');
  await button(page, 'Search').click();
  await assertAccessible(page);
  await box.fill('barn');
  await page.getByText('3 results').waitFor();
  const names = await page.getByRole('option').locator('bdi').allInnerTexts();
  assert.deepEqual(names, ['barn 2', 'Barn 10', `barn ${HOSTILE_NAME}`]);
  for (const text of [foreign.devEui, 'cluster', 'a]&[b#=%', '=']) {
    await box.fill(text);
    await page.getByText('Nothing was found').waitFor();
  }
  await assertAccessible(page);
  await box.fill('silo');
  await page.getByRole('option', { name: 'Show all 6 devices' }).click();
  await page.getByRole('link', { name: 'silo 5' }).waitFor();

  await page.route('**/api/gateways?*', (route) => route.fulfill({ status: 429, json: {} }));
  await button(page, 'Search').click();
  await box.fill('barn');
  await page.getByText('Results may be missing').waitFor();
  await box.fill('silo 4');
  await page.keyboard.press('Enter');
  await heading(page, 'silo 4');
});
