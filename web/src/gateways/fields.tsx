// The fields that the forms for a new and for a registered gateway share.
import { LocateFixed } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { PlanField } from '../manage/plans.tsx';
import {
  Button,
  CheckField,
  NumberField,
  type Options,
  SelectField,
  TagsField,
  TextField,
  type useValues,
} from '../ui/index.ts';
import { type Draft, LABELS, positionError } from './draft.ts';
import type { Marker } from './drawing.ts';
import { markersOf } from './GatewayMap.tsx';
import { type Position, parsePosition, positionText } from './location.ts';
import { MapView } from './MapView.tsx';
import { useGateways } from './queries.ts';

type DraftForm = ReturnType<typeof useValues<Draft>>;

const numbered = (length: number, label: (value: number) => string): Options =>
  Array.from({ length }, (_, value) => [String(value), label(value)]);
const EIRPS: Options = [['', 'That of the region'], ...numbered(37, (dbm) => `${dbm} dBm`)];
const RADIOS: Options = [['', 'Default'], ...numbered(4, (chain) => `RF chain ${chain}`)];

interface LocationProps {
  form: DraftForm;
  /** The gateway that is being placed. The map shows the others for orientation. */
  gatewayId: string;
  /** What the gateway's own GPS says. */
  reported?: (Position & { altitude: number }) | undefined;
}

export function LocationFields({
  form: { values, set, bind },
  gatewayId,
  reported,
}: LocationProps) {
  const all = useGateways({}, Number.POSITIVE_INFINITY).data?.result ?? [];
  const others = markersOf(all.filter((one) => one.gatewayId !== gatewayId));
  const [clicked, setClicked] = useState<string>();
  const [isTyping, setTyping] = useState(false);
  const position = parsePosition(values.position);
  const own: Marker[] = position ? [{ ...position, label: values.name, tone: 'info' }] : [];
  const place = (text: string) => set({ position: text, isLocationLocked: text.trim() !== '' });
  const pick = (picked: Position) => {
    setClicked(positionText(picked));
    place(positionText(picked));
  };
  const focus = position ? own : others;
  return (
    <>
      <div class="field-row" onFocusIn={() => setTyping(true)} onFocusOut={() => setTyping(false)}>
        <TextField
          label={LABELS.position}
          placeholder="52.52, 13.405"
          hint="Latitude and longitude, or a click on the map."
          error={isTyping ? undefined : positionError(values)}
          {...bind('position')}
          onChange={place}
        />
        <NumberField label={LABELS.altitude} step="any" {...bind('altitude')} />
      </div>
      <CheckField label={LABELS.isLocationLocked} {...bind('isLocationLocked')} />
      <MapView
        label="Map for choosing the location"
        markers={[...others.map((one): Marker => ({ ...one, tone: 'neutral' })), ...own]}
        // The map must not move under a click.
        focus={clicked === values.position ? [] : focus}
        onPick={pick}
      />
      {reported && positionText(reported) !== values.position && (
        <div class="row">
          <Button
            isSmall
            icon={LocateFixed}
            onClick={() => set({ position: positionText(reported), altitude: reported.altitude })}
          >
            Use the position that the gateway reports
          </Button>
        </div>
      )}
    </>
  );
}

export function MoreFields({ form: { bind } }: { form: DraftForm }) {
  return (
    <>
      <TextField label={LABELS.description} rows={2} {...bind('description')} />
      <div class="field-row">
        <NumberField
          label={LABELS.antennaGain}
          hint="Subtracted from the power."
          step="any"
          {...bind('antennaGain')}
        />
        <SelectField label={LABELS.maxEirp} options={EIRPS} {...bind('maxEirp')} />
        <SelectField label={LABELS.downlinkRfChain} options={RADIOS} {...bind('downlinkRfChain')} />
      </div>
      <PlanField
        hint="With a plan, the gateway sends only to devices of the plan’s region."
        value={bind('channelPlan').value}
        onChange={(name) => bind('channelPlan').onChange(name ?? '')}
      />
      <CheckField
        label={LABELS.enforceDutyCycle}
        hint="Switch it off only where the law sets no limit."
        {...bind('enforceDutyCycle')}
      />
      <NumberField
        label={LABELS.statsInterval}
        hint="The forwarder’s stat_interval. After twice this silence the gateway is offline."
        {...bind('statsInterval')}
      />
      <TextField
        label={LABELS.site}
        hint="The nodes of this site answer the devices that the gateway hears."
        {...bind('site')}
      />
      <TagsField label={LABELS.tags} {...bind('tags')} />
    </>
  );
}
