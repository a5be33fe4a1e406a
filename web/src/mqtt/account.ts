// An MQTT account as its form holds it, and its command lines.
import type { Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { commandOf, PASSWORD_PLACEHOLDER, yesOrNo } from '../manage/commands.ts';
import { tenantName } from '../manage/parts.tsx';
import { curl, tern } from '../text/command.ts';

/** The account whose rules hold for clients without a user name. */
export const ANONYMOUS = '$anonymous';

export type Kind = 'application' | 'tenant' | 'all' | 'rules';

export interface Draft {
  name: string;
  /** What holds where no rule matches. One field, so that a merge takes both parts together. */
  scope: [kind: Kind, id: string];
  canPublish: boolean;
  isStrict: boolean;
  /** One rule a line. */
  rules: string;
  /** Empty: a new account gets a generated one, and an old account keeps its own. */
  password: string;
}

export function scopeOf({ applicationId, tenantId, all }: Schema<'MqttUser'>): Draft['scope'] {
  if (applicationId) return ['application', applicationId];
  return tenantId ? ['tenant', tenantId] : [all ? 'all' : 'rules', ''];
}

export function draftOf(account: Schema<'MqttUser'>): Draft {
  const { name, canPublish, rules } = account;
  const lines = (rules ?? []).join('\n');
  return {
    name,
    scope: scopeOf(account),
    canPublish,
    isStrict: account.isStrict ?? false,
    rules: lines,
    password: '',
  };
}

function rulesOf(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean);
}

export function bodyOf(draft: Draft): { mqttUser: Schema<'MqttUserInput'> } {
  const [kind, id] = draft.scope;
  return {
    mqttUser: {
      name: draft.name,
      applicationId: kind === 'application' ? id : undefined,
      tenantId: kind === 'tenant' ? id : undefined,
      all: kind === 'all',
      canPublish: draft.canPublish,
      isStrict: draft.isStrict,
      rules: rulesOf(draft.rules),
      password: draft.password || undefined,
    },
  };
}

/** A typed password stays off the screen, and out of the shell's history. */
function shownBody(draft: Draft) {
  return bodyOf({ ...draft, password: draft.password && PASSWORD_PLACEHOLDER });
}

export function addCommand(draft: Draft): string {
  if (draft.password) return curl(root, 'POST', '/api/v1/mqtt-users', { body: shownBody(draft) });
  const [kind, id] = draft.scope;
  return tern('mqtt-user add', [draft.name || 'NAME'], {
    application: kind === 'application' && (id || 'APPLICATION'),
    tenant: kind === 'tenant' && (tenantName(id) || 'TENANT'),
    all: kind === 'all',
    publish: draft.canPublish,
    strict: draft.isStrict && 'true',
    rule: rulesOf(draft.rules),
  });
}

export function updateCommand(from: Draft, to: Draft): string {
  return commandOf({
    command: 'mqtt-user update',
    operands: [to.name],
    from,
    to,
    spellings: {
      canPublish: yesOrNo('publish'),
      isStrict: yesOrNo('strict'),
      rules: (text) => ({ rule: rulesOf(text), 'no-rules': rulesOf(text).length === 0 }),
    },
    fallback: curl(root, 'PUT', '/api/v1/mqtt-users/{name}', {
      path: { name: to.name },
      body: shownBody(to),
    }),
  });
}
