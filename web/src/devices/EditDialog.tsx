// Edits the registration of a device.
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { changedFields } from '../text/merge.ts';
import {
  ApplicationField,
  CheckField,
  Dialog,
  EditForm,
  Loaded,
  ProfileField,
  TagsField,
  TextField,
  toast,
  useEdit,
} from '../ui/index.ts';
import type { Device } from './state.tsx';

type Registration = Schema<'Device'>;

interface Props {
  device: Device;
  onClose: () => void;
}

const LABELS = {
  applicationId: 'Application',
  deviceProfileId: 'Device profile',
  joinEui: 'JoinEUI',
  isDisabled: 'Disabled',
  skipFcntCheck: 'May restart its counter',
};

/** The command line cannot remove a tag, empty a text or change a variable. */
function command(base: Registration, values: Registration): string | undefined {
  const changed = changedFields(base, values);
  const lacksTag = Object.keys(base.tags).some((name) => !(name in values.tags));
  const isEmptied = changed.some((name) => values[name] === '');
  if (changed.length === 0 || changed.includes('variables') || lacksTag || isEmptied)
    return undefined;
  const text = (name: keyof Registration) => {
    const value = changed.includes(name) ? values[name] : undefined;
    return typeof value === 'boolean' ? (value ? 'yes' : 'no') : value?.toString();
  };
  return tern('device update', [base.devEui], {
    rename: text('name'),
    description: text('description'),
    application: text('applicationId'),
    profile: text('deviceProfileId'),
    'join-eui': text('joinEui'),
    disabled: text('isDisabled'),
    'skip-fcnt-check': text('skipFcntCheck'),
    tag: changedFields(base.tags, values.tags).map((name) => `${name}=${values.tags[name]}`),
  });
}

function Fields({ device, opened, onClose }: Props & { opened: Schema<'DeviceDetails'> }) {
  const path = { devEui: device.devEui };
  const version = (read: Schema<'DeviceDetails'>) => ({
    value: read.device,
    updatedAt: read.updatedAt,
  });
  const edit = useEdit<Registration>({
    opened: version(opened),
    read: () => call(api.GET('/api/devices/{devEui}', { params: { path } })).then(version),
    write: (value, query) =>
      call(api.PUT('/api/devices/{devEui}', { params: { path, query }, body: { device: value } })),
    labels: LABELS,
    show: (name, { applicationId, deviceProfileId }) => {
      if (name === 'applicationId' && applicationId === device.applicationId)
        return device.applicationName;
      const isNamed = name === 'deviceProfileId' && deviceProfileId === device.deviceProfileId;
      return isNamed ? device.deviceProfileName : undefined;
    },
  });
  const { bind } = edit;
  const onSaved = () => {
    toast('The device is saved');
    onClose();
  };
  return (
    <EditForm
      edit={edit}
      command={command(edit.base, edit.values)}
      onSaved={onSaved}
      onCancel={onClose}
    >
      <TextField label="Name" isRequired {...bind('name')} />
      <TextField label="Description" rows={2} {...bind('description')} />
      <div class="field-row">
        <ApplicationField tenant={device.tenantId} {...bind('applicationId')} />
        <ProfileField tenant={device.tenantId} {...bind('deviceProfileId')} />
      </div>
      <TextField
        label={LABELS.joinEui}
        isCode
        generates="eui"
        hint="Empty or all zeros accepts any JoinEUI."
        {...bind('joinEui')}
      />
      <CheckField
        label={LABELS.isDisabled}
        hint="The server ignores all its frames."
        {...bind('isDisabled')}
      />
      <CheckField
        label={LABELS.skipFcntCheck}
        hint="For an ABP device that begins at 0 after each reset. Recorded uplinks can then be replayed."
        {...bind('skipFcntCheck')}
      />
      <TagsField
        label="Tags"
        hint="Every event contains them. The tags latitude and longitude put the device on the map."
        {...bind('tags')}
      />
      <TagsField label="Variables" hint="No event contains them." {...bind('variables')} />
    </EditForm>
  );
}

export function EditDialog({ device, onClose }: Props) {
  const params = { path: { devEui: device.devEui } };
  const read = useQuery(
    (signal) => api.GET('/api/devices/{devEui}', { params, signal }),
    [params],
    {
      everyMs: Number.POSITIVE_INFINITY,
    },
  );
  return (
    <Dialog title="Edit device" onClose={onClose}>
      <Loaded query={read}>
        {(opened) => <Fields device={device} opened={opened} onClose={onClose} />}
      </Loaded>
    </Dialog>
  );
}
