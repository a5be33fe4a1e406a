// The form that copies or changes a channel plan.
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { findRegion } from '../app/regions.ts';
import { go, link } from '../app/router.ts';
import { curl } from '../text/command.ts';
import { CheckField, Dialog, Form, NumberField, TextField, toast, useValues } from '../ui/index.ts';
import { hertzOf } from './profile.ts';

export type Plan = Schema<'ChannelPlan'>;

export const LABELS = {
  name: 'Name',
  description: 'Description',
  channels: 'Channels',
  extraChannels: 'Extra channels (MHz)',
  rx1Channels: 'RX1 frequencies (MHz)',
  rx1Delay: 'RX1 delay (s)',
  rx1DrOffset: 'RX1 data rate offset',
  rx2Dr: 'RX2 data rate',
  rx2Frequency: 'RX2 frequency (MHz)',
  uplinkDwellTime: 'Uplinks last at most 400 ms',
  downlinkDwellTime: 'Downlinks last at most 400 ms',
  maxEirp: 'Maximum EIRP (dBm)',
} as const;

export const megahertz = (hertz: readonly number[]) => hertz.map((hz) => hz / 1e6).join(', ');

export const rx1Text = (plan: Plan) =>
  plan.rx1Channels.map((one) => `${one.channel}=${one.frequency / 1e6}`).join(', ');

function draftOf(plan: Plan) {
  return {
    ...plan,
    extraChannels: megahertz(plan.extraChannels),
    rx1Channels: rx1Text(plan),
    rx2Dr: `${plan.rx2Dr ?? ''}`,
    rx2Frequency: plan.rx2Frequency ? megahertz([plan.rx2Frequency]) : '',
    maxEirp: `${plan.maxEirp ?? ''}`,
  };
}
type Draft = ReturnType<typeof draftOf>;

/** A word that is no number becomes `NaN`. */
function planOf(draft: Draft): Plan {
  const numberOf = (text: string) => (text.trim() === '' ? null : Number(text));
  const pairs = draft.rx1Channels
    .split(/[\s,;]+/)
    .filter(Boolean)
    .map((word) => word.split('='));
  return {
    ...draft,
    frequencies: [],
    extraChannels: hertzOf(draft.extraChannels),
    rx1Channels: pairs.map(([channel, mhz]) => ({
      channel: Number(channel),
      frequency: Math.round(Number(mhz) * 1e6),
    })),
    rx2Dr: numberOf(draft.rx2Dr),
    rx2Frequency: hertzOf(draft.rx2Frequency)[0] ?? null,
    maxEirp: numberOf(draft.maxEirp),
  };
}

function Fields({ form: { values, bind } }: { form: ReturnType<typeof useValues<Draft>> }) {
  const field = <K extends keyof typeof LABELS>(name: K) => ({
    label: LABELS[name],
    ...bind(name),
  });
  const usual = { hint: 'Empty: the region’s', isCode: true };
  const region = findRegion(values.region);
  return (
    <>
      {region?.hasFixedPlan ? (
        <TextField hint="Like 8-15+65. Empty: all." isCode {...field('channels')} />
      ) : (
        <>
          <TextField hint="Like 867.1, 867.3" isCode {...field('extraChannels')} />
          <TextField
            hint="By channel, like 0=869.1. Empty: those of the uplinks."
            isCode
            {...field('rx1Channels')}
          />
        </>
      )}
      <div class="field-row">
        <NumberField min={1} max={15} {...field('rx1Delay')} />
        <NumberField min={0} max={7} {...field('rx1DrOffset')} />
      </div>
      <div class="field-row">
        <TextField {...usual} {...field('rx2Dr')} />
        <TextField {...usual} {...field('rx2Frequency')} />
      </div>
      {region?.hasTxParamSetup && (
        <>
          <TextField {...usual} {...field('maxEirp')} />
          <CheckField {...field('uplinkDwellTime')} />
        </>
      )}
      {region?.hasDownlinkDwellTime && <CheckField {...field('downlinkDwellTime')} />}
      <TextField rows={2} {...field('description')} />
    </>
  );
}

export function PlanDialog(props: {
  plan: Plan;
  updatedAt: string | null;
  isCopy: boolean;
  onClose: () => void;
}) {
  const { plan, updatedAt, isCopy, onClose } = props;
  const form = useValues(draftOf({ ...plan, isBuiltIn: false, name: isCopy ? '' : plan.name }));
  const channelPlan = planOf(form.values);
  const body = { channelPlan };
  const save = async () => {
    const { extraChannels, rx1Channels, rx2Dr, rx2Frequency, maxEirp } = channelPlan;
    const numbers = {
      extraChannels,
      rx1Channels: rx1Channels.flatMap(Object.values),
      rx2Dr,
      rx2Frequency,
      maxEirp,
    };
    for (const [name, value] of Object.entries(numbers)) {
      if ([value].flat().some(Number.isNaN))
        throw new Error(`${LABELS[name as keyof typeof numbers]}: write numbers`);
    }
    if (isCopy) {
      const { id } = await call(api.POST('/api/v1/channel-plans', { body }));
      go(link(['channel-plans', id]));
    } else {
      await call(
        api.PUT('/api/v1/channel-plans/{id}', {
          params: { path: { id: plan.name }, query: updatedAt ? { ifUpdatedAt: updatedAt } : {} },
          body,
        }),
      );
      toast('The channel plan is saved. Devices are told after their next uplink.');
    }
    onClose();
  };
  const command = isCopy
    ? curl(root, 'POST', '/api/v1/channel-plans', { body })
    : curl(root, 'PUT', '/api/v1/channel-plans/{id}', { path: { id: plan.name }, body });
  return (
    <Dialog title={`${isCopy ? 'Copy' : 'Edit'} ${plan.name}`} onClose={onClose}>
      <Form
        submit={isCopy ? 'Add plan' : 'Save'}
        command={command}
        onSubmit={save}
        onCancel={onClose}
      >
        {isCopy && <TextField label={LABELS.name} isRequired {...form.bind('name')} />}
        <Fields form={form} />
      </Form>
    </Dialog>
  );
}
