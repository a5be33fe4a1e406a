// Invites somebody into a tenant, and lists the open invitations.
import { X } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { type Open, ShownOnce, tenantName } from '../manage/parts.tsx';
import { AccessField, accessOf, accessOptions, accessText } from '../manage/Roles.tsx';
import { tern } from '../text/command.ts';
import {
  Ago,
  Button,
  Card,
  CheckField,
  ConfirmDialog,
  Dialog,
  Form,
  Name,
  Table,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { wholeLink } from './Links.tsx';

const ROUTE = '/api/v1/tenants/{id}/invitations';

export function Invite({ id, onClose }: { id: string; onClose: () => void }) {
  const { values, bind } = useValues({ email: '', access: accessOf('reader'), byMail: false });
  const canMail = useQuery((signal) => api.GET('/api/v1/login-options', { signal }), []).data
    ?.canMail;
  const [made, setMade] = useState('');
  const { access, byMail } = values;
  const email = values.email.trim();
  if (made) {
    return (
      <ShownOnce title={`Link for ${email}`} what="link" secret={wholeLink(made)} onClose={onClose}>
        <p>Whoever opens it gets the role. It works once, and for a week.</p>
      </ShownOnce>
    );
  }
  const invite = async () => {
    const body = { invitation: { email, byMail, ...access } };
    setMade((await call(api.POST(ROUTE, { params: { path: { id } }, body }))).link);
    if (!byMail) return;
    toast('The invitation is mailed.');
    onClose();
  };
  const options = { ...accessOptions(access), mail: byMail };
  const command = tern('tenant invite', [tenantName(id), email || 'USER'], options);
  return (
    <Dialog title={`Invite to ${tenantName(id)}`} onClose={onClose}>
      <Form submit="Invite" command={command} onSubmit={invite} onCancel={onClose}>
        <TextField
          label="Login name"
          hint="Usually an e-mail address."
          isRequired
          {...bind('email')}
        />
        <AccessField tenantId={id} {...bind('access')} />
        {canMail && <CheckField label="Mail the link to this address" {...bind('byMail')} />}
      </Form>
    </Dialog>
  );
}

function TakeBack({ id, email, onClose }: { id: string; email: string; onClose: () => void }) {
  const params = { path: { id, email } };
  return (
    <ConfirmDialog
      title={`Take back the invitation for ${email}?`}
      confirm="Take back"
      command={tern('tenant uninvite', [tenantName(id), email])}
      onConfirm={() => call(api.DELETE('/api/v1/tenants/{id}/invitations/{email}', { params }))}
      onClose={onClose}
    >
      <p>Its link works no longer.</p>
    </ConfirmDialog>
  );
}

/** Shows nothing while there are none. */
export function Invitations({ id, open }: { id: string; open: Open }) {
  const params = { path: { id } };
  const rows = useQuery((signal) => api.GET(ROUTE, { params, signal }), [id]).data?.result;
  if (!rows?.length) return null;
  const takeBack = ({ email }: Schema<'Invitation'>) => (
    <Button
      kind="quiet"
      isSmall
      icon={X}
      label={`Take back: ${email}`}
      onClick={() => open((close) => <TakeBack id={id} email={email} onClose={close} />)}
    />
  );
  return (
    <Card title="Open invitations" isFlush>
      <Table
        label="invitations"
        rows={rows}
        rowKey={(row) => row.id}
        columns={[
          { title: 'For', cell: (row) => <Name value={row.email} /> },
          { title: 'Role', cell: accessText },
          { title: 'By', cell: (row) => <Name value={row.createdBy} />, isMinor: true },
          { title: 'Ends', cell: (row) => <Ago time={row.expiresAt} /> },
          { title: 'Actions', kind: 'actions', cell: takeBack },
        ]}
        empty={null}
      />
    </Card>
  );
}
