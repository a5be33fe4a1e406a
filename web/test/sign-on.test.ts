// Single sign-on against a real OpenID provider, and the second factor with codes of oathtool.
// The claims have the shapes that Keycloak, Entra ID and Google document for their ID tokens.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import type { Schema } from '../src/api/client.ts';
import { button, field, figure, finish, follow, heading, openDialog } from './shown.ts';
import { BINARY, plainEnvironment } from './support/env.ts';
import {
  assertAccessible,
  type TernNode,
  test,
  testAlone,
  until,
  type World,
} from './support/index.ts';
import { CLIENT, IdentityProvider } from './support/provider.ts';

const ENTRA_GROUP = '7d1c0b6e-52f4-4c0a-9a3e-0c1f6f0e2b11';
const rootOf = (node: TernNode) => node.url.replace(/\/$/, '');
const callbackOf = (node: TernNode) => `${node.url}api/v1/sign-on/callback`;
const navigation = (page: Page) => page.getByRole('navigation', { name: 'Main' });

async function setProvider(node: TernNode, rules: object[], fields: object = {}) {
  const provider = await IdentityProvider.start(callbackOf(node));
  await node.call('PUT', '/api/v1/login-settings', {
    publicUrl: rootOf(node),
    provider: { name: 'Farm ID', issuer: provider.issuer, ...CLIENT, rules, ...fields },
  });
  return provider;
}

async function atProvider(page: Page, sub: string): Promise<void> {
  await page.getByLabel('Account').fill(sub);
  await button(page, 'Go on').click();
}

async function signOn(world: World, node: TernNode, sub: string, path = '/'): Promise<Page> {
  const page = await world.open(path, { node, user: null });
  await page.getByRole('link', { name: 'Log in with Farm ID' }).click();
  await atProvider(page, sub);
  return page;
}

async function profileOf(page: Page, node: TernNode): Promise<Schema<'Profile'>> {
  await navigation(page).waitFor();
  return (await page.request.get(`${node.url}api/internal/profile`)).json();
}

const refusal = (page: Page, text: string | RegExp) =>
  page.getByRole('main').getByText(text).waitFor();

test.firstTier(
  'a provider is set up by click, and its groups give and take roles',
  async (world) => {
    const node = await world.spare();
    const site = await world.site(undefined, node);
    const provider = await IdentityProvider.start(callbackOf(node));
    const settings = await world.open('/users/sign-on', { node });
    const dialog = await openDialog(settings, 'Add provider');
    assert.equal(await figure(dialog, 'Register this redirect URI there'), callbackOf(node));
    await field(dialog, 'Name').fill('Farm ID');
    await field(dialog, 'Issuer').fill(provider.issuer);
    await field(dialog, 'Client ID').fill(CLIENT.clientId);
    await field(dialog, 'Client secret').fill(CLIENT.clientSecret);
    await finish(dialog, 'Save');
    await openDialog(settings, 'Add rule');
    await field(dialog, 'Group').fill('growers');
    await field(dialog, 'Tenant').selectOption(site.tenantId);
    await field(dialog, 'Role').selectOption('Device administrator');
    await finish(dialog, 'Add rule');
    await settings.getByRole('cell', { name: 'Device administrator' }).waitFor();
    await assertAccessible(settings);

    const keycloak = {
      email: 'grower@example.org',
      email_verified: true,
      preferred_username: 'grower',
    };
    provider.accounts.set('f:1', { ...keycloak, groups: ['/growers'] });
    const page = await signOn(world, node, 'f:1', '/applications');
    await heading(page, 'Applications');
    await button(page, 'Add application').waitFor();

    provider.accounts.set('f:1', { ...keycloak, groups: [] });
    const { user, tenants } = await profileOf(await signOn(world, node, 'f:1'), node);
    assert.deepEqual([user.email, tenants], [keycloak.email, []]);
    provider.stop();
  },
);

