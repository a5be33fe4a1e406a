// Edits a codec as a draft, and saves it without overwriting what somebody else has saved.
import { useEffect, useRef, useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { isSame } from '../text/merge.ts';
import { type Codec, codecOf } from './codec.ts';
import { readDraft, writeDraft } from './drafts.ts';

export function useCodecEdit({ deviceProfile, updatedAt }: Schema<'DeviceProfileDetails'>) {
  const { id, name } = deviceProfile;
  // What a save has read or written counts until the page has read the profile again.
  const [newer, setNewer] = useState<{ codec: Codec; than: (string | null)[] }>();
  const stored = newer?.than.includes(updatedAt) ? newer.codec : codecOf(deviceProfile);
  const draft = readDraft(id);
  const { codec, base } = draft ?? { codec: stored, base: stored };
  const isChanged = !isSame(codec, stored);
  // A save may have lost its answer. Only a new version is compared, because a tab with an old one
  // must not drop what another tab types.
  const { payloadCodecRuntime, payloadCodecScript } = stored;
  useEffect(() => {
    if (isSame(readDraft(id)?.codec, { payloadCodecRuntime, payloadCodecScript }))
      writeDraft(id, undefined);
  }, [id, payloadCodecRuntime, payloadCodecScript]);

  // An undo back to the stored codec leaves no draft, also during a save.
  const lastTyped = useRef(codec);
  const change = (changes: Partial<Codec>) => {
    const next = { ...codec, ...changes };
    lastTyped.current = next;
    writeDraft(id, isSame(next, stored) ? undefined : { name, base, codec: next });
  };

  /** Resolves to false if the user must first look at another person's codec. */
  const save = async (): Promise<boolean> => {
    lastTyped.current = codec;
    const path = { id };
    const fresh = await call(api.GET('/api/device-profiles/{id}', { params: { path } }));
    const theirs = codecOf(fresh.deviceProfile);
    const than = [updatedAt, fresh.updatedAt];
    if (!isSame(theirs, base) && !isSame(theirs, codec)) {
      setNewer({ codec: theirs, than });
      return false;
    }
    const params = { path, query: { ifUpdatedAt: fresh.updatedAt ?? '' } };
    const body = { deviceProfile: { ...fresh.deviceProfile, ...codec } };
    await call(api.PUT('/api/device-profiles/{id}', { params, body }));
    setNewer({ codec, than });
    // The user may have typed on while the request was under way.
    const typed = readDraft(id)?.codec ?? lastTyped.current;
    writeDraft(id, isSame(typed, codec) ? undefined : { name, base: codec, codec: typed });
    return true;
  };

  const hasConflict = isChanged && !isSame(base, stored);
  const keepMine = () => writeDraft(id, { name, base: stored, codec });
  return { codec, stored, isChanged, hasConflict, change, keepMine, save };
}
