// The words for who has called, and from where.
import type { Schema } from '../api/client.ts';

const CHANNELS: Readonly<Record<string, string>> = {
  page: 'Web page',
  rest: 'REST',
  grpc: 'gRPC',
  mqtt: 'MQTT',
  socket: 'Local socket',
};
const ACTORS: Readonly<Record<string, string>> = {
  api_key: 'API key',
  mqtt_user: 'MQTT account',
  integration: 'Integration',
  local: 'Local administrator',
  anonymous: 'Not logged in',
  server: 'The cluster',
};
const SPELLINGS: Readonly<Record<string, string>> = { api: 'API', mqtt: 'MQTT', fuota: 'FUOTA' };

export function placeText({ channel, address }: { channel: string; address: string }): string {
  return [CHANNELS[channel], address].filter(Boolean).join(', ');
}

/** Empty for a user, whose name says enough. */
export const actorKind = (record: Schema<'AuditRecord'>) => ACTORS[record.actorKind] ?? '';

/** `create_api_key` is "Create API key". */
export function actionText(action: string): string {
  const text = action
    .split('_')
    .map((word) => SPELLINGS[word] ?? word)
    .join(' ');
  return text.charAt(0).toUpperCase() + text.slice(1);
}
