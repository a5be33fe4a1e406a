// What run.mjs hands to the tests, and how they wait.
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

/** The folder web/. */
export const WEB = join(import.meta.dirname, '../..');
export const TARGET = join(WEB, '../target');
export const BINARY = process.env.WEB_TEST_BINARY ?? '';
/** The page as its sources give it, by path; `undefined` if the binary's page is tested. */
export const SOURCES = (globalThis as { pageSources?: Map<string, Uint8Array> }).pageSources;

/** The limit of every wait. It is reached only by a failure, also on a busy machine. */
export const PATIENCE_MS = 30_000;
const POLL_MS = 50;

/** Calls `probe` until it returns something true and throws nothing, and returns that. */
export async function until<T>(what: string, probe: () => T | Promise<T>): Promise<NonNullable<T>> {
  const end = Date.now() + PATIENCE_MS;
  for (;;) {
    let cause: unknown;
    try {
      const value = await probe();
      if (value) return value;
    } catch (error) {
      cause = error;
    }
    if (Date.now() > end) throw new Error(`waited in vain: ${what}${cause ? `\n${cause}` : ''}`);
    await delay(POLL_MS);
  }
}

/** The environment of a `tern` process, without the settings and the login of whoever tests. */
export function plainEnvironment(): NodeJS.ProcessEnv {
  const isKept = ([name]: [string, unknown]) => !/^(TERN_|HOME$|XDG_CONFIG_HOME$)/.test(name);
  return Object.fromEntries(Object.entries(process.env).filter(isKept));
}
