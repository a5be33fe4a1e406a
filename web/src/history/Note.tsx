// The operators' note on a device or gateway. It can be written without a majority.
import './history.css';
import { StickyNote } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Result, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { sentence } from '../text/format.ts';
import { Ago, Button, Dialog, Form, Name, Notice, TextField, toast } from '../ui/index.ts';

type Details = Schema<'NoteDetails'>;

interface Subject {
  kind: 'device' | 'gateway';
  /** Its EUI. */
  id: string;
}

function read({ kind, id }: Subject, signal: AbortSignal): Promise<Result<Details>> {
  if (kind === 'device') {
    const params = { path: { devEui: id } };
    return api.GET('/api/v1/history/devices/{devEui}/note', { params, signal });
  }
  const params = { path: { gatewayId: id } };
  return api.GET('/api/v1/history/gateways/{gatewayId}/note', { params, signal });
}

/** An empty text deletes the note. */
function write({ kind, id }: Subject, text: string): Promise<Result<Details>> {
  const body = { text };
  if (kind === 'device') {
    const [path, params] = [
      '/api/v1/history/devices/{devEui}/note',
      { path: { devEui: id } },
    ] as const;
    return text ? api.PUT(path, { params, body }) : api.DELETE(path, { params });
  }
  const [path, params] = [
    '/api/v1/history/gateways/{gatewayId}/note',
    { path: { gatewayId: id } },
  ] as const;
  return text ? api.PUT(path, { params, body }) : api.DELETE(path, { params });
}

/** The notes that have lost to an edit on the other side of a split. */
function Conflicts({ notes }: { notes: Details['conflicts'] }) {
  if (notes.length === 0) return null;
  return (
    <Notice tone="warning" title="Also written while nodes were apart">
      {notes.map(({ text, author, writtenAt }) => (
        <div key={text}>
          <bdi class="note-text">{text}</bdi>
          <p class="small">
            <Name value={author} />, <Ago time={writtenAt} />
          </p>
        </div>
      ))}
      <p class="small">Saving or deleting the note removes this. Copy what you want to keep.</p>
    </Notice>
  );
}

interface NoteDialogProps extends Pick<Details, 'note' | 'conflicts'> {
  subject: Subject;
  onClose: () => void;
}

function NoteDialog({ subject, note, conflicts, onClose }: NoteDialogProps) {
  const [first] = useState((note ?? conflicts[0])?.text ?? '');
  const [typed, setTyped] = useState(first);
  const text = typed.trim();
  const isDeletion = !text && (note !== null || conflicts.length > 0);
  const save = async () => {
    const { missing } = await call(write(subject, text));
    const later = missing.length > 0 ? ` Not reached yet: ${missing.join(', ')}.` : '';
    toast(`The note is ${text ? 'saved' : 'deleted'}.${later}`);
    onClose();
  };
  const options = isDeletion ? { delete: true } : { set: text || 'TEXT' };
  return (
    <Dialog title={`Note on this ${subject.kind}`} onClose={onClose}>
      <Form
        submit={isDeletion ? 'Delete the note' : 'Save the note'}
        isDangerous={isDeletion}
        isDisabled={!text && !isDeletion}
        command={tern(`${subject.kind} note`, [subject.id], options)}
        onSubmit={save}
        onCancel={onClose}
      >
        {note && note.text !== first && note.text !== text && (
          <Notice tone="warning" title={`Saving replaces what ${note.author} has just written`}>
            <bdi class="note-text">{note.text}</bdi>
          </Notice>
        )}
        <Conflicts notes={conflicts} />
        <TextField
          label="Note"
          name="text"
          hint="Every user of the tenant can read it. An empty text deletes it."
          rows={6}
          value={typed}
          onChange={setTyped}
          hasFocus
        />
      </Form>
    </Dialog>
  );
}

export function Note({ canChange, ...subject }: Subject & { canChange: boolean }) {
  const { data, error } = useQuery((signal) => read(subject, signal), [subject]);
  const [isEdited, setEdited] = useState(false);
  const note = data?.note ?? null;
  const conflicts = data?.conflicts ?? [];
  const doubt = error?.message ?? (data?.mayBeOutdated || data?.incomplete ? data.warning : '');
  if (!canChange && !note && conflicts.length === 0 && !doubt) return null;
  return (
    <section class="card note" aria-label="Note" aria-busy={!data && !error}>
      <StickyNote size={18} aria-hidden="true" />
      <div>
        {note && (
          <>
            <bdi class="note-text">{note.text}</bdi>
            <p class="muted small">
              <Name value={note.author} />, <Ago time={note.writtenAt} />
            </p>
          </>
        )}
        {!note && <p class="muted">{data ? 'No note' : 'Note'}</p>}
        <Conflicts notes={conflicts} />
        {doubt && <p class="small toned tone-warning">{sentence(doubt)}</p>}
      </div>
      {canChange && (
        <Button isSmall isDisabled={!data} onClick={() => setEdited(true)}>
          {note || conflicts.length > 0 ? 'Rewrite' : 'Write a note'}
        </Button>
      )}
      {isEdited && (
        <NoteDialog
          subject={subject}
          note={note}
          conflicts={conflicts}
          onClose={() => setEdited(false)}
        />
      )}
    </section>
  );
}
