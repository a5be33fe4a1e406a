// What the page knows about the node that serves it: whether it answers, and in which state.
import { signal } from '@preact/signals';
import type { components } from './schema.d.ts';

type Health = components['schemas']['Health'];

const HEALTH_EVERY_MS = 2_000;
const HEALTH_TIMEOUT_MS = 5_000;

/** The server's root, which is not `/` behind a proxy's sub-path. */
export const root = new URL(document.documentElement.dataset.root ?? './', location.href);

export const isReachable = signal(true);
export const nodeState = signal<Health['state']>('ready');
/** Rises whenever all queries should be read anew. */
export const generation = signal(0);
export const needsLogin = signal(false);
export const isVisible = signal(!document.hidden);

let serverAheadMs = 0;

/** The server's time. Ages must not depend on a phone's clock. */
export function serverNow(): number {
  return Date.now() + serverAheadMs;
}

/** Makes every query on the page read anew. */
export function refresh(): void {
  generation.value += 1;
}

export function noteFailure(): void {
  isReachable.value = false;
}

export function noteResponse(response: Response): void {
  const isFromProxy = !response.headers.get('content-type')?.includes('json');
  if (response.status >= 502 && isFromProxy) {
    noteFailure();
    return;
  }
  // The Date header has whole seconds, so a small difference says nothing.
  const aheadMs = Date.parse(response.headers.get('date') ?? '') - Date.now();
  if (!Number.isNaN(aheadMs)) serverAheadMs = Math.abs(aheadMs) > 3_000 ? aheadMs : 0;
  if (!isReachable.peek()) {
    isReachable.value = true;
    refresh();
  }
}

/** Asks the user for the password, and resolves when it has been accepted. */
export function waitForLogin(): Promise<void> {
  needsLogin.value = true;
  return new Promise((resolve) => {
    const stop = needsLogin.subscribe((isNeeded) => {
      if (isNeeded) return;
      stop();
      resolve();
    });
  });
}

async function checkHealth(): Promise<void> {
  try {
    const signal = AbortSignal.timeout(HEALTH_TIMEOUT_MS);
    const response = await fetch(new URL('./api/v1/health', root), { signal });
    noteResponse(response);
    const { state } = (await response.json()) as Partial<Health>;
    if (state && state !== nodeState.peek()) {
      nodeState.value = state;
      refresh();
    }
  } catch {
    noteFailure();
  }
}

/** Asks for the node's health for as long as the page is open. */
export function watchConnection(): void {
  document.addEventListener('visibilitychange', () => {
    isVisible.value = !document.hidden;
  });
  const check = async () => {
    if (isVisible.peek()) await checkHealth();
    setTimeout(check, HEALTH_EVERY_MS);
  };
  void check();
}
