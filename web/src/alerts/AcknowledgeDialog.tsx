// Asks for the comment with which an alert is acknowledged.
import { useState } from 'preact/hooks';
import { api, call } from '../api/client.ts';
import { tern } from '../text/command.ts';
import { sentence } from '../text/format.ts';
import { ConfirmDialog, Name, TextField, toast } from '../ui/index.ts';
import type { Alert } from './AlertRow.tsx';

export function AcknowledgeDialog({ alert, onClose }: { alert: Alert; onClose: () => void }) {
  const [typed, setTyped] = useState('');
  const comment = typed.trim();
  const acknowledge = async () => {
    const request = { params: { path: { id: alert.id } }, body: { comment } };
    const { warnings } = await call(api.PUT('/api/v1/alerts/{id}/acknowledgement', request));
    toast(['The alert is acknowledged', ...warnings].map(sentence).join(' '));
  };
  return (
    <ConfirmDialog
      title="Acknowledge this alert"
      confirm="Acknowledge"
      command={tern('alert ack', [alert.id], { comment })}
      isDangerous={false}
      onConfirm={acknowledge}
      onClose={onClose}
    >
      <p>
        <Name value={sentence(alert.title)} isStrong /> The alert stays open until its cause is
        gone, but the navigation no longer counts it.
      </p>
      <TextField
        label="Comment"
        name="comment"
        hint="Optional: what you know, or what you will do."
        rows={3}
        value={typed}
        onChange={setTyped}
        hasFocus
      />
    </ConfirmDialog>
  );
}
