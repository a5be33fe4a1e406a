// The part `views`: how long a person waits for the overview, the lists and a search.
import type { Page } from 'playwright-core';
import { PATIENCE_MS } from '../support/env.ts';
import type { World } from '../support/world.ts';
import type { Fleet } from './fleet.ts';
import { deviceName } from './plan.ts';
import { median, ms, printHead, printRow } from './report.ts';

/** A selector, and a text that one of its elements must contain. A canvas must be drawn on. */
type Sign = readonly [selector: string, text: string];

const MAP: Sign = ['.map > canvas', ''];
const OVERVIEW: Sign[] = [
  ['.stat', 'in the last hour'],
  ['.stat', 'Active devices'],
  ['.problem', 'silent'],
  ['.problem', 'battery'],
  ['.problem', 'not connected'],
  MAP,
];
const DEVICES: Sign[] = [['table[aria-label=Devices] a', deviceName(0)]];
const GATEWAYS: Sign[] = [['table[aria-label=Gateways] a', 'mast-0'], MAP];

/** Returns when the page was painted with all signs, in ms since its navigation began. */
function shownAt(page: Page, signs: readonly Sign[]): Promise<number> {
  return page.evaluate(
    async ({ signs, patienceMs }) => {
      // An untouched canvas has no attribute `width`.
      const has = ([selector, text]: Sign) =>
        [...document.querySelectorAll(selector)].some((one) =>
          one.tagName === 'CANVAS' ? one.hasAttribute('width') : one.textContent?.includes(text),
        );
      const end = performance.now() + patienceMs;
      do {
        await new Promise(requestAnimationFrame);
        if (performance.now() > end)
          throw new Error(`not shown: ${signs.find((one) => !has(one))}`);
      } while (!signs.every(has));
      await new Promise((painted) => setTimeout(painted));
      return performance.now();
    },
    { signs, patienceMs: PATIENCE_MS },
  );
}

/** Types `text` into the search of devices, and times from the last key. */
async function search(page: Page, text: string, result: Sign): Promise<number> {
  const box = page.getByLabel('Search devices');
  await box.fill('');
  await shownAt(page, DEVICES);
  await box.pressSequentially(text.slice(0, -1));
  const pressed = await box.evaluateHandle((input) => {
    const last = { at: 0 };
    const note = (event: Event) => Object.assign(last, { at: event.timeStamp });
    input.addEventListener('keydown', note, { once: true });
    return last;
  });
  await page.keyboard.press(text.slice(-1));
  return (await shownAt(page, [result])) - (await pressed.evaluate((last) => last.at));
}

export async function measureViews(world: World, fleet: Fleet, tries: number): Promise<void> {
  printHead('Views', 'until it is shown', `median of ${tries}`, 'slowest');
  const row = async (title: string, once: () => Promise<number>) => {
    const times: number[] = [];
    while (times.length < tries) times.push(await once());
    printRow(title, ms(median(times)), ms(Math.max(...times)));
  };
  const visit = (path: string, signs: readonly Sign[]) => async () => {
    const page = await world.open(path);
    return shownAt(page, signs).finally(() => page.context().close());
  };
  await row('overview: figures, problems and map', visit('/', OVERVIEW));
  await row('list of devices', visit('/devices', DEVICES));
  await row('list of silent devices', visit('/devices?state=SILENT', [['tbody tr', 'Silent']]));
  await row('list of gateways, with its map', visit('/gateways', GATEWAYS));

  const page = await world.open('/devices');
  const last = deviceName(fleet.plan.devices - 1);
  const onlyRow: Sign = ['tbody tr:only-child', last];
  await row('search that finds the last device', () => search(page, last, onlyRow));
  // Without its last letter this text finds devices, so the empty result is that of the last key.
  const nothing: Sign = ['main', 'No device matches'];
  await row('search that finds nothing', () => search(page, 'meter-x', nothing));
  await page.context().close();
}
