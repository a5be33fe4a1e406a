// Sentences keep their direction whatever a name contains, and tell the local time.
import assert from 'node:assert/strict';
import { test as unitTest } from 'node:test';
import { withoutOverrides } from '../src/text/direction.ts';
import { dateAndTime, sentence } from '../src/text/format.ts';
import { field, finish, openDialog } from './shown.ts';
import { test } from './support/index.ts';

unitTest('right-to-left names stay in their place', () => {
  assert.equal(withoutOverrides('\u2069a\u202eb\u2067c'), 'abc');
  assert.equal(withoutOverrides('\u2068a\u2069 is down'), '\u2068a\u2069 is down');
  assert.equal(sentence('שלום: 3 wait'), '\u200eשלום\u200e: 3 wait.');
});

unitTest('a time in a sentence is local, but not one in a command', () => {
  const time = '2026-03-01T14:00:00.250Z';
  assert.equal(sentence(`silent since ${time}`), `Silent since ${dateAndTime(time)}.`);
  assert.equal(sentence(`add --since ${time}`), `Add --since ${time}.`);
});

test('a name with an override does not turn its sentence, and can be confirmed', async (world) => {
  const site = await world.site('north\u202efarm');
  await site.device();
  const page = await world.open(`/tenants/${site.tenantId}`);
  const dialog = await openDialog(page, 'Delete');
  await field(dialog, 'Type “northfarm” to confirm').fill('northfarm');
  assert.doesNotMatch((await page.locator('html').textContent()) ?? '', /\u202e/);
  await finish(dialog, 'Delete tenant');
});
