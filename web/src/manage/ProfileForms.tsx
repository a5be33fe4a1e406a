// The dialogs that add and edit a device profile: the few fields that matter, and the rest folded.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { findRegion, regionOptions, usualDr } from '../app/regions.ts';
import { go, link } from '../app/router.ts';
import { isAdmin } from '../app/session.ts';
import { curl } from '../text/command.ts';
import {
  CheckField,
  Dialog,
  EditForm,
  Form,
  NumberField,
  SelectField,
  TagsField,
  TenantField,
  TextField,
  toast,
  useEdit,
  useValues,
} from '../ui/index.ts';
import { asOperand, commandOf, option } from './commands.ts';
import {
  ClassFields,
  fieldsOf,
  PackageFields,
  RejoinFields,
  RelayFields,
} from './FeatureFields.tsx';
import { packagesText } from './packages.ts';
import { Fold, tenantName } from './parts.tsx';
import { PlanField } from './plans.tsx';
import {
  ADR_DEFAULTS,
  activationName,
  adrText,
  BLANK,
  bodyOf,
  type Draft,
  draftOf,
  hertzOf,
  LABELS,
  NO_CHANNELS,
  NO_REJOIN,
  REVISIONS,
  rejoinText,
  spellingsOf,
  VERSIONS,
} from './profile.ts';

/** `base` holds the values with which the form opened. */
type Props = { form: ReturnType<typeof useValues<Draft>>; base: Draft };

const entries = <K extends string>(names: Record<K, string>) =>
  Object.entries(names) as [K, string][];

const hasBadChannel = (draft: Draft) => !hertzOf(draft.extraChannels).every(Number.isFinite);

function RadioFields({ form, base }: Props) {
  const { values, set } = form;
  const field = fieldsOf(form);
  const revisions = base.regParamsRevision ? [] : [['', 'As the version has it'] as const];
  return (
    <>
      <PlanField
        region={values.region}
        hint="Other channels or another RX1 delay below end the link to the plan."
        value={values.channelPlan}
        hasDefault={base.channelPlan === undefined}
        onChange={(channelPlan) => set({ channelPlan })}
      />
      {findRegion(values.region)?.hasFixedPlan ? (
        <TextField hint="Like 8-15+65. Empty: the server's." isCode {...field('channels')} />
      ) : (
        <TextField
          hint="Up to five, like 867.1, 867.3"
          error={hasBadChannel(values) ? 'write numbers, like 867.1, 867.3' : undefined}
          isCode
          {...field('extraChannels')}
        />
      )}
      {base.regionConfigId && <TextField isCode {...field('regionConfigId')} />}
      <div class="field-row">
        <SelectField
          label={LABELS.regParamsRevision}
          options={[...revisions, ...entries(REVISIONS)]}
          value={values.regParamsRevision ?? ''}
          onChange={(revision) => set({ regParamsRevision: revision || undefined })}
        />
        <NumberField min={1} max={15} {...field('rx1Delay')} />
      </div>
      {!values.supportsOtaa && (
        <div class="field-row">
          <NumberField min={0} max={15} hint="0: the RX1 delay" {...field('abpRx1Delay')} />
          <NumberField min={0} max={7} {...field('abpRx1DrOffset')} />
          <NumberField min={0} max={15} {...field('abpRx2Dr')} />
          <NumberField min={0} hint="0: the region's" {...field('abpRx2Freq')} />
        </div>
      )}
    </>
  );
}

