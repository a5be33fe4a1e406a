// Tenants, users, applications, device profiles and API keys, by click and by the shown commands.
import assert from 'node:assert/strict';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import {
  button,
  commandIn,
  field,
  figure,
  finish,
  follow,
  heading,
  openDialog,
  paste,
  runInstead,
} from './shown.ts';
import {
  assertAccessible,
  HOSTILE_NAME,
  type Login,
  test,
  until,
  type World,
} from './support/index.ts';

const idIn = (page: Page) => page.url().split('/').at(-1) ?? '';

async function canLogIn(world: World, login: Login): Promise<boolean> {
  const request = { method: 'POST', body: JSON.stringify(login) };
  return (await fetch(`${world.node.url}api/internal/login`, request)).ok;
}

async function readProfile(world: World, id: string) {
  const path = `/api/device-profiles/${id}`;
  return (await world.node.call<Schema<'DeviceProfileDetails'>>('GET', path)).deviceProfile;
}

test.firstTier(
  'a tenant gets a user and an application, and its deletion counts them',
  async (world) => {
    const name = `-${HOSTILE_NAME} $(false)`;
    const { email } = await (await world.site()).user('reader');
    const page = await world.open('/tenants');
    const dialog = await openDialog(page, 'Add tenant');
    await field(dialog, 'Name').fill(name);
    await assertAccessible(page);
    await finish(dialog, 'Add tenant');
    await heading(page, name);
    const tenantId = idIn(page);

    await openDialog(page, 'Give access');
    await field(dialog, 'Login name').fill(email);
    await field(dialog, 'Role').selectOption('Gateway administrator');
    await runInstead(world.node, dialog, 'tern tenant add-user');
    await page.reload();
    await page.getByRole('cell', { name: 'Gateway administrator' }).waitFor();
    await openDialog(page, `Change role: ${email}`);
    await field(dialog, 'Role').selectOption('Tenant administrator');
    await finish(dialog, 'Save');
    await page.getByRole('cell', { name: 'Tenant administrator' }).waitFor();

    await follow(page, 'Applications', 'banner');
    await openDialog(page, 'Add application');
    await field(dialog, 'Tenant').selectOption(tenantId);
    await field(dialog, 'Name').fill(HOSTILE_NAME);
    await finish(dialog, 'Add application');
    await heading(page, HOSTILE_NAME);
    const applicationId = idIn(page);
    assert.ok((await figure(page, 'Subscribe')).includes(`application/${applicationId}/device/+/`));
    const devices = page.getByRole('link', { name: '0 devices' });
    assert.equal(await devices.getAttribute('href'), `#/devices?applicationId=${applicationId}`);

    await follow(page, name);
    await heading(page, name);
    await openDialog(page, 'Delete');
    await dialog.getByRole('list').waitFor();
    const losses = await dialog.locator('li strong').allTextContents();
    assert.deepEqual(losses, ['1 application', '1 role']);
    assert.ok(await button(dialog, 'Delete tenant').isDisabled());
    await dialog.getByLabel('to confirm').fill(name);
    await finish(dialog, 'Delete tenant');
    await heading(page, 'Tenants');
    await assert.rejects(
      world.node.call('GET', `/api/applications/${applicationId}`),
      /there is no/,
    );
  },
);

test('a user is added, given a new password, deactivated and deleted', async (world) => {
  const site = await world.site();
  const email = `${HOSTILE_NAME} ${site.name}`;
  const page = await world.open('/users');
  const dialog = await openDialog(page, 'Add user');
  await field(dialog, 'Login name').fill(email);
  await field(dialog, 'Tenant').selectOption(site.tenantId);
  await field(dialog, 'Role').selectOption('Device administrator');
  await button(dialog, 'Add user').click();
  const first = await figure(dialog, 'The password');
  await finish(dialog, 'Done');
  assert.ok(await canLogIn(world, { email, password: first }));

  await follow(page, email);
  await page.getByRole('cell', { name: 'Device administrator' }).waitFor();
  await openDialog(page, 'Reset password');
  await button(dialog, 'Reset password').click();
  const password = await figure(dialog, 'The password');
  await finish(dialog, 'Done');
  assert.ok(!(await canLogIn(world, { email, password: first })));
  assert.ok(await canLogIn(world, { email, password }));

  await finish(await openDialog(page, 'Deactivate'), 'Deactivate user');
  assert.ok(!(await canLogIn(world, { email, password })));
  await runInstead(world.node, await openDialog(page, 'Activate'), 'tern user update');
  assert.ok(await canLogIn(world, { email, password }));

  await openDialog(page, 'Delete');
  await dialog.getByText('their access to 1 tenant').waitFor();
  await finish(dialog, 'Delete user');
  assert.ok(!(await canLogIn(world, { email, password })));
});

