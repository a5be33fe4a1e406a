// Answers a page's requests for graphs with a made-up past, because no test can wait for a year.
import type { Page } from 'playwright-core';
import type { Schema } from '../../src/api/client.ts';
import { PERIOD_SECONDS, type Period } from '../../src/text/periods.ts';

type Series = Schema<'GraphSeries'>;
/** The value of one period, from its start in days since 1970 and a number from 0 to 1. */
type Curve = (day: number, chance: number) => number;

const GRAPHS = /\/api\/v1\/history\/(traffic|(devices|gateways|nodes)\/\w+)\?/;
/** The periods in which nothing was heard, as shares of the range. */
const OUTAGE = [0.58, 0.62] as const;
const CHANNELS = [867.1, 867.3, 867.5, 867.7, 867.9, 868.1, 868.3, 868.5];

const wave = (day: number, days: number) => Math.sin((2 * Math.PI * day) / days);
const rarely = (share: number) => (_: number, chance: number) => (chance < share ? chance : 0);

/** `hourly` is the usual number of uplinks in an hour. */
function seriesOf(starts: readonly number[], seconds: number, hourly: number): Series[] {
  let seed = 1;
  const line = (name: string, curve: Curve, isMean: boolean, key = ''): Series => {
    const values = starts.map((start, at) => {
      seed = (seed * 48_271) % 2_147_483_647;
      const share = at / starts.length;
      if (share > OUTAGE[0] && share < OUTAGE[1]) return isMean ? null : 0;
      const value = curve(start / 86_400, seed / 2_147_483_647);
      return isMean ? value : Math.round((value * hourly * seconds) / 3_600);
    });
    return { name, key, unit: '', values };
  };
  const count = (name: string, curve: Curve, key = '') => line(name, curve, false, key);
  const mean = (name: string, curve: Curve) => line(name, curve, true);
  const usual =
    (share: number): Curve =>
    (day, chance) =>
      share * (0.9 + 0.12 * wave(day, 200) + 0.06 * wave(day, 7) + 0.1 * chance);
  const left = (day: number) => Date.now() / 86_400_000 - day;
  return [
    ...Object.entries({ uplinks: 1, received: 1.6, messages: 3, requests: 2, unknown: 0.2 }),
    ...Object.entries({ downlinks: 0.1, joins: 0.02, receivedAirtime: 0.1, sentAirtime: 0.02 }),
  ]
    .map(([name, share]) => count(name, usual(share)))
    .concat(
      ['lost', 'refused', 'failedRequests'].map((name) => count(name, rarely(0.15))),
      count('failedDownlinks', rarely(0.04)),
      count('errors', rarely(0.05), 'UPLINK_MIC'),
      [0, 3, 4, 5].map((dr) => count('uplinksByDr', usual(0.03 + dr ** 4 / 1_100), `${dr}`)),
      CHANNELS.map((mhz) => count('uplinksByFrequency', usual((mhz - 865) / 22), `${mhz * 1e6}`)),
      mean('rssi', (day, chance) => -98 + 6 * wave(day, 365) + 3 * chance),
      mean('snr', (day, chance) => 3 + 4 * wave(day, 365) + 2 * chance),
      mean('battery', (day) => 55 + left(day) / 9),
      mean('roundTrip', (_, chance) => 38 + 60 * chance ** 12 + 5 * chance),
      mean('load', usual(14)),
      mean('memory', (day, chance) => 420 - left(day) / 3 + 9 * chance),
      mean('diskFree', (day) => 61_000 + 40 * left(day)),
    );
}

export async function inventPast(page: Page): Promise<void> {
  await page.route(GRAPHS, (route) => {
    const { pathname, searchParams: query } = new URL(route.request().url());
    const resolution = query.get('resolution') as Period;
    const seconds = PERIOD_SECONDS[resolution];
    const end = Math.floor((Date.parse(query.get('end') ?? '') || Date.now()) / 1_000 / seconds);
    const periods = (Number.parseInt(query.get('last') ?? '', 10) * 3_600) / seconds;
    const starts = Array.from({ length: periods + 1 }, (_, at) => (end - periods + at) * seconds);
    const json: Schema<'Graph'> = {
      resolution,
      times: starts.map((start) => new Date(start * 1_000).toISOString()),
      series: seriesOf(starts, seconds, pathname.includes('devices') ? 30 : 2_400),
      missing: [],
      mayBeOutdated: false,
      incomplete: false,
      warning: '',
    };
    return route.fulfill({ json });
  });
}
