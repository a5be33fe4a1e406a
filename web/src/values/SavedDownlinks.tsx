// The downlinks that a profile has saved: their buttons, their list, and the dialog that adds one.
import { Send, Trash2 } from 'lucide-preact';
import { useState } from 'preact/hooks';
import type { Schema } from '../api/client.ts';
import { mayChange } from '../codecs/codec.ts';
import { type Content, enqueue, newAttempt } from '../devices/enqueue.ts';
import { type Open, useDialog } from '../manage/parts.tsx';
import { useProfile } from '../manage/queries.ts';
import { tern } from '../text/command.ts';
import { hexOfBase64 } from '../text/hex.ts';
import {
  Button,
  Card,
  type Column,
  ConfirmDialog,
  Dialog,
  Form,
  Hex,
  Name,
  Table,
  TextField,
  toast,
} from '../ui/index.ts';
import { changeProfile } from './change.ts';

type Saved = Schema<'SavedDownlink'>;
type Device = Schema<'DeviceSummary'>;

function Payload({ saved: { object, data } }: { saved: Saved }) {
  if (object) return <Name value={JSON.stringify(object)} />;
  return data ? <Hex value={hexOfBase64(data)} /> : 'no payload';
}

function SendDialog(props: { device: Device; saved: Saved; onClose: () => void }) {
  const { device, saved, onClose } = props;
  const { name, object, ...bytes } = saved;
  const [attempt] = useState(() => newAttempt(object ? { ...bytes, object } : bytes));
  const send = async () => {
    await enqueue(device.devEui, attempt);
    toast('The downlink is queued');
  };
  return (
    <ConfirmDialog
      title={name}
      confirm="Queue downlink"
      command={tern('queue push', [device.devEui], { saved: name })}
      isDangerous={false}
      onConfirm={send}
      onClose={onClose}
    >
      <p>
        This queues <Payload saved={saved} /> for <Name value={device.name} isStrong />.
      </p>
    </ConfirmDialog>
  );
}

export function DownlinkButtons({ device }: { device: Device }) {
  const [dialog, open] = useDialog();
  const all = useProfile(device.deviceProfileId).data?.deviceProfile.savedDownlinks ?? [];
  if (all.length === 0) return null;
  const ask = (saved: Saved) => () =>
    open((close) => <SendDialog device={device} saved={saved} onClose={close} />);
  return (
    <div class="row">
      {all.map((one) => (
        <Button key={one.name} icon={Send} onClick={ask(one)}>
          <Name value={one.name} />
        </Button>
      ))}
      {dialog}
    </div>
  );
}

/** Its form must not lie within another one. */
export function SaveDialog(props: { profileId: string; content: Content; onClose: () => void }) {
  const { profileId, content, onClose } = props;
  const { fPort, confirmed, data, object = null } = content;
  const [name, setName] = useState('');
  const save = async () => {
    await changeProfile(profileId, ({ savedDownlinks }) => ({
      savedDownlinks: [...savedDownlinks, { name, fPort, confirmed, data, object }],
    }));
    toast('The button is saved');
    onClose();
  };
  const payload = object ? { object: JSON.stringify(object) } : { hex: hexOfBase64(data) };
  const options = { fport: fPort, ...payload, confirmed };
  return (
    <Dialog title="Save as button" onClose={onClose}>
      <Form
        submit="Save"
        command={tern('profile downlink', [profileId, name || 'NAME'], options)}
        onSubmit={save}
        onCancel={onClose}
      >
        <TextField
          label="Label"
          hint="Every device of this profile gets the button."
          value={name}
          onChange={setName}
          hasFocus
          isRequired
        />
      </Form>
    </Dialog>
  );
}

function DeleteDialog({ id, name, onClose }: { id: string; name: string; onClose: () => void }) {
  const remove = () =>
    changeProfile(id, ({ savedDownlinks }) => ({
      savedDownlinks: savedDownlinks.filter((one) => one.name !== name),
    }));
  return (
    <ConfirmDialog
      title="Delete the button?"
      confirm="Delete button"
      command={tern('profile downlink', [id, name], { delete: true })}
      onConfirm={remove}
      onClose={onClose}
    >
      <p>
        The devices of this profile no longer offer <Name value={name} isStrong />.
      </p>
    </ConfirmDialog>
  );
}

export function SavedDownlinks(props: { profile: Schema<'DeviceProfile'>; open: Open }) {
  const { profile, open } = props;
  if (profile.savedDownlinks.length === 0) return null;
  const ask = (name: string) => () =>
    open((close) => <DeleteDialog id={profile.id} name={name} onClose={close} />);
  const columns: (Column<Saved> | false)[] = [
    { title: 'Label', cell: (one) => <Name value={one.name} /> },
    { title: 'Payload', cell: (one) => <Payload saved={one} /> },
    { title: 'Port', cell: (one) => one.fPort || 'By the codec' },
    { title: 'Confirmed', cell: (one) => (one.confirmed ? 'Yes' : 'No') },
    mayChange(profile) && {
      title: 'Delete',
      kind: 'actions',
      cell: ({ name }) => (
        <Button
          kind="quiet"
          isSmall
          icon={Trash2}
          label={`Delete the button ${name}`}
          onClick={ask(name)}
        />
      ),
    },
  ];
  return (
    <Card title="Saved downlinks" isFlush>
      <Table
        label="Saved downlinks"
        columns={columns}
        rows={profile.savedDownlinks}
        rowKey={(one) => one.name}
        empty={null}
      />
    </Card>
  );
}
