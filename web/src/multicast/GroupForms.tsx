// The dialogs that add and edit a multicast group.
import { api, call, type Schema } from '../api/client.ts';
import { regionOptions, usualDr } from '../app/regions.ts';
import { go, link } from '../app/router.ts';
import { tern } from '../text/command.ts';
import { parseHex, randomHex } from '../text/hex.ts';
import {
  ApplicationField,
  Dialog,
  digits,
  EditForm,
  Form,
  NumberField,
  SelectField,
  TextField,
  toast,
  useEdit,
  useValues,
} from '../ui/index.ts';
import { ChannelFields, classOption, schedulingOption } from './parts.tsx';

type Group = Schema<'MulticastGroup'>;
type Details = Schema<'MulticastGroupDetails'>;

const LABELS = {
  name: 'Name',
  region: 'Region',
  groupType: 'Class',
  classBPingSlotPeriodicity: 'Ping slots',
  classCSchedulingType: 'Scheduling',
  dr: 'Data rate',
  frequency: 'Frequency (Hz)',
  mcAddr: 'McAddr',
  mcNwkSKey: 'McNwkSKey',
  mcAppSKey: 'McAppSKey',
  fCnt: 'Next frame counter',
} as const;

const BLANK: Omit<Group, 'region' | 'dr'> = {
  id: '',
  name: '',
  applicationId: '',
  groupType: 'CLASS_C',
  classCSchedulingType: 'DELAY',
  classBPingSlotPeriodicity: 0,
  frequency: 0,
  mcAddr: '',
  mcNwkSKey: '',
  mcAppSKey: '',
  fCnt: 0,
};

const hasKeys = (group: Group) => Boolean(group.mcNwkSKey || group.mcAppSKey);

/** `ifEmpty` gives the address or the key for a field that was left empty. */
function bodyOf(group: Group, ifEmpty: (bytes: number) => string) {
  const hex = (name: 'mcAddr' | 'mcNwkSKey' | 'mcAppSKey', bytes: number) => ({
    [name]: group[name] ? digits(name, LABELS[name], group[name], bytes) : ifEmpty(bytes),
  });
  const session = { ...hex('mcAddr', 4), ...hex('mcNwkSKey', 16), ...hex('mcAppSKey', 16) };
  return { multicastGroup: { ...group, ...session } };
}

/** Keys are left as placeholders, so that none ends up in a shell's history by a copy. */
function optionsOf(group: Group, old: Partial<Group>) {
  const changed = <K extends keyof Group>(name: K) => group[name] !== old[name] && group[name];
  return {
    region: changed('region'),
    ...(changed('groupType') ? classOption(group.groupType) : {}),
    'ping-slot-periodicity': group.groupType === 'CLASS_B' && changed('classBPingSlotPeriodicity'),
    ...(changed('classCSchedulingType') ? schedulingOption(group.classCSchedulingType) : {}),
    dr: changed('dr'),
    frequency: changed('frequency'),
    'mc-addr': changed('mcAddr') && (parseHex(group.mcAddr, 4) ?? 'ADDRESS'),
    'mc-nwk-s-key': hasKeys(group) && 'KEY',
    'mc-app-s-key': hasKeys(group) && 'KEY',
    fcnt: changed('fCnt'),
  };
}

function GroupFields({
  form: { values, set, bind },
}: {
  form: ReturnType<typeof useValues<Group>>;
}) {
  const field = <K extends keyof typeof LABELS>(name: K) => ({
    label: LABELS[name],
    ...bind(name),
  });
  const isNew = values.id === '';
  const hex = { isCode: true, placeholder: isNew ? 'Random' : 'Unchanged' };
  // The proposed data rate follows region and class, until the user has chosen another.
  const move = (region: Group['region'], groupType: string) => {
    const isProposed = isNew && values.dr === usualDr(values.region, values.groupType);
    set({ region, groupType, dr: isProposed ? usualDr(region, groupType) : values.dr });
  };
  return (
    <>
      <TextField isRequired {...field('name')} />
      <div class="field-row">
        {isNew && <ApplicationField {...bind('applicationId')} />}
        <SelectField
          options={regionOptions()}
          {...field('region')}
          onChange={(region) => move(region, values.groupType)}
        />
      </div>
      <ChannelFields
        groupType={{ ...field('groupType'), onChange: (type) => move(values.region, type) }}
        periodicity={field('classBPingSlotPeriodicity')}
        scheduling={field('classCSchedulingType')}
        dr={field('dr')}
        frequency={field('frequency')}
      />
      <div class="field-row">
        <TextField
          {...hex}
          isRequired={!isNew}
          hint="The devices need it and both keys."
          {...field('mcAddr')}
        />
        <NumberField
          min={0}
          max={2 ** 32 - 1}
          hint="With the same keys it only rises."
          {...field('fCnt')}
        />
      </div>
      <TextField {...hex} generates="key" isRequired={hasKeys(values)} {...field('mcNwkSKey')} />
      <TextField {...hex} generates="key" isRequired={hasKeys(values)} {...field('mcAppSKey')} />
    </>
  );
}

export function AddGroup({ region, onClose }: { region: Group['region']; onClose: () => void }) {
  const form = useValues<Group>({ ...BLANK, region, dr: usualDr(region, BLANK.groupType) });
  const { values } = form;
  const add = async () => {
    const body = bodyOf(values, randomHex);
    const { id } = await call(api.POST('/api/multicast-groups', { body }));
    go(link(['multicast', id]));
  };
  const options = { application: values.applicationId, ...optionsOf(values, BLANK) };
  const command = tern('multicast add', [values.name || 'NAME'], options);
  return (
    <Dialog title="Add a multicast group" onClose={onClose}>
      <Form submit="Add group" command={command} onSubmit={add} onCancel={onClose}>
        <GroupFields form={form} />
      </Form>
    </Dialog>
  );
}

/** An update without keys keeps them, so the form need not show them. */
function versionOf({ multicastGroup, updatedAt }: Details) {
  return { value: { ...multicastGroup, mcNwkSKey: '', mcAppSKey: '' }, updatedAt };
}

export function EditGroup({ details, onClose }: { details: Details; onClose: () => void }) {
  const route = '/api/multicast-groups/{id}';
  const path = { id: details.multicastGroup.id };
  const edit = useEdit<Group>({
    opened: versionOf(details),
    read: () => call(api.GET(route, { params: { path } })).then(versionOf),
    write: async (group, query) =>
      call(api.PUT(route, { params: { path, query }, body: bodyOf(group, () => '') })),
    labels: LABELS,
  });
  const { values, base } = edit;
  const rename = values.name !== base.name && values.name;
  const command = tern('multicast update', [path.id], { rename, ...optionsOf(values, base) });
  const saved = () => {
    const isLowered = values.fCnt < base.fCnt && !hasKeys(values) && values.mcAddr === base.mcAddr;
    toast(`The group is saved${isLowered ? ', but its counter cannot be lowered' : ''}.`);
    onClose();
  };
  return (
    <Dialog title="Edit the multicast group" onClose={onClose}>
      <EditForm edit={edit} command={command} onSaved={saved} onCancel={onClose}>
        <GroupFields form={edit} />
      </EditForm>
    </Dialog>
  );
}
