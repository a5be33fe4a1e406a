// Tells how far each downlink has come, from the device's queue and from its events.
import type { Schema } from '../api/client.ts';
import type { DeviceEvent } from './events.ts';

export type Stage =
  'waiting' | 'sending' | 'awaitsAck' | 'sent' | 'acknowledged' | 'lost' | 'dropped';

export interface Delivery {
  id: string;
  stage: Stage;
  /** When the last event about it happened. */
  time?: string | undefined;
  gatewayId?: string | undefined;
  /** What the server has last logged about it. */
  problem?: string | undefined;
  /** Set while only this node knows it. */
  local?: string;
}

function after(last: Delivery, { event, body }: DeviceEvent): Delivery {
  const { time, gatewayId } = body;
  if (event === 'ack') return { ...last, time, stage: body.acknowledged ? 'acknowledged' : 'lost' };
  // A device's acknowledgement can be committed before its gateway's.
  const isSettled = last.stage === 'acknowledged' || last.stage === 'lost';
  if (isSettled) return last;
  if (event === 'txack') return { id: last.id, stage: 'sent', time, gatewayId };
  return { ...last, time, problem: body.description };
}

/** The queue from its end to its head, then those that have left it, newest first. */
export function deliveries(
  queue: readonly Pick<Schema<'QueueItem'>, 'id' | 'isPending' | 'confirmed' | 'local'>[],
  newestFirst: readonly DeviceEvent[],
): Delivery[] {
  const told = new Map<string, Delivery>();
  for (const item of [...newestFirst].reverse()) {
    const id = item.body.queueItemId ?? item.body.context?.queue_item_id;
    if (id) told.set(id, after(told.get(id) ?? { id, stage: 'dropped' }, item));
  }
  const queued = queue.map(({ id, isPending, confirmed, local }): Delivery => {
    const last = told.get(id) ?? { id, stage: 'dropped' };
    told.delete(id);
    if (local) return { id, local, stage: isPending ? 'sending' : 'waiting' };
    if (last.stage === 'dropped') return { ...last, stage: isPending ? 'sending' : 'waiting' };
    // It has gone unacknowledged, and is queued again.
    if (last.stage === 'sent' && confirmed && !isPending) return { ...last, stage: 'waiting' };
    return last.stage === 'sent' && confirmed ? { ...last, stage: 'awaitsAck' } : last;
  });
  return [...told.values(), ...queued].reverse();
}