test('the claims of Entra ID and Google, and who is refused', async (world) => {
  const node = await world.spare();
  const { tenantId } = await world.site(undefined, node);
  const provider = await setProvider(node, [
    { group: ENTRA_GROUP, tenantId, isGatewayAdmin: true },
    { group: 'Tern.Admin', isAdmin: true },
    { group: 'owner@example.org', tenantId, isAdmin: true },
  ]);
  const { accounts } = provider;
  accounts.set('entra', {
    preferred_username: 'field@example.org',
    tid: 'x',
    groups: [ENTRA_GROUP],
    roles: ['Tern.Admin'],
  });
  const entra = await profileOf(await signOn(world, node, 'entra'), node);
  assert.deepEqual(
    [entra.user.email, entra.user.isAdmin, entra.tenants[0]?.isGatewayAdmin],
    ['field@example.org', true, true],
  );

  accounts.set('unverified', { email: 'owner@example.org', email_verified: false });
  await refusal(await signOn(world, node, 'unverified'), 'is in no group');
  accounts.set('namesake', { preferred_username: 'admin', groups: [ENTRA_GROUP] });
  await refusal(await signOn(world, node, 'namesake'), 'cannot log in this way');

  await node.run('login-settings', 'provider', '--hosted-domains', 'example.org');
  provider.rotateKeys();
  accounts.set('1080', { email: 'owner@example.org', email_verified: true, hd: 'example.org' });
  assert.ok((await profileOf(await signOn(world, node, '1080'), node)).tenants[0]?.isAdmin);
  accounts.set('1081', { email: 'owner@example.org', email_verified: true });
  await refusal(await signOn(world, node, '1081'), 'not of a domain');

  // With the provider down, the local administrator still gets in, and cannot be deleted.
  provider.isDown = true;
  await navigation(await world.open('/', { node })).waitFor();
  await assert.rejects(node.run('user', 'delete', 'admin', '--yes'), /administrator/);
  provider.stop();
});

test("a role is in its tenant's audit log, and one that is set by hand stays", async (world) => {
  const node = await world.spare();
  const { tenantId } = await world.site(undefined, node);
  const provider = await setProvider(node, [{ group: 'growers', tenantId, isDeviceAdmin: true }]);
  const email = 'picker@example.org';
  provider.accounts.set('p', { email, email_verified: true, roles: [] });
  provider.userinfo.set('p', { groups: ['growers'] });
  const roles = async () => {
    const { tenants } = await profileOf(await signOn(world, node, 'p'), node);
    return tenants.map((one) => [one.isDeviceAdmin, one.isGatewayAdmin]);
  };
  assert.deepEqual(await roles(), [[true, false]]);
  const log = await node.run('audit', 'list', '--tenant', tenantId, '--object', email);
  assert.match(log, /add_tenant_user.*as the identity provider says/);

  await node.run('tenant', 'set-user', tenantId, email, '--gateway-admin');
  assert.deepEqual(await roles(), [[false, true]]);
  await assert.rejects(node.run('user', 'update', email, '--admin', 'yes'), /add a rule/);
  provider.stop();
});

test('a userinfo endpoint that is down takes no role away', async (world) => {
  const node = await world.spare();
  const { tenantId } = await world.site(undefined, node);
  const provider = await setProvider(node, [{ group: 'growers', tenantId }]);
  const email = 'sorter@example.org';
  provider.accounts.set('s', { email, email_verified: true, roles: [] });
  provider.userinfo.set('s', { groups: ['growers'] });
  await profileOf(await signOn(world, node, 's'), node);

  provider.userinfoFailure = 503;
  await refusal(await signOn(world, node, 's'), 'status 503');
  assert.ok((await node.run('tenant', 'users', tenantId)).includes(email));

  provider.userinfoFailure = 401;
  provider.accounts.set('s', { email, email_verified: true, roles: ['growers'] });
  assert.equal((await profileOf(await signOn(world, node, 's'), node)).tenants.length, 1);
  provider.stop();
});

testAlone('a callback reaches another node, and works only once', async (world) => {
  const [first, second] = world.cluster.nodes;
  const { tenantId } = await world.site();
  const provider = await setProvider(first, [{ group: '*', tenantId }]);
  provider.accounts.set('s', { preferred_username: 'roaming' });
  const { request } = (await world.open('/', { user: null })).context();
  const step = async (url: string) => {
    const { location = '' } = (await request.get(url, { maxRedirects: 0 })).headers();
    return new URL(location, url).href;
  };
  const form = await step(await step(`${first.url}api/v1/sign-on`));
  const callback = (await step(await step(`${form}?sub=s`))).replace(first.url, second.url);
  const { cookies } = await request.storageState();
  assert.equal((await request.get(callback)).status(), 200);
  for (const node of world.cluster.nodes) {
    await until('the login holds', async () =>
      (await request.get(`${node.url}api/internal/profile`)).ok(),
    );
  }
  const cookie = cookies.map(({ name, value }) => `${name}=${value}`).join('; ');
  const again = await fetch(callback, { headers: { cookie } });
  assert.match(await again.text(), /invalid_grant/);
  assert.equal(again.headers.get('set-cookie'), null);
  await first.call('PUT', '/api/v1/login-settings', {});
  await first.call('DELETE', '/api/users/roaming');
  provider.stop();
});

