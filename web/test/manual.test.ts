// The manual as a node serves it: the way from the page, the search, and all its links.
import assert from 'node:assert/strict';
import { test } from './support/index.ts';

test.firstTier('a view links to its section, and the search finds a symptom', async (world) => {
  const page = await world.open('/devices/import');
  const opened = page.context().waitForEvent('page');
  await page.getByRole('link', { name: 'Manual', exact: true }).click();
  const manual = await opened;
  await manual.locator('h2:target', { hasText: 'Import devices' }).waitFor();

  await manual.getByRole('button', { name: 'Toggle Searchbar' }).click();
  await manual.getByRole('searchbox').pressSequentially('MIC error');
  await manual.locator('#mdbook-searchresults li:first-child a', { hasText: 'MIC error' }).click();
  await manual.waitForURL(/operate\/troubleshooting\.html.*#mic-error/);
});

test.firstTier('every link of the manual leads to a file and a heading', async ({ node }) => {
  const manual = `${node.url}manual/`;
  const files = new Map<string, string>();
  // The loop also visits the links that it adds. Each has the file in which it was found.
  const links = new Map([[`${manual}toc.html`, '']]);
  for (const [link, source] of links) {
    const [file = '', heading] = link.split('#');
    assert.ok(file.startsWith(manual), `${source} leaves the manual: ${link}`);
    if (!files.has(file)) {
      const response = await fetch(file);
      assert.equal(response.status, 200, `${source}: ${link}`);
      const text = await response.text();
      files.set(file, text);
      const found = file.endsWith('.html') ? text.matchAll(/<[^<>]* (?:href|src)="([^"]*)"/g) : [];
      for (const [, target = ''] of found) {
        if (!target.includes('://')) links.set(new URL(target, file).href, file);
      }
    }
    assert.ok(!heading || files.get(file)?.includes(` id="${heading}"`), `${source}: ${link}`);
  }
  assert.ok(files.has(`${manual}images/overview.png`) && files.size > 60, `${files.size} files`);
});
