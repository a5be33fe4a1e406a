// Downloads a backup of the cluster.
import { callRaw, saveFile } from '../api/client.ts';
import { serverNow } from '../api/connection.ts';
import { mention, tern } from '../text/command.ts';
import { dateAndTime, size } from '../text/format.ts';
import { CheckField, Dialog, Form, Notice, TextField, toast, useValues } from '../ui/index.ts';
import type { Cluster } from './verdict.ts';

export function BackupDialog({ cluster, onClose }: { cluster: Cluster; onClose: () => void }) {
  const { values, bind } = useValues({
    passphrase: '',
    again: '',
    withoutEvents: false,
    withoutHistory: false,
  });
  const { passphrase, again, withoutEvents, withoutHistory } = values;
  const file = `tern-${dateAndTime(serverNow()).slice(0, 10)}.bak`;
  const options = { 'without-events': withoutEvents, 'without-history': withoutHistory };

  const download = async () => {
    if (passphrase !== again) throw new Error('the two passphrases differ');
    const body = JSON.stringify({ passphrase, withoutEvents, withoutHistory });
    const headers = { 'Content-Type': 'application/json' };
    const response = await callRaw('/api/v1/backup', {}, { method: 'POST', headers, body });
    const content = await response.blob().catch(() => {
      throw new Error('the download broke off, and nothing was saved');
    });
    saveFile(file, content);
    toast(`Downloaded ${file}, ${size(content.size)}.`);
    onClose();
  };

  return (
    <Dialog title="Download a backup" onClose={onClose}>
      <Form
        submit="Download"
        command={tern('backup', [file], options)}
        onSubmit={download}
        onCancel={onClose}
      >
        <p>
          One file with all that the cluster has committed. <code>{mention('restore')}</code> makes
          a new cluster of it.
        </p>
        {!cluster.quorum && (
          <Notice tone="warning">Without a majority, this node may lack the latest changes.</Notice>
        )}
        <TextField
          label="Passphrase"
          type="password"
          autoComplete="new-password"
          hint="At least 8 characters. It encrypts the keys; without it nothing can be restored."
          isRequired
          hasFocus
          {...bind('passphrase')}
        />
        <TextField
          label="Passphrase again"
          type="password"
          autoComplete="new-password"
          isRequired
          {...bind('again')}
        />
        <CheckField label="Leave out the events" {...bind('withoutEvents')} />
        <CheckField
          label="Leave out the history"
          hint="Past frames, graphs and notes. They can take gigabytes."
          {...bind('withoutHistory')}
        />
      </Form>
    </Dialog>
  );
}
