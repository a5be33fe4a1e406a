// The logins of a user, and the buttons that end them.
import { LogIn, LogOut } from 'lucide-preact';
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { useQuery } from '../api/useQuery.ts';
import type { Open } from '../manage/parts.tsx';
import { curl, tern } from '../text/command.ts';
import { Ago, Badge, Button, Card, ConfirmDialog, Empty, Loaded, Table } from '../ui/index.ts';
import { placeText } from './words.ts';

type User = { id: string; email: string };
type Login = Schema<'LoginItem'>;

function EndLogin({ user, login, onClose }: { user: User; login: Login; onClose: () => void }) {
  const route = '/api/v1/users/{id}/logins/{loginId}';
  const path = { id: user.id, loginId: login.id };
  return (
    <ConfirmDialog
      title="End this login?"
      confirm="End login"
      command={curl(root, 'DELETE', route, { path })}
      onConfirm={() => call(api.DELETE(route, { params: { path } }))}
      onClose={onClose}
    >
      <p>It ends at once on every node, with all its open streams.</p>
    </ConfirmDialog>
  );
}

function EndAll({ user, onClose }: { user: User; onClose: () => void }) {
  const params = { path: { id: user.id } };
  return (
    <ConfirmDialog
      title={`End all logins of ${user.email}?`}
      confirm="End all logins"
      command={tern('user end-logins', [user.email])}
      onConfirm={() => call(api.DELETE('/api/v1/users/{id}/logins', { params }))}
      onClose={onClose}
    >
      <p>Every browser and terminal of this user must log in again.</p>
    </ConfirmDialog>
  );
}

export function Logins({ user, open }: { user: User; open: Open }) {
  const params = { path: { id: user.id } };
  const list = useQuery(
    (signal) => api.GET('/api/v1/users/{id}/logins', { params, signal }),
    [params],
  );
  const endAll = (
    <Button isSmall onClick={() => open((close) => <EndAll user={user} onClose={close} />)}>
      End all
    </Button>
  );
  const end = (login: Login) =>
    login.isCurrent ? (
      <Badge tone="info">This one</Badge>
    ) : (
      <Button
        kind="quiet"
        isSmall
        icon={LogOut}
        label={`End: ${placeText(login)}`}
        onClick={() => open((close) => <EndLogin user={user} login={login} onClose={close} />)}
      />
    );
  return (
    <Card title="Logins" actions={endAll} isFlush>
      <Loaded query={list}>
        {({ result }) => (
          <Table
            label="logins"
            rows={result}
            rowKey={(row) => row.id}
            columns={[
              { title: 'From', cell: placeText },
              { title: 'Begun', cell: (row) => <Ago time={row.beganAt} /> },
              { title: 'Ends', cell: (row) => <Ago time={row.expiresAt} />, isMinor: true },
              { title: 'Actions', kind: 'actions', cell: end },
            ]}
            empty={<Empty icon={LogIn} title="Not logged in anywhere" />}
          />
        )}
      </Loaded>
    </Card>
  );
}
