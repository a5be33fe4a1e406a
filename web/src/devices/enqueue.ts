// Queues a downlink once, however often it is attempted.
import { api, call, type Schema, toApiError } from '../api/client.ts';
import { deliveries } from './delivery.ts';
import { EVENTS_MAX } from './events.ts';

export type Content = Pick<Schema<'QueueItem'>, 'fPort' | 'data' | 'confirmed'> &
  Pick<Schema<'QueueItemInput'>, 'object'>;

export interface Attempt {
  id: string;
  content: Content;
  wasSent: boolean;
}

/** Draws a UUID of version 4. Browsers have `crypto.randomUUID` only over HTTPS. */
function newId(): string {
  const random = () => crypto.getRandomValues(new Uint8Array(1))[0] ?? 0;
  return 'xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx'.replace(/[xy]/g, (place) =>
    (place === 'x' ? random() % 16 : 8 + (random() % 4)).toString(16),
  );
}

export function newAttempt(content: Content): Attempt {
  return { id: newId(), content, wasSent: false };
}

/** The server refuses an id only while it is in the queue. After that, the events have it. */
async function hasArrived(devEui: string, id: string): Promise<boolean> {
  const queue = await call(
    api.GET('/api/devices/{devEui}/queue', { params: { path: { devEui } } }),
  );
  const query = { devEui, newestFirst: true, limit: EVENTS_MAX };
  const { events } = await call(api.GET('/api/v1/events', { params: { query } }));
  return deliveries(queue.result, events).some((one) => one.id === id);
}

export async function enqueue(devEui: string, attempt: Attempt): Promise<void> {
  const { id, content, wasSent } = attempt;
  if (wasSent && (await hasArrived(devEui, id))) return;
  attempt.wasSent = true;
  const request = { params: { path: { devEui } }, body: { queueItem: { id, ...content } } };
  await call(api.POST('/api/devices/{devEui}/queue', request)).catch((error) => {
    if (!wasSent || toApiError(error).status !== 409) throw error;
  });
}