function AdrFields({ form: { values, set } }: Pick<Props, 'form'>) {
  const adr = values.adr ?? ADR_DEFAULTS;
  const bind = <K extends keyof typeof adr>(name: K) => ({
    value: adr[name],
    onChange: (value: (typeof adr)[K]) => set({ adr: { ...adr, [name]: value } }),
  });
  const rates = [0, 1, 2, 3, 4, 5, 6, 7].map((dr) => [`${dr}`, `DR${dr}`] as const);
  return (
    <>
      <CheckField label="The server steers data rate and power" {...bind('enabled')} />
      <div class="field-row">
        <NumberField label="Margin (dB)" min={0} max={30} {...bind('margin')} />
        <NumberField label="Slowest data rate" min={0} max={7} {...bind('minDr')} />
        <SelectField
          label="Fastest data rate"
          options={[['', 'Any'] as const, ...rates]}
          value={`${adr.maxDr ?? ''}`}
          onChange={(dr) => bind('maxDr').onChange(dr === '' ? null : Number(dr))}
        />
      </div>
      <div class="field-row">
        <NumberField label="Fewest transmissions" min={1} max={15} {...bind('minNbTrans')} />
        <NumberField label="Most transmissions" min={1} max={15} {...bind('maxNbTrans')} />
        <NumberField label="Uplinks before a step" min={1} max={20} {...bind('minHistory')} />
      </div>
      {(values.macVersion === 'LORAWAN_1_1_0' ||
        adr.ackLimit !== ADR_DEFAULTS.ackLimit ||
        adr.ackDelay !== ADR_DEFAULTS.ackDelay) && (
        <div class="field-row">
          <NumberField label="ADR_ACK_LIMIT" hint="A power of two" min={1} {...bind('ackLimit')} />
          <NumberField label="ADR_ACK_DELAY" hint="A power of two" min={1} {...bind('ackDelay')} />
        </div>
      )}
      <NumberField
        label={LABELS.maxDutyCycle}
        hint="A device sends for at most 1 / 2ⁿ of the time. 0: no limit."
        min={0}
        max={15}
        value={values.maxDutyCycle ?? 0}
        onChange={(maxDutyCycle) => set({ maxDutyCycle })}
      />
    </>
  );
}

/** The settings that hold in one region only are reset, or restored for the region of `base`. */
function inRegion(region: Draft['region'], values: Draft, base: Draft): Partial<Draft> {
  const isBase = region === base.region;
  const { channels, extraChannels, regionConfigId, abpRx2Dr, abpRx2Freq } = isBase
    ? base
    : NO_CHANNELS;
  const channelPlan = isBase ? base.channelPlan : undefined;
  const radio = {
    region,
    channelPlan,
    channels,
    extraChannels,
    regionConfigId,
    abpRx2Dr,
    abpRx2Freq,
  };
  if (!values.supportsClassB) return radio;
  const usual = { classBPingSlotDr: usualDr(region, 'CLASS_B'), classBPingSlotFreq: 0 };
  const { classBPingSlotDr, classBPingSlotFreq } = isBase && base.supportsClassB ? base : usual;
  return { ...radio, classBPingSlotDr, classBPingSlotFreq };
}

function ProfileFields({ form, base }: Props) {
  const { values, set } = form;
  const field = fieldsOf(form);
  const setVersion = (macVersion: Draft['macVersion']) =>
    set({ macVersion, rejoin: macVersion === 'LORAWAN_1_1_0' ? base.rejoin : NO_REJOIN });
  return (
    <>
      <TextField isRequired {...field('name')} />
      <div class="field-row">
        <SelectField
          options={regionOptions()}
          {...field('region')}
          onChange={(region) => set(inRegion(region, values, base))}
        />
        <SelectField options={entries(VERSIONS)} {...field('macVersion')} onChange={setVersion} />
      </div>
      <div class="field-row">
        <SelectField
          label={LABELS.supportsOtaa}
          hint="The data sheet says which."
          options={entries({ OTAA: 'Over the air (OTAA)', ABP: 'By personalisation (ABP)' })}
          value={activationName(values.supportsOtaa)}
          onChange={(name) => set({ supportsOtaa: name === 'OTAA' })}
        />
        <NumberField
          min={0}
          hint="A device counts as silent after three intervals, or with 0 after a day."
          {...field('uplinkInterval')}
        />
      </div>
      <Fold title="Channels and receive windows">
        <RadioFields form={form} base={base} />
      </Fold>
      <Fold title="Adaptive data rate">
        <AdrFields form={form} />
      </Fold>
      <Fold title="Classes B and C">
        <ClassFields form={form} base={base} />
      </Fold>
      <Fold title="Relays">
        <RelayFields form={form} />
      </Fold>
      <Fold title="Firmware updates">
        <PackageFields form={form} />
      </Fold>
      {values.macVersion === 'LORAWAN_1_1_0' && (
        <Fold title={LABELS.rejoin}>
          <RejoinFields form={form} />
        </Fold>
      )}
      <Fold title="Battery, downlinks, description and tags">
        <div class="field-row">
          <NumberField
            min={0}
            hint="For battery level and link margin. 0: none."
            {...field('deviceStatusReqInterval')}
          />
          <NumberField min={0} hint="0: until the next uplink" {...field('confirmedTimeout')} />
          <NumberField
            min={0}
            max={3}
            hint="Of a confirmed downlink."
            {...field('confirmedRetries')}
          />
        </div>
        <CheckField {...field('flushQueueOnActivate')} />
        <CheckField hint="A node that is cut off still sends them." {...field('localDownlinks')} />
        <CheckField
          hint="Its devices may use the gateways of partners."
          {...field('allowRoaming')}
        />
        <TextField rows={2} {...field('description')} />
        <TagsField hint="Every event of its devices carries them." {...field('tags')} />
      </Fold>
    </>
  );
}

