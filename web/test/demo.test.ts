// The demo's page: one thing is wrong, its buttons let a node fail, and no reading is lost.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { button } from './shown.ts';
import { assertAccessible, testAlone } from './support/index.ts';
import { Terminal } from './support/terminal.ts';

/** The folder for the manual's picture, if one is wanted. */
const PICTURES = process.env.WEB_TEST_PICTURES;
const OUTAGE_MS = 60_000;

testAlone('the buttons of the demo kill a node and cut its links', async (world) => {
  const folder = await mkdtemp(join(tmpdir(), 'tern-demo-'));
  const demo = new Terminal(folder);
  try {
    demo.run('tern demo --nodes 3');
    const [, password = '', root = ''] = await demo.shows(/password (\S+) at\s+(http\S+)/);
    const page = await world.open('/', { root, user: { email: 'admin', password } });
    await page.getByRole('heading', { name: /The battery of .* is low/ }).waitFor();
    for (const label of ['Kill it', 'Cut its links']) {
      await button(page, label).click({ timeout: OUTAGE_MS });
      await page
        .getByRole('status')
        .filter({ hasText: /^Node n3/ })
        .waitFor();
      await page.getByText('All nodes run.').waitFor({ timeout: OUTAGE_MS });
      if (PICTURES && label === 'Kill it') {
        await page.getByRole('heading', { name: '1 thing needs attention' }).waitFor();
        await page.evaluate(() => scrollTo(0, 0));
        await page.screenshot({ path: join(PICTURES, 'demo.png') });
      }
    }
    const counts = page.locator('.demo-counts > div');
    await counts.filter({ hasText: /^Posted to the webhook[1-9]/ }).waitFor();
    await counts.filter({ hasText: /^Lost0$/ }).waitFor();
    await assertAccessible(page);
    await page.close();
    await demo.interrupt();
    await demo.shows(/lost 0$/m);
  } finally {
    await demo.interrupt();
    await rm(folder, { recursive: true });
  }
});
