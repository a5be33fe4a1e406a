// The list of outside join servers, and the dialogs that add, change, test and delete one.
import { KeySquare, Plus } from 'lucide-preact';
import { api, call, type Schema } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { sentence } from '../text/format.ts';
import {
  Button,
  type Column,
  Command,
  ConfirmDialog,
  Dialog,
  Empty,
  Form,
  Name,
  Page,
  TagsField,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { BackendFields, keptHint, NO_CREDENTIALS } from './BackendFields.tsx';
import { ListCard, listQuery, type Open, useDialog } from './parts.tsx';

type Details = Schema<'JoinServerDetails'>;

const BLANK: Schema<'JoinServer'> = {
  name: '',
  joinEuiPrefixes: [],
  url: '',
  nsId: '',
  callsPerSecond: 50,
  keks: {},
  ...NO_CREDENTIALS,
};

function JoinServerDialog({ stored, onClose }: { stored?: Details; onClose: () => void }) {
  const first = stored?.joinServer ?? BLANK;
  const { values, bind } = useValues({
    ...first,
    joinEuiPrefixes: first.joinEuiPrefixes.join(', '),
  });
  const save = async () => {
    const body = { joinServer: { ...values, joinEuiPrefixes: [values.joinEuiPrefixes] } };
    if (stored) {
      const query = { ifUpdatedAt: stored.updatedAt ?? undefined };
      const params = { path: { id: first.name }, query };
      await call(api.PUT('/api/v1/join-servers/{id}', { params, body }));
    } else {
      await call(api.POST('/api/v1/join-servers', { body }));
    }
    toast('The join server is saved.');
    onClose();
  };
  const [name, address] = [values.name || 'NAME', values.url || 'URL'];
  const options = { 'join-euis': values.joinEuiPrefixes || 'PREFIXES', 'ns-id': values.nsId };
  const command = stored
    ? tern('join-server update', [name], { address, ...options })
    : tern('join-server add', [name, address], options);
  const kept = keptHint(!!stored);
  return (
    <Dialog title={stored ? `Edit ${first.name}` : 'Add a join server'} onClose={onClose}>
      <Form submit="Save" command={command} onSubmit={save} onCancel={onClose}>
        {!stored && <TextField label="Name" isRequired hasFocus {...bind('name')} />}
        <TextField label="URL" isRequired isCode {...bind('url')} />
        <TextField
          label="JoinEUIs"
          hint="JoinEUIs or prefixes, with commas between them."
          placeholder="70b3d57ed0000000/36"
          isRequired
          isCode
          {...bind('joinEuiPrefixes')}
        />
        <TextField
          label="NSID"
          hint="With an NSID, Tern speaks version 1.1 of the Backend Interfaces, and else 1.0."
          isCode
          {...bind('nsId')}
        />
        <TagsField
          label="Key encryption keys"
          hint={`A label, and its key in hexadecimal.${kept}`}
          {...bind('keks')}
        />
        <BackendFields bind={bind} isStored={!!stored} />
      </Form>
    </Dialog>
  );
}

function Actions({ stored, open }: { stored: Details; open: Open }) {
  const { name } = stored.joinServer;
  const params = { path: { id: name } };
  const test = useAction(async () => {
    const result = await call(api.POST('/api/v1/join-servers/{id}/test', { params, body: {} }));
    toast(sentence(result.message), result.isOk ? 'good' : 'bad');
  });
  const edit = () => open((close) => <JoinServerDialog stored={stored} onClose={close} />);
  const remove = () =>
    open((close) => (
      <ConfirmDialog
        title={`Delete ${name}?`}
        confirm="Delete join server"
        command={tern('join-server delete', [name])}
        onConfirm={() => call(api.DELETE('/api/v1/join-servers/{id}', { params }))}
        onClose={close}
      >
        <p>Its devices keep their sessions, but cannot join again.</p>
      </ConfirmDialog>
    ));
  return (
    <div class="row">
      {test.error && <span class="field-error">{sentence(test.error.message)}</span>}
      <Button isSmall isBusy={test.isBusy} onClick={() => void test.run()}>
        Test
      </Button>
      <Button isSmall onClick={edit}>
        Edit
      </Button>
      <Button isSmall onClick={remove}>
        Delete
      </Button>
    </div>
  );
}

export function JoinServerList() {
  const [dialog, open] = useDialog();
  const query = listQuery();
  const list = useQuery(
    (signal) => api.GET('/api/v1/join-servers', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const columns: Column<Details>[] = [
    { title: 'Name', cell: (row) => <Name value={row.joinServer.name} isStrong /> },
    { title: 'JoinEUIs', cell: (row) => row.joinServer.joinEuiPrefixes.join(', ') },
    { title: 'URL', cell: (row) => <Name value={row.joinServer.url} />, isMinor: true },
    { title: 'Actions', kind: 'actions', cell: (row) => <Actions stored={row} open={open} /> },
  ];
  const add = () => open((close) => <JoinServerDialog onClose={close} />);
  return (
    <Page
      title="Join servers"
      subtitle="They answer the join-requests of devices that have no root keys here."
      actions={
        <Button kind="primary" icon={Plus} onClick={add}>
          Add join server
        </Button>
      }
    >
      <ListCard
        label="join servers"
        query={list}
        columns={columns}
        rowKey={(row) => row.joinServer.name}
        empty={<Empty icon={KeySquare} title="No join servers" />}
      />
      <Command text={tern('join-server list', [], { search: query.search })} />
      {dialog}
    </Page>
  );
}
