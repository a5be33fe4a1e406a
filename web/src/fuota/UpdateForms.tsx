// The dialogs that add a firmware update, and edit one that has not been started.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { usualDr } from '../app/regions.ts';
import { go, link } from '../app/router.ts';
import { asOperand, commandOf, option } from '../manage/commands.ts';
import { versionNumber } from '../manage/packages.ts';
import { Fold } from '../manage/parts.tsx';
import { useApplication, useProfile } from '../manage/queries.ts';
import { ChannelFields } from '../multicast/parts.tsx';
import { curl } from '../text/command.ts';
import { size, timeSpan } from '../text/format.ts';
import {
  ApplicationField,
  Dialog,
  EditForm,
  FileField,
  Form,
  IndexField,
  Notice,
  NumberField,
  ProfileField,
  SelectField,
  TagsField,
  TextField,
  toast,
  useEdit,
  useValues,
} from '../ui/index.ts';
import {
  BLANK,
  bodyOf,
  checkedBody,
  type Draft,
  draftOf,
  fileProblem,
  LABELS,
  SPELLINGS,
  STATUS_REQUESTS,
  timeoutText,
} from './draft.ts';
import type { Details } from './state.tsx';

/** Stands for the file in a curl line. The server refuses it, because it is no base64. */
const PAYLOAD_PLACEHOLDER = '<the file in base64>';

interface Props {
  form: ReturnType<typeof useValues<Draft>>;
  /** Stands in place of the form's data rate. */
  dr?: { value: number; onChange: (dr: number) => void };
}

function Settings({ form: { values, bind }, dr }: Props) {
  const field = <K extends keyof typeof LABELS>(name: K) => ({
    label: LABELS[name],
    ...bind(name),
  });
  const requests = Object.entries(STATUS_REQUESTS).map(
    ([name, { label }]) => [name, label] as const,
  );
  return (
    <>
      <ChannelFields
        groupType={field('multicastGroupType')}
        periodicity={field('multicastClassBPingSlotPeriodicity')}
        scheduling={field('multicastClassCSchedulingType')}
        dr={{ ...field('multicastDr'), ...dr }}
        frequency={field('multicastFrequency')}
      />
      <NumberField
        min={0}
        max={100}
        hint="Parity fragments, which make up for lost ones."
        {...field('fragmentationRedundancyPercentage')}
      />
      <Fold title="Fragments, requests and tags">
        <div class="field-row">
          <NumberField
            min={0}
            max={255}
            hint="0: the largest that fits"
            {...field('fragmentationFragmentSize')}
          />
          <TextField
            isCode
            placeholder="00000000"
            hint="Tells a device what the file is."
            {...field('fragmentationDescriptor')}
          />
          <NumberField min={0} max={3} {...field('fragmentationSessionIndex')} />
          <IndexField
            max={15}
            text={(n) => timeoutText(n, values.multicastGroupType)}
            {...field('multicastTimeout')}
          />
          <SelectField options={requests} {...field('requestFragmentationSessionStatus')} />
          <IndexField
            max={7}
            text={(n) => timeSpan(2 ** (n + 4))}
            {...field('fragmentationBlockAckDelay')}
          />
          <NumberField min={0} max={32} {...field('unicastMaxRetryCount')} />
        </div>
        <TagsField {...field('onCompleteSetDeviceTags')} />
      </Fold>
    </>
  );
}

function useFirmware(isRequired: boolean) {
  const [file, setFile] = useState<File>();
  const hint = isRequired
    ? 'The devices get its bytes unchanged.'
    : 'Without one, the present file stays.';
  const field = (
    <FileField
      label="Firmware file"
      name="payload"
      isRequired={isRequired}
      hint={file ? size(file.size) : hint}
      error={file && fileProblem(file)}
      value={file}
      onChange={setFile}
    />
  );
  return [file, field] as const;
}

