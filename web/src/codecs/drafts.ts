// Unsaved codecs, kept in the browser for each user. All of the user's tabs share them.
import { signal } from '@preact/signals';
import { profile } from '../app/session.ts';
import type { Codec } from './codec.ts';

export interface Draft {
  /** The name of the device profile, which may be deleted meanwhile. */
  name: string;
  /** The saved codec that the edit began with. */
  base: Codec;
  codec: Codec;
}

const changes = signal(0);
/** The drafts for which the browser's storage had no room. */
const inMemory = new Map<string, Draft>();

addEventListener('storage', () => {
  changes.value += 1;
});
addEventListener('beforeunload', (event) => {
  if (inMemory.size > 0) event.preventDefault();
});

const keyOf = (profileId: string) => `tern.codec.${profile.value?.user.id}.${profileId}`;

export const isOnlyInMemory = (profileId: string) => inMemory.has(keyOf(profileId));

/** A component that reads a draft follows its changes. */
export function readDraft(profileId: string): Draft | undefined {
  void changes.value;
  const key = keyOf(profileId);
  try {
    const draft = inMemory.get(key) ?? JSON.parse(localStorage.getItem(key) ?? '{}');
    return typeof draft.codec?.payloadCodecScript === 'string' ? draft : undefined;
  } catch {
    return undefined;
  }
}

export function writeDraft(profileId: string, draft: Draft | undefined): void {
  const key = keyOf(profileId);
  inMemory.delete(key);
  try {
    if (draft) localStorage.setItem(key, JSON.stringify(draft));
    else localStorage.removeItem(key);
  } catch {
    if (draft) inMemory.set(key, draft);
  }
  changes.value += 1;
}

export function draftedProfiles(): { id: string; name: string }[] {
  void changes.value;
  const prefix = keyOf('');
  return [...new Set([...Object.keys(localStorage), ...inMemory.keys()])].flatMap((key) => {
    const id = key.slice(prefix.length);
    const draft = key.startsWith(prefix) && readDraft(id);
    return draft ? [{ id, name: draft.name }] : [];
  });
}
