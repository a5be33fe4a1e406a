// MQTT accounts, rules, clients, sessions and routes, with Mosquitto's clients.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import type { Schema } from '../src/api/client.ts';
import { button, field, figure, finish, follow, openDialog, paste, runInstead } from './shown.ts';
import { assertAccessible, HOSTILE_NAME, test, until } from './support/index.ts';

/** Starts a line that runs until it is stopped, and keeps its output. */
function start(line: string) {
  const child = spawn('bash', ['-c', `exec ${line}`], { stdio: ['ignore', 'pipe', 'ignore'] });
  const running = { output: '', stop: () => child.kill('SIGKILL') };
  child.stdout.setEncoding('utf8').on('data', (part: string) => {
    running.output += part;
  });
  return running;
}

test.firstTier(
  'an application leads to an MQTT client, which is listed and disconnected',
  async (world) => {
    const site = await world.site();
    const [gateway, device] = [await site.gateway(), await site.activeDevice()];
    const page = await world.open(`/applications/${site.applicationId}`);
    const dialog = await openDialog(page, 'Add MQTT account');
    await field(dialog, 'User name').fill(`"it's" שלום ${site.name}`);
    await field(dialog, 'May also publish').check();
    await button(dialog, 'Add account').click();
    const subscribe = await figure(dialog, 'Subscribe');
    const publish = await figure(dialog, 'Queue a downlink');
    await finish(dialog, 'Done');

    const clientId = `meter/1 ?#%${site.name}`;
    const client = start(`${subscribe} -c -i '${clientId}'`);
    const readClient = async () => {
      const path = `/api/v1/mqtt/clients?limit=1&search=${site.name}`;
      return (await world.node.call<Schema<'MqttClients'>>('GET', path)).result[0];
    };
    try {
      await until('the client has subscribed', async () => (await readClient())?.subscriptions);
      await world.radio([gateway], [device]).send(device);
      await until('the event arrives', () => client.output.includes(`${device.devEui}/event/up`));
      await paste(world.node, publish.replace('DEV_EUI', device.devEui));
      await until('the downlink is queued', async () => {
        const path = `/api/devices/${device.devEui}/queue`;
        return (await world.node.call<Schema<'QueueItems'>>('GET', path)).totalCount === 1;
      });

      await follow(page, 'MQTT', 'banner');
      await follow(page, 'Routes');
      const route = page.getByRole('row').filter({ hasText: site.applicationId });
      await route.getByText(world.node.name).waitFor();
      await button(page, 'Compare the tables').click();
      await page.getByText('All nodes agree').waitFor();

      await follow(page, 'Clients');
      const { address } = (await readClient()) ?? assert.fail('the client has gone');
      await finish(await openDialog(page, `Disconnect: ${clientId}`), 'Disconnect');
      await until(
        'the connection has ended',
        async () => (await readClient())?.address !== address,
      );
    } finally {
      client.stop();
    }
    await follow(page, 'Sessions');
    await openDialog(page, `End session: ${clientId}`);
    await dialog.getByText('1 subscription').waitFor();
    await finish(dialog, 'End session');
    await button(page, `End session: ${clientId}`).waitFor({ state: 'detached' });
  },
);

test('a wrong MQTT rule is refused with its reason, and the typing stays', async (world) => {
  const site = await world.site();
  const name = `${HOSTILE_NAME} ${site.name}`;
  const path = `/api/v1/mqtt-users/${encodeURIComponent(name)}`;
  const read = () => world.node.call<Schema<'MqttUser'>>('GET', path);
  const page = await world.open('/mqtt');
  const dialog = await openDialog(page, 'Add account');
  await field(dialog, 'User name').fill(name);
  await field(dialog, 'May read').selectOption('The topics of one tenant');
  await field(dialog, 'Tenant').selectOption(site.tenantId);
  await field(dialog, 'Rules').fill('allow all plant/%c/#\n\npermit a/b');
  await button(dialog, 'Add account').click();
  await dialog.getByRole('alert').filter({ hasText: '`permit a/b`: write allow' }).waitFor();
  await assertAccessible(page);

  const rules = ['deny publish plant/secret/#', 'allow all plant/%c/#'];
  await field(dialog, 'Rules').fill(`${rules.join('\n')}\n`);
  await runInstead(world.node, dialog, 'tern mqtt-user add');
  assert.deepEqual([(await read()).rules, (await read()).tenantId], [rules, site.tenantId]);

  await page.reload();
  await openDialog(page, `Edit: ${name}`);
  await field(dialog, 'Rules').fill('');
  await dialog.getByText("Saving disconnects the account's clients").waitFor();
  await world.node.run('mqtt-user', 'update', name, '--publish', 'yes');
  await button(dialog, 'Save').click();
  await dialog.getByRole('term').filter({ hasText: 'May also publish' }).waitFor();
  await finish(dialog, 'Save');
  assert.deepEqual([(await read()).rules, (await read()).canPublish], [[], true]);

  await finish(await openDialog(page, `Delete: ${name}`), 'Delete account');
  await assert.rejects(read(), /there is no MQTT user/);
});
