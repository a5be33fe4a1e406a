// Invitations, rights by application, password links and the audit log, by click.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import type { Schema } from '../src/api/client.ts';
import { button, field, figure, finish, follow, heading, openDialog } from './shown.ts';
import { assertAccessible, logInByClick, test } from './support/index.ts';

const PASSWORD = 'correct horse battery';

test.firstTier(
  'an invited user has one application, and the log tells what it did',
  async (world) => {
    const site = await world.site();
    const device = await site.device({ name: '=SUM(A1)' });
    const application = { name: 'hidden', tenantId: site.tenantId };
    await world.node.call<Schema<'Created'>>('POST', '/api/applications', { application });
    const email = `guest-${site.tenantId}`;
    const page = await world.open(`/tenants/${site.tenantId}`, { user: await site.user('admin') });
    const dialog = await openDialog(page, 'Invite');
    await field(dialog, 'Login name').fill(email);
    await field(dialog, 'Only some applications').check();
    await field(dialog, site.applicationName).selectOption('write');
    await assertAccessible(page);
    await button(dialog, 'Invite').click();
    const link = await figure(dialog, 'The link');
    await finish(dialog, 'Done');

    const guest = await world.open(new URL(link).hash.slice(1), { user: null });
    const choose = async (password: string) => {
      await field(guest, 'New password').fill(password);
      await field(guest, 'New password, again').fill(password);
      await button(guest, 'Accept').click();
    };
    await choose('password123');
    await guest
      .getByRole('alert')
      .getByText(/anybody tries/)
      .waitFor();
    await choose(PASSWORD);
    await follow(guest, 'Applications', 'banner');
    await guest.getByRole('link', { name: site.applicationName, exact: true }).waitFor();
    assert.equal(await guest.getByRole('link', { name: 'hidden' }).count(), 0);
    await guest.goto(`${world.node.url}#/devices/${device.devEui}`);
    await finish(await openDialog(guest, 'Delete'), 'Delete device');
    await guest.goto(link);
    await guest.getByText('This invitation is used up').waitFor();

    await follow(page, 'Audit log', 'banner');
    await page.getByLabel('Object: name or EUI').fill(device.devEui);
    await page.getByRole('row').filter({ hasText: 'Delete device' }).getByText(email).waitFor();
    await page.getByText('Accept invitation').waitFor({ state: 'detached' });
    await assertAccessible(page);
    const saved = page.waitForEvent('download');
    await button(page, 'Download as CSV').click();
    const csv = await readFile(await (await saved).path(), 'utf8');
    assert.match(csv, /delete_device.*'=SUM\(A1\)/);
    await world.node.call('DELETE', `/api/users/${email}`);
  },
);

test('a user chooses a password by a link, which works once', async (world) => {
  const { email } = await (await world.site()).user('reader');
  const page = await world.open(`/users/${email}`);
  const dialog = await openDialog(page, 'Password link');
  await button(dialog, 'Make link').click();
  const place = new URL(await figure(dialog, 'The link')).hash.slice(1);
  const choose = async () => {
    const own = await world.open(place, { user: null });
    await heading(own, 'Choose a password');
    await field(own, 'New password').fill(PASSWORD);
    await field(own, 'New password, again').fill(PASSWORD);
    await button(own, 'Set password').click();
    return own;
  };
  const first = await choose();
  await button(first, 'Log in').click();
  await logInByClick(first, { email, password: PASSWORD });
  await (await choose()).getByText('This link is used up').waitFor();
  await finish(dialog, 'Done');
  await page.reload();
  await page.getByRole('row').filter({ hasText: 'by a link' }).getByText('Set password').waitFor();
});
