// What multicast groups and firmware updates share: their channel, gateways and application.
import { RadioTower } from 'lucide-preact';
import { link } from '../app/router.ts';
import { NameLink } from '../manage/parts.tsx';
import { useApplication } from '../manage/queries.ts';
import { pingSlotText } from '../text/radio.ts';
import type { FieldProps } from '../ui/fields.tsx';
import { Empty, IndexField, NumberField, SelectField } from '../ui/index.ts';

const CLASSES = [
  ['CLASS_C', 'C: all the time'],
  ['CLASS_B', 'B: in ping slots'],
] as const;

const SCHEDULING = [
  ['DELAY', 'At once'],
  ['GPS_TIME', 'By GPS time, where there is one'],
] as const;

export const GATEWAY_NOTES = {
  add: 'Only the added gateways then send, one after the other.',
  remove: 'If none is left, the server chooses the gateways.',
};

export const classOption = (groupType: string) =>
  ({ class: groupType === 'CLASS_B' ? 'b' : 'c' }) as const;

export const schedulingOption = (type: string) =>
  ({
    scheduling: type === 'GPS_TIME' ? 'gps-time' : 'delay',
  }) as const;

interface ChannelProps {
  groupType: FieldProps<string>;
  periodicity: FieldProps<number>;
  scheduling: FieldProps<string>;
  dr: FieldProps<number>;
  frequency: FieldProps<number>;
}

export function ChannelFields({ groupType, periodicity, scheduling, dr, frequency }: ChannelProps) {
  return (
    <>
      <div class="field-row">
        <SelectField options={CLASSES} {...groupType} />
        {groupType.value === 'CLASS_B' && (
          <IndexField max={7} text={pingSlotText} {...periodicity} />
        )}
        {groupType.value === 'CLASS_C' && <SelectField options={SCHEDULING} {...scheduling} />}
      </div>
      <div class="field-row">
        <NumberField min={0} max={15} hint="Higher is faster, and reaches less far." {...dr} />
        <NumberField min={0} hint="0: the region's" {...frequency} />
      </div>
    </>
  );
}

export function NoOwnGateways() {
  return (
    <Empty icon={RadioTower} title="The server chooses the gateways">
      It takes a few that together have heard the last uplink of every device.
    </Empty>
  );
}

export function ApplicationLink({ id }: { id: string }) {
  const name = useApplication(id).data?.application.name ?? '…';
  return <NameLink name={name} href={link(['applications', id])} />;
}