function ProfileAdvice({ profile }: { profile: Schema<'DeviceProfile'> }) {
  const lacks = [
    versionNumber(profile.appLayerParams.ts004Version) === 0 && 'TS004',
    versionNumber(profile.appLayerParams.ts005Version) === 0 && 'TS005',
    profile.uplinkInterval === 0 && 'an uplink interval',
  ].filter((one) => one !== false);
  if (lacks.length === 0) return null;
  return (
    <Notice tone="warning">
      For updates, <a href={link(['profiles', profile.id])}>this profile</a> needs{' '}
      {new Intl.ListFormat('en').format(lacks)}.
    </Notice>
  );
}

export function AddUpdate({ onClose }: { onClose: () => void }) {
  const form = useValues(BLANK);
  const { values, bind } = form;
  const [file, fileField] = useFirmware(true);
  const tenant = useApplication(values.applicationId).data?.application.tenantId;
  const profile = useProfile(values.deviceProfileId).data?.deviceProfile;
  const proposedDr = usualDr(profile?.region ?? '', values.multicastGroupType);
  const [multicastDr = proposedDr, setDr] = useState<number>();
  const draft = { ...values, multicastDr };
  const command = commandOf({
    command: 'fuota add',
    operands: [draft.name || 'NAME', file?.name ?? 'FILE'],
    from: { ...BLANK, multicastDr: proposedDr },
    to: draft,
    spellings: {
      ...SPELLINGS,
      name: asOperand,
      applicationId: option('application'),
      deviceProfileId: option('profile'),
    },
    fallback: curl(root, 'POST', '/api/fuota-deployments', {
      body: bodyOf(draft, PAYLOAD_PLACEHOLDER),
    }),
  });
  const add = async () => {
    const body = await checkedBody(draft, file);
    const { id } = await call(api.POST('/api/fuota-deployments', { body }));
    go(link(['fuota', id]));
  };
  return (
    <Dialog title="Add a firmware update" onClose={onClose}>
      <Form submit="Add update" command={command} onSubmit={add} onCancel={onClose}>
        <TextField label={LABELS.name} isRequired {...bind('name')} />
        {fileField}
        <div class="field-row">
          <ApplicationField {...bind('applicationId')} />
          <ProfileField tenant={tenant} {...bind('deviceProfileId')} />
        </div>
        {profile && <ProfileAdvice profile={profile} />}
        <Settings form={form} dr={{ value: multicastDr, onChange: setDr }} />
        <p class="muted">
          Nothing is sent yet. Next you choose the devices, and see how long it takes.
        </p>
      </Form>
    </Dialog>
  );
}

/** With the hash, another person's new file counts as a conflict. */
function versionOf({ deployment, payloadSha256, updatedAt }: Details) {
  return { value: { ...draftOf(deployment), payloadSha256 }, updatedAt };
}

export function EditUpdate({ details, onClose }: { details: Details; onClose: () => void }) {
  const route = '/api/fuota-deployments/{id}';
  const path = { id: details.deployment.id };
  const [file, fileField] = useFirmware(false);
  const edit = useEdit<Draft>({
    opened: versionOf(details),
    read: () =>
      call(api.GET(route, { params: { path, query: { withoutPayload: true } } })).then(versionOf),
    write: async (draft, query) =>
      call(api.PUT(route, { params: { path, query }, body: await checkedBody(draft, file) })),
    labels: { ...LABELS, payloadSha256: 'SHA-256 of the file' },
  });
  const command = commandOf({
    command: 'fuota update',
    operands: [path.id],
    from: { ...edit.base, file: '' },
    to: { ...edit.values, file: file?.name ?? '' },
    spellings: { ...SPELLINGS, name: option('rename'), file: option('file') },
    fallback: curl(root, 'PUT', '/api/fuota-deployments/{id}', {
      path,
      body: bodyOf(edit.values, file && PAYLOAD_PLACEHOLDER),
    }),
  });
  const saved = () => {
    toast('The update is saved.');
    onClose();
  };
  return (
    <Dialog title="Edit the firmware update" onClose={onClose}>
      <EditForm edit={edit} command={command} onSaved={saved} onCancel={onClose}>
        <TextField label={LABELS.name} isRequired {...edit.bind('name')} />
        {fileField}
        <Settings form={edit} />
      </EditForm>
    </Dialog>
  );
}
