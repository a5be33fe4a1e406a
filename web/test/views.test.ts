// What must hold on every view, also on one that no other test opens.
import assert from 'node:assert/strict';
import { violations } from './support/browser.ts';
import { HOSTILE_NAME, test } from './support/index.ts';
import { fillNetwork } from './support/network.ts';
import { scrollsSideways, visitViews } from './support/views.ts';

test('every view fits a phone, passes axe-core, and keeps names as text', async (world) => {
  const subjects = await fillNetwork(world, 1, (name) => `${name} ${HOSTILE_NAME}`);
  const page = await world.open('/', { isNarrow: true, isDark: true });
  const flaws: string[] = [];
  let views = 0;
  await visitViews(page, subjects, async (view) => {
    views += 1;
    if (await scrollsSideways(page)) flaws.push(`${view}: scrolls sideways`);
    flaws.push(...(await violations(page)).map((text) => `${view}: ${text}`));
  });
  assert.deepEqual(flaws, []);
  assert.ok(views > 25, `only ${views} views were found`);
});

test('the keyboard reaches the content, a dialog and the dark theme', async (world) => {
  const site = await world.site();
  const page = await world.open('/applications', { user: await site.user('admin') });
  const focused = (name: string) => page.getByRole('button', { name }).and(page.locator(':focus'));
  await page.getByRole('link', { name: site.applicationName, exact: true }).waitFor();
  await page.keyboard.press('Tab');
  await focused('Skip to the content').waitFor();
  await page.keyboard.press('Enter');
  await page.keyboard.press('Tab');
  await focused('Add application').waitFor();
  await page.keyboard.press('Enter');
  await page.getByRole('dialog').locator('input:focus').waitFor();
  await page.keyboard.press('Escape');
  await focused('Add application').waitFor();

  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const light = await background();
  await page.getByRole('button', { name: 'Dark theme' }).press('Enter');
  await page.reload();
  await page.getByRole('button', { name: 'Light theme' }).waitFor();
  assert.notEqual(await background(), light);
});