test('tern login gets its token by way of a browser', async (world) => {
  const node = await world.spare();
  const provider = await setProvider(node, []);
  await node.run('login-settings', 'add-rule', '*', '--admin');
  provider.accounts.set('s', { preferred_username: 'operator' });
  const env = { ...plainEnvironment(), HOME: node.folder, XDG_CONFIG_HOME: node.folder };
  const child = spawn(BINARY, ['login', '--sso', node.url], { env, cwd: '/' });
  const ended = once(child, 'exit');
  let said = '';
  child.stderr.on('data', (part) => {
    said += part;
  });
  const url = await until(
    'the address is printed',
    async () => /http\S+sign-on\S+\s/.exec(said)?.[0],
  );
  const page = await world.open('/', { node, user: null });
  await page.goto(url.trim());
  await atProvider(page, 's');
  await heading(page, 'The code for your terminal');
  child.stdin.end(`${await page.locator('code').innerText()}\n`);
  assert.deepEqual(await ended, [0, null], said);
  assert.match(await node.run('user', 'logins', 'operator'), /rest/);
  provider.stop();
});

async function code(secret: string, secondsAhead = 0): Promise<string> {
  const now = `@${Math.floor(Date.now() / 1_000) + secondsAhead}`;
  const words = ['--totp', '--base32', '--now', now, secret];
  return (await promisify(execFile)('oathtool', words)).stdout.trim();
}

test.firstTier('a code of the second factor works once in the whole cluster', async (world) => {
  const user = await (await world.site()).user('reader');
  const page = await world.open('/account', { user });
  const dialog = await openDialog(page, 'Add second factor');
  const secret = await figure(dialog, 'The secret');
  await field(dialog, 'Code of the app').fill(await code(secret));
  await field(dialog, 'Your password').fill(user.password);
  await assertAccessible(page);
  await button(dialog, 'Activate').click();
  const [recovery = ''] = (await figure(page, 'The list')).split('\n');
  await button(page, 'Done').click();
  await page.getByText('You have 10 recovery codes left.').waitFor();

  const logInAt = async (node: TernNode, code: string) => {
    const request = { method: 'POST', body: JSON.stringify({ ...user, code }) };
    return (await fetch(`${node.url}api/internal/login`, request)).ok;
  };
  const next = await code(secret, 30);
  const tries = await Promise.all(world.cluster.nodes.map((node) => logInAt(node, next)));
  assert.deepEqual(tries.sort(), [false, false, true]);

  const other = await world.open('/account', { user: null });
  await field(other, 'User').fill(user.email);
  await field(other, 'Password').fill(user.password);
  await button(other, 'Log in').click();
  await field(other, 'Code').fill(recovery);
  await button(other, 'Log in').click();
  await other.getByText('You have 9 recovery codes left.').waitFor();
  assert.ok(!(await logInAt(world.node, recovery)));

  await finish(await openDialog(other, 'End: Web page, 127.0.0.1'), 'End login');
  await page.getByRole('dialog', { name: 'Your login has ended' }).waitFor();
});

test('a demanded second factor comes before everything else', async (world) => {
  const node = await world.spare();
  const user = await (await world.site(undefined, node)).user('admin');
  await node.run('login-settings', 'set', '--second-factor', 'administrators');
  const page = await world.open('/devices', { node, user });
  await heading(page, 'Add a second factor');
  assert.equal((await page.request.get(`${node.url}api/tenants`)).status(), 403);
  await field(page, 'Code of the app').fill(await code(await figure(page, 'The secret')));
  await field(page, 'Your password').fill(user.password);
  await button(page, 'Activate').click();
  await button(page, 'Done').click();
  await heading(page, 'Devices');
  await follow(page, 'Audit log', 'banner');
  await heading(page, 'Audit log');
});
