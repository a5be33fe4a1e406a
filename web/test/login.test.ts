// Logging in and out, and what the page does when its login or its node goes away.
import assert from 'node:assert/strict';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import { assertAccessible, HOSTILE_NAME, logInByClick, test, testAlone } from './support/index.ts';

const navigation = (page: Page) => page.getByRole('navigation', { name: 'Main' });

test.firstTier('one login holds on every node, and so does its logout', async (world) => {
  const { nodes, admin } = world.cluster;
  const page = await world.open('/', { user: null });
  await page.getByLabel('User').fill('admin');
  await page.getByLabel('Password').fill('not this one');
  await page.keyboard.press('Enter');
  await page.getByRole('alert').getByText('Wrong name or password').waitFor();
  await assertAccessible(page);
  await logInByClick(page, admin);
  assert.equal(await page.evaluate(() => document.cookie), '');
  const cookies = await page.context().cookies();

  await page.goto(nodes[1].url);
  await navigation(page).getByRole('button', { name: 'Log out' }).click();
  await page.getByRole('heading', { name: 'Log in' }).waitFor();
  assert.deepEqual(await page.context().cookies(), []);

  // A copy of the cookie is worth nothing either.
  await page.context().addCookies(cookies);
  for (const node of nodes) {
    await page.goto(node.url);
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
  }
});

test('a login that ends while a form is open loses no typing', async (world) => {
  const site = await world.site();
  const user = await site.user('admin');
  const page = await world.open('/applications', { user });
  await page.getByRole('button', { name: 'Add application' }).first().click();
  const form = page.getByRole('dialog', { name: /application/i });
  await form.getByLabel('Name').first().fill(HOSTILE_NAME);

  // As a logout in another tab does. The page's own polling must not get there first.
  const headers = { 'X-Requested-With': 'tern' };
  await page.route(
    '**/api/applications',
    async (route) => {
      await page.request.delete(`${world.node.url}api/v1/session`, { headers });
      await route.fallback();
    },
    { times: 1 },
  );
  await form.getByRole('button', { name: 'Add application' }).click();
  const again = page.getByRole('dialog', { name: 'Your login has ended' });
  await again.getByLabel('Password').fill(user.password);
  await assertAccessible(page);
  await again.getByRole('button', { name: 'Log in', exact: true }).click();

  await form.waitFor({ state: 'detached' });
  await page.getByText(HOSTILE_NAME).first().waitFor();
  const path = `/api/applications?limit=9&tenantId=${site.tenantId}`;
  const { result } = await world.node.call<{ result: Schema<'Application'>[] }>('GET', path);
  assert.equal(result.filter(({ name }) => name === HOSTILE_NAME).length, 1);
});

testAlone('the page says when its node dies, and goes on when it is back', async (world) => {
  const [first, , node] = world.cluster.nodes;
  const site = await world.site();
  const before = await site.gateway();
  const page = await world.open('/gateways', { node, user: await site.user('reader') });
  await page.getByRole('link', { name: before.name }).first().waitFor();

  await node.kill();
  const banner = page.getByText('The node that serves this page does not answer');
  await banner.waitFor();
  await page.getByText('May be out of date').first().waitFor();
  assert.ok(await page.getByRole('link', { name: before.name }).first().isVisible());
  await assertAccessible(page);

  await first.start();
  const meanwhile = await site.gateway();
  await node.start();
  await page.getByRole('link', { name: meanwhile.name }).first().waitFor();
  await banner.waitFor({ state: 'hidden' });
});

testAlone('the page says when its node has lost its majority, and goes on', async (world) => {
  const site = await world.site();
  const gateway = await site.gateway();
  const page = await world.open('/');
  await navigation(page).waitFor();

  world.cluster.isolate(world.node);
  const banner = page.getByText('This node has lost its majority');
  await banner.first().waitFor();
  await navigation(page).getByRole('link', { name: 'Gateways' }).click();
  await page.getByRole('link', { name: gateway.name }).first().waitFor();
  await page.getByText('May be out of date').first().waitFor();

  await world.cluster.heal();
  await banner.first().waitFor({ state: 'hidden' });
  await page.getByText('May be out of date').first().waitFor({ state: 'hidden' });
});
