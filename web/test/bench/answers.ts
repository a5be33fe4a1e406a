// The part `answers`: how much five open pages delay the answers to confirmed uplinks.
import { setTimeout as delay } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import type { Cluster } from '../support/cluster.ts';
import { settle } from '../support/views.ts';
import { lowerPriority, withBrowser } from './chromium.ts';
import type { Fleet } from './fleet.ts';
import type { Measured } from './forwarders.ts';
import { devEui } from './plan.ts';
import { median, ms, percentile, printHead, printRow } from './report.ts';

const PATHS = ['/', '/frames', '/devices', `/devices/${devEui(0)}`, '/cluster'];
/** Before each round, so that the start or the end of a browser stays out of it. */
const PAUSE_MS = 2_000;

/** A measurement, with the number of calls that the pages made during it. */
interface Round extends Measured {
  calls: number;
}

/** One node serves all pages, each to a browser profile of its own. */
function withPages(cluster: Cluster, fleet: Fleet, seconds: number): Promise<Round> {
  return withBrowser(cluster, async (world, browser) => {
    const pages: Page[] = [];
    for (const path of PATHS) pages.push(await world.open(path));
    for (const page of pages) await settle(page);
    // A real browser runs on another machine, and takes no CPU time from the nodes.
    await lowerPriority(browser);
    await delay(PAUSE_MS);
    let calls = 0;
    for (const page of pages) page.on('requestfinished', () => calls++);
    return { ...(await fleet.measure(seconds)), calls };
  });
}

async function withoutPages(_: Cluster, fleet: Fleet, seconds: number): Promise<Round> {
  await delay(PAUSE_MS);
  return { ...(await fleet.measure(seconds)), calls: 0 };
}

const p99 = ({ answersMs }: Measured) => percentile(answersMs, 99);

function print(title: string, pages: number, rounds: readonly Round[], seconds: number): void {
  const sum = (of: (round: Round) => number) => rounds.reduce((all, one) => all + of(one), 0);
  const all = rounds.flatMap((one) => one.answersMs);
  const answered = `${all.filter(Number.isFinite).length} of ${all.length}`;
  const rate = (sum((one) => one.frames) / seconds / rounds.length).toFixed(0);
  const times = [50, 99, 100].map((percent) => ms(percentile(all, percent), 1));
  printRow(
    title,
    pages,
    sum((one) => one.calls),
    rate,
    answered,
    ...times,
  );
}

export async function measureAnswers(
  cluster: Cluster,
  fleet: Fleet,
  rounds: number,
  seconds: number,
) {
  const columns = ['pages', 'their calls', 'frames/s', 'answered', 'median', 'p99', 'slowest'];
  printHead('Answers to confirmed uplinks', 'round', ...columns);
  const closed = { pages: 0, measure: withoutPages, rounds: [] as Round[] };
  const open = { pages: PATHS.length, measure: withPages, rounds: [] as Round[] };
  for (let number = 1; number <= rounds; number += 1) {
    // The order alternates, so that a drift of the machine favours neither side.
    for (const side of number % 2 === 1 ? [closed, open] : [open, closed]) {
      const round = await side.measure(cluster, fleet, seconds);
      side.rounds.push(round);
      print(String(number), side.pages, [round], seconds);
    }
  }
  for (const side of [closed, open]) print('all', side.pages, side.rounds, seconds);
  // A snapshot of the state falls into single rounds, and can decide the p99 of all together.
  const [without, within] = [median(closed.rounds.map(p99)), median(open.rounds.map(p99))];
  console.log(`\nMedian of the rounds' p99: ${ms(without, 1)} without a page,`);
  console.log(`${ms(within, 1)} with five. The difference is ${ms(within - without, 1)}.`);
  // The cluster's page alone calls once a second.
  if (open.rounds.some((round) => round.calls < seconds)) {
    console.log(
      'These figures do not count: the pages got too little CPU time to make their calls.',
    );
    process.exitCode = 1;
  }
}