function OwnerField({ bind }: Pick<Props['form'], 'bind'>) {
  const [isShared, setShared] = useState(false);
  const owner = bind('tenantId');
  const share = (value: boolean) => {
    setShared(value);
    owner.onChange('');
  };
  return (
    <>
      {!isShared && <TenantField right="devices" {...owner} />}
      {isAdmin.value && (
        <CheckField
          label="Shared by all tenants"
          hint="They can all use it, and read its codec."
          value={isShared}
          onChange={share}
        />
      )}
    </>
  );
}

export function AddProfile({ region, onClose }: { region: Draft['region']; onClose: () => void }) {
  const base: Draft = { ...BLANK, region };
  const form = useValues({ ...base, tenantId: '' });
  const { values } = form;
  const body = bodyOf(values);
  // The command always names the region, because a server may have no default one.
  const from: Draft = { ...BLANK, region: values.region === 'EU868' ? 'US915' : 'EU868' };
  const command = commandOf({
    command: 'profile add',
    operands: [values.name || 'NAME'],
    from,
    to: values,
    spellings: {
      ...spellingsOf(values),
      name: asOperand,
      tenantId: (id) => ({ tenant: tenantName(id) }),
      supportsOtaa: () => ({ abp: true }),
    },
    fallback: curl(root, 'POST', '/api/device-profiles', { body }),
  });
  const add = async () => {
    const { id } = await call(api.POST('/api/device-profiles', { body }));
    go(link(['profiles', id]));
  };
  const props = { command, isDisabled: hasBadChannel(values), onCancel: onClose };
  return (
    <Dialog title="Add a device profile" onClose={onClose}>
      <Form submit="Add profile" onSubmit={add} {...props}>
        <OwnerField bind={form.bind} />
        <ProfileFields form={form} base={base} />
      </Form>
    </Dialog>
  );
}

type Details = Schema<'DeviceProfileDetails'>;

function versionOf({ deviceProfile, updatedAt }: Details) {
  return { value: draftOf(deviceProfile), updatedAt };
}

function valueName(name: keyof Draft, draft: Draft): string | undefined {
  if (name === 'supportsOtaa') return activationName(draft.supportsOtaa);
  if (name === 'appLayerParams') return packagesText(draft.appLayerParams);
  if (name === 'rejoin') return rejoinText(draft.rejoin);
  if (name === 'adr') return draft.adr && adrText(draft.adr);
  return name === 'macVersion' ? VERSIONS[draft.macVersion] : undefined;
}

export function EditProfile({ details, onClose }: { details: Details; onClose: () => void }) {
  const path = { id: details.deviceProfile.id };
  const edit = useEdit({
    opened: versionOf(details),
    read: () => call(api.GET('/api/device-profiles/{id}', { params: { path } })).then(versionOf),
    write: (draft, query) =>
      call(api.PUT('/api/device-profiles/{id}', { params: { path, query }, body: bodyOf(draft) })),
    labels: LABELS,
    show: valueName,
  });
  const command = commandOf({
    command: 'profile update',
    operands: [path.id],
    from: edit.base,
    to: edit.values,
    spellings: { ...spellingsOf(edit.values), name: option('rename') },
    fallback: curl(root, 'PUT', '/api/device-profiles/{id}', { path, body: bodyOf(edit.values) }),
  });
  const saved = () => {
    toast('The device profile is saved.');
    onClose();
  };
  const props = { command, isDisabled: hasBadChannel(edit.values), onCancel: onClose };
  return (
    <Dialog title="Edit the device profile" onClose={onClose}>
      <EditForm edit={edit} onSaved={saved} {...props}>
        <ProfileFields form={edit} base={edit.base} />
      </EditForm>
    </Dialog>
  );
}
