// What is shown of drafts besides the editor: their list, one that cannot be saved, and its end.
import { useState } from 'preact/hooks';
import { link } from '../app/router.ts';
import { NameLink } from '../manage/parts.tsx';
import { Button, Card, ConfirmDialog, Notice } from '../ui/index.ts';
import { draftedProfiles, readDraft, writeDraft } from './drafts.ts';
import { ScriptField } from './ScriptField.tsx';

export function DiscardDraft({ id }: { id: string }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <Button isSmall onClick={() => setOpen(true)}>
        Discard my changes
      </Button>
      {isOpen && (
        <ConfirmDialog
          title="Discard your changes?"
          confirm="Discard"
          onConfirm={async () => writeDraft(id, undefined)}
          onClose={() => setOpen(false)}
        >
          <p>What you have not saved is deleted from this browser.</p>
        </ConfirmDialog>
      )}
    </>
  );
}

/** The draft of a profile that is deleted, cannot be read, or may no longer be changed. */
export function UnsavableDraft({ id }: { id: string }) {
  const draft = readDraft(id);
  if (!draft) return null;
  return (
    <Card title="Your unsaved changes" actions={<DiscardDraft id={id} />}>
      <p>You cannot save this script now, but you can copy it.</p>
      <ScriptField label="Your script" value={draft.codec.payloadCodecScript} />
    </Card>
  );
}

export function DraftList() {
  const profiles = draftedProfiles();
  if (profiles.length === 0) return null;
  return (
    <Notice title="You have unsaved changes in this browser">
      <div class="row">
        {profiles.map(({ id, name }) => (
          <NameLink key={id} name={name} href={link(['codecs', id])} />
        ))}
      </div>
    </Notice>
  );
}