test('an edit of a profile keeps the fields that the form does not show', async (world) => {
  const site = await world.site();
  const deviceProfile = {
    name: 'meter',
    tenantId: site.tenantId,
    payloadCodecScript: "function decode() { return 'x'; }",
    measurements: { t: { name: 'Temperature', kind: 'GAUGE' } },
    allowRoaming: true,
    regionConfigId: 'eu868',
    extraChannels: [867_100_000, 867_300_000],
    abpRx2Freq: 869_525_000,
    abpRx2Dr: 3,
    tags: { maker: 'acme' },
  };
  const path = '/api/device-profiles';
  const { id } = await world.node.call<Schema<'Created'>>('POST', path, { deviceProfile });
  const before = await readProfile(world, id);
  const page = await world.open(`/profiles/${id}`, { user: await site.user('deviceAdmin') });
  const dialog = await openDialog(page, 'Edit');
  assert.ok(await field(dialog, 'RX1 delay (s)').isHidden());
  await field(dialog, 'Uplink interval (s)').fill('600');
  await finish(dialog, 'Save');
  assert.deepEqual(await readProfile(world, id), { ...before, uplinkInterval: 600 });

  await page.getByText('600', { exact: true }).waitFor();
  await openDialog(page, 'Edit');
  await dialog.getByText('Channels and receive windows').click();
  await field(dialog, 'RX1 delay (s)').fill('5');
  await runInstead(world.node, dialog, 'tern profile update');
  assert.deepEqual(await readProfile(world, id), { ...before, uplinkInterval: 600, rx1Delay: 5 });

  // The form and its command make the same profile.
  await follow(page, 'Device profiles');
  await openDialog(page, 'Add profile');
  await field(dialog, 'Name').fill('by command');
  await field(dialog, 'Region').selectOption('US915');
  await field(dialog, 'LoRaWAN version').selectOption('1.0.4');
  const made = JSON.parse(await paste(world.node, `${await commandIn(dialog)} --json`));
  await field(dialog, 'Name').fill(HOSTILE_NAME);
  await finish(dialog, 'Add profile');
  await heading(page, HOSTILE_NAME);
  const expected = { ...(await readProfile(world, made.id)), id: idIn(page), name: HOSTILE_NAME };
  assert.deepEqual(await readProfile(world, idIn(page)), expected);

  await site.device({ deviceProfileId: idIn(page) });
  await openDialog(page, 'Delete');
  await dialog.getByRole('link', { name: '1 device' }).waitFor();
  assert.ok(await button(dialog, 'Delete profile').isDisabled());
});

test('a channel plan is copied and changed, and its profile follows', async (world) => {
  const page = await world.open('/channel-plans/eu868');
  const dialog = await openDialog(page, 'Make a copy');
  await field(dialog, 'Name').fill('harbour');
  await field(dialog, 'Extra channels (MHz)').fill('867.1');
  await finish(dialog, 'Add plan');
  await heading(page, 'harbour');
  const { tenantId } = await world.site();
  const deviceProfile = {
    tenantId,
    name: 'in the harbour',
    supportsOtaa: true,
    channelPlan: 'harbour',
  };
  const path = '/api/device-profiles';
  const { id } = await world.node.call<Schema<'Created'>>('POST', path, { deviceProfile });
  await openDialog(page, 'Edit');
  await field(dialog, 'RX1 delay (s)').fill('5');
  await finish(dialog, 'Save');
  const { extraChannels, rx1Delay } = await readProfile(world, id);
  assert.deepEqual([extraChannels, rx1Delay], [[867_100_000], 5]);
});

