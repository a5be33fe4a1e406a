// An integration by click: add it, see it fail, pause it and delete it.
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { button, field, finish, follow, openDialog } from './shown.ts';
import { assertAccessible, HOSTILE_NAME, test, until } from './support/index.ts';
import { settle } from './support/views.ts';

test.firstTier(
  'an integration is added, shows its error, and is paused and deleted',
  async (world) => {
    const hook = createServer((_, response) =>
      response.writeHead(503, { connection: 'close' }).end(),
    );
    await new Promise<void>((done) => hook.listen(0, '127.0.0.1', done));
    hook.unref();
    const site = await world.site();
    const [gateway, device] = [await site.gateway(), await site.activeDevice()];
    const page = await world.open('/');
    await follow(page, 'Integrations', 'banner');
    const dialog = await openDialog(page, 'Add integration');
    await field(dialog, 'Name').fill(HOSTILE_NAME);
    await field(dialog, 'Application').selectOption(site.applicationId);
    await field(dialog, 'URL').fill(`http://127.0.0.1:${(hook.address() as AddressInfo).port}`);
    await assertAccessible(page);
    await finish(dialog, 'Save');

    await field(page, 'Show tenant').selectOption(site.tenantId);
    const radio = world.radio([[gateway, world.node]], [device]);
    await until('the error is shown', async () => {
      await radio.send(device);
      return (await page.getByRole('cell', { name: 'status 503' }).count()) > 0;
    });
    await assertAccessible(page);
    await follow(page, HOSTILE_NAME);
    await button(page, 'Skip one event').waitFor();
    await page.locator('.stat', { hasText: /^Lag\d/ }).waitFor();
    const trial = await openDialog(page, 'Test');
    await button(trial, 'Test').click();
    await trial.getByText('status 503').waitFor();
    await button(trial, 'Cancel').click();
    await finish(await openDialog(page, 'Pause'), 'Pause');
    await button(page, 'Resume').waitFor();
    await finish(await openDialog(page, 'Delete'), 'Delete');
    await page.getByText('Deliver every event').waitFor();
    hook.close();
  },
);

test.firstTier('an event that is set aside is shown and sent again', async (world) => {
  let isMended = false;
  let bad: unknown;
  const taken = new Set<unknown>();
  const hook = createServer((request, response) => {
    const id = request.headers['webhook-id'];
    bad ??= id;
    const isTaken = isMended || id !== bad;
    if (isTaken) taken.add(id);
    response.writeHead(isTaken ? 200 : 400, { connection: 'close' }).end();
  });
  await new Promise<void>((done) => hook.listen(0, '127.0.0.1', done));
  hook.unref();
  const site = await world.site();
  const [gateway, device] = [await site.gateway(), await site.activeDevice()];
  const page = await world.open(`/applications/${site.applicationId}`);
  // The card above moves the button when it has loaded.
  await settle(page);
  const dialog = await openDialog(page, 'Add integration');
  await field(dialog, 'Name').fill('hook');
  await field(dialog, 'URL').fill(`http://127.0.0.1:${(hook.address() as AddressInfo).port}`);
  await finish(dialog, 'Save');
  await follow(page, 'hook');

  const radio = world.radio([[gateway, world.node]], [device]);
  await until('an event is set aside', async () => {
    await radio.send(device);
    return (await button(page, 'Resend all').count()) > 0;
  });
  const overview = await world.open('/', { user: await site.user('reader') });
  await overview
    .getByRole('heading', { name: /^1 integration of .* has set events aside$/ })
    .waitFor();
  await assertAccessible(overview);
  await overview.goto(page.url());
  await overview.getByRole('cell', { name: 'status 400' }).waitFor();
  await overview.getByRole('link', { name: site.applicationName }).waitFor();
  assert.equal(await overview.getByRole('main').getByRole('button').count(), 0);
  await assertAccessible(page);
  isMended = true;
  await page.getByRole('button', { name: /^Resend event/ }).click();
  await finish(page.getByRole('dialog'), 'Resend');
  await until('the event has arrived', async () => taken.has(bad));
  await page.getByText('No event is set aside').waitFor();
  hook.close();
});