test.firstTier(
  'a codec is written, tried and saved, and the device shows its values',
  async (world) => {
    const site = await world.site();
    const [gateway, device] = [await site.gateway(), await site.activeDevice()];
    const stored = await world.node.call<Schema<'DeviceDetails'>>(
      'GET',
      `/api/devices/${device.devEui}`,
    );
    const page = await world.open(`/profiles/${stored.device.deviceProfileId}`);
    await page.getByLabel('Codec', { exact: true }).selectOption('JS');
    const script = (data: string) =>
      `function decodeUplink(input) {\nconsole.log('<b>seen');\nreturn {data: ${data}} }`;
    await page.getByLabel('Script', { exact: true }).fill(script('none'));
    await page.getByLabel('Payload', { exact: true }).fill('01 02 03');
    await page.getByRole('button', { name: 'Run' }).click();
    await page.getByText('Error in line 3').waitFor();
    await field(page, 'Script').press('Control+a');
    await page.keyboard.insertText(script('{room: {length: input.bytes.length}}'));
    await page.getByRole('button', { name: 'Run' }).click();
    await page.getByText('"length": 3').waitFor();
    await page.getByText('<b>seen', { exact: true }).waitFor();
    await assertAccessible(page);
    await page.getByRole('button', { name: 'Save codec' }).click();
    await page.getByText('The codec is saved.').waitFor();

    const radio = world.radio([[gateway, world.node]], [device]);
    const overview = await world.open(`/devices/${device.devEui}`);
    await until('an uplink has its values', async () => {
      await radio.send(device);
      return (await overview.getByRole('row', { name: 'room_length' }).count()) > 0;
    });

    await page.bringToFront();
    await page.getByRole('button', { name: 'Decode again' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Decode', exact: true }).click();
    await page.getByText(/0 changed, [1-9]\d* unchanged/).waitFor();
    await assertAccessible(page);
  },
);

test('an API key is shown once, runs a curl line of the page, and is deleted', async (world) => {
  const site = await world.site();
  const page = await world.open('/api-keys', { user: await site.user('admin') });
  const dialog = await openDialog(page, 'Add key');
  await field(dialog, 'Name').fill(HOSTILE_NAME);
  await button(dialog, 'Add key').click();
  const token = await figure(dialog, 'The token');
  const trial = await figure(dialog, 'Try it, with the token in TERN_TOKEN');
  await finish(dialog, 'Done');
  await page.getByRole('cell', { name: HOSTILE_NAME, exact: true }).waitFor();
  assert.ok(!(await page.content()).includes(token));
  assert.equal(JSON.parse(await paste(world.node, trial, token)).applications, 1);

  // `--tag` cannot spell a name with "=".
  await follow(page, 'Applications', 'banner');
  await follow(page, site.applicationName);
  await openDialog(page, 'Edit');
  await button(dialog, 'Add to Tags').click();
  await field(dialog, 'Tags: name').fill('a=b');
  await field(dialog, 'Tags: value').fill(HOSTILE_NAME);
  await runInstead(world.node, dialog, 'curl -X PUT', token);
  const path = `/api/applications/${site.applicationId}`;
  const { application } = await world.node.call<Schema<'ApplicationDetails'>>('GET', path);
  assert.deepEqual(application.tags, { 'a=b': HOSTILE_NAME });

  await follow(page, 'API keys', 'banner');
  await finish(await openDialog(page, `Delete: ${HOSTILE_NAME}`), 'Delete key');
  assert.equal(JSON.parse(await paste(world.node, trial, token)).code, 16);
});

test('two people edit one application, and neither loses a change', async (world) => {
  const site = await world.site();
  const path = `/api/applications/${site.applicationId}`;
  const read = async () =>
    (await world.node.call<Schema<'ApplicationDetails'>>('GET', path)).application;
  const taken = { name: 'taken', tenantId: site.tenantId };
  await world.node.call('POST', '/api/applications', { application: taken });
  const view = `/applications/${site.applicationId}`;
  const user = await site.user('deviceAdmin');
  const mine = await openDialog(await world.open(view, { user }), 'Edit');
  const other = { user: await site.user('admin'), node: world.cluster.nodes[1] };
  const theirs = await openDialog(await world.open(view, other), 'Edit');

  await field(mine, 'Name').fill('taken');
  await button(mine, 'Save').click();
  await mine.getByRole('alert').filter({ hasText: 'named taken' }).waitFor();

  await field(mine, 'Name').fill('my name');
  await button(mine, 'Add to Tags').click();
  await field(mine, 'Tags: name').fill('floor');
  await field(mine, 'Tags: value').fill('3');
  await field(theirs, 'Name').fill('their name');
  await field(theirs, 'Description').fill(HOSTILE_NAME);
  await finish(theirs, 'Save');

  await button(mine, 'Save').click();
  const notice = mine.getByRole('alert').filter({ hasText: 'Somebody else has changed this' });
  await notice.waitFor();
  assert.deepEqual(await notice.getByRole('term').allTextContents(), ['Name', 'Description']);
  assert.equal(await field(mine, 'Name').inputValue(), 'my name');
  assert.equal(await field(mine, 'Description').inputValue(), HOSTILE_NAME);
  assert.deepEqual((await read()).tags, {});
  await assertAccessible(mine.page());

  await button(notice, 'Take theirs: Name').click();
  await finish(mine, 'Save');
  const { name, description, tags } = await read();
  assert.deepEqual([name, description, tags], ['their name', HOSTILE_NAME, { floor: '3' }]);
});

test('a reader has no button that changes anything but their password', async (world) => {
  const [site, other] = [await world.site(), await world.site()];
  const user = await site.user('reader');
  const page = await world.open('/tenants', { user });
  const main = page.getByRole('main');
  const visit = async (view: string, text: string) => {
    await page.goto(`${world.node.url}#${view}`);
    await main.getByText(text).first().waitFor();
    await main.locator('.skeleton').first().waitFor({ state: 'detached' });
    const buttons = main.getByRole('button', { name: /^(?!Copy )/ });
    assert.deepEqual(await buttons.allTextContents(), [], view);
    assert.ok(!(await main.textContent())?.includes(other.name), view);
  };
  // Two views in a row never wait for the same text.
  for (const [view, text] of [
    ['/tenants', site.name],
    [`/tenants/${other.tenantId}`, 'Not found'],
    [`/tenants/${site.tenantId}`, user.email],
    [`/applications/${other.applicationId}`, 'Not found'],
    ['/applications', site.applicationName],
    [`/applications/${site.applicationId}`, 'Get its data by MQTT'],
    [`/profiles/${other.deviceProfileId}`, 'Not found'],
    ['/profiles', site.profileName],
    [`/profiles/${site.deviceProfileId}`, 'Used by'],
    ['/audit', 'The audit log is for'],
    ['/users', 'for administrators of the server'],
    ['/api-keys', 'for administrators of a tenant'],
    ['/mqtt/clients', 'for administrators of the server'],
    ['/mqtt', 'for those who administer devices'],
  ] as const) {
    await visit(view, text);
  }

  const password = 'correct horse battery';
  await follow(page, user.email, 'banner');
  await field(page, 'Old password').fill(user.password);
  await field(page, 'New password').fill(password);
  await field(page, 'New password, again').fill('correct house');
  await main.getByText('The two passwords differ.').waitFor();
  await field(page, 'New password, again').fill(password);
  assert.ok(!(await main.textContent())?.includes(password));
  const loggedIn = page.waitForResponse('**/api/v1/session');
  await button(page, 'Change password').click();
  assert.ok((await loggedIn).ok());
  await follow(page, 'Applications', 'banner');
  await main.getByRole('link', { name: site.applicationName, exact: true }).waitFor();
  assert.ok(!(await canLogIn(world, user)));
});
