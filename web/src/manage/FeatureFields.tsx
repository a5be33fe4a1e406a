// The fields of a device profile for classes B and C, firmware updates, rejoins and relays.
import { usualDr } from '../app/regions.ts';
import { count } from '../text/format.ts';
import { pingSlotText, rejoinCount, rejoinTime } from '../text/radio.ts';
import { CheckField, IndexField, NumberField, SelectField, type useValues } from '../ui/index.ts';
import { PACKAGES, versionNumber } from './packages.ts';
import { type Draft, LABELS, NO_CLASS_B, NO_REJOIN, RELAY_MODES } from './profile.ts';

type Props = { form: ReturnType<typeof useValues<Draft>> };

const TIMEOUT = { min: 0, max: 3600, hint: 'For the acknowledgement of a downlink. 0: 8 s.' };
/** About every six days, or after 1,024 uplinks. */
const FIRST_REJOIN = { maxTimeN: 9, maxCountN: 6 };

export function fieldsOf({ bind }: Props['form']) {
  return <K extends keyof typeof LABELS>(name: K) => ({ label: LABELS[name], ...bind(name) });
}

/** `base` holds the values with which the form opened. */
export function ClassFields({ form, base }: Props & { base: Draft }) {
  const { values, set } = form;
  const field = fieldsOf(form);
  const setClassB = (supportsClassB: boolean) => {
    if (base.supportsClassB) return set({ supportsClassB });
    const classBPingSlotDr = usualDr(values.region, 'CLASS_B');
    set(supportsClassB ? { supportsClassB, classBPingSlotDr } : NO_CLASS_B);
  };
  return (
    <>
      <CheckField
        hint="The devices listen in ping slots. This needs gateways with GPS time."
        {...field('supportsClassB')}
        onChange={setClassB}
      />
      {values.supportsClassB && (
        <>
          <div class="field-row">
            <IndexField
              max={7}
              text={pingSlotText}
              hint="Until a device names its own period."
              {...field('classBPingSlotPeriodicity')}
            />
            <NumberField {...TIMEOUT} {...field('classBTimeout')} />
            <NumberField min={0} max={15} {...field('classBPingSlotDr')} />
            <NumberField min={0} hint="0: the region's" {...field('classBPingSlotFreq')} />
          </div>
          <CheckField
            hint="Otherwise an earlier uplink takes a downlink along."
            {...field('classBDownlinkOnly')}
          />
        </>
      )}
      <CheckField hint="The devices listen all the time." {...field('supportsClassC')} />
      {values.supportsClassC && <NumberField {...TIMEOUT} {...field('classCTimeout')} />}
    </>
  );
}

export function PackageFields({ form: { values, set } }: Props) {
  const packages = values.appLayerParams;
  const bind = <K extends keyof typeof packages>(name: K) => ({
    name,
    value: packages[name],
    onChange: (value: (typeof packages)[K]) =>
      set({ appLayerParams: { ...packages, [name]: value } }),
  });
  return (
    <>
      <p class="muted">An update needs TS004, TS005 and the uplink interval.</p>
      {PACKAGES.map(({ id, title, versions }) => (
        <div key={id} class="field-row">
          <SelectField
            label={`${title} (${id.toUpperCase()})`}
            options={versions.map(
              (name, at) => [name, at ? `Version ${at}` : 'Not implemented'] as const,
            )}
            {...bind(`${id}Version`)}
          />
          <NumberField
            label={`Port of ${id.toUpperCase()}`}
            min={0}
            max={255}
            isDisabled={versionNumber(packages[`${id}Version`]) === 0}
            {...bind(`${id}FPort`)}
          />
        </div>
      ))}
    </>
  );
}

export function RejoinFields({ form: { values, set } }: Props) {
  const { maxTimeN, maxCountN } = values.rejoin;
  const isOn = maxTimeN !== null && maxCountN !== null;
  return (
    <>
      <CheckField
        label="The devices send rejoin-requests"
        value={isOn}
        onChange={(isWanted) => set({ rejoin: isWanted ? FIRST_REJOIN : NO_REJOIN })}
      />
      {isOn && (
        <div class="field-row">
          <IndexField
            label="At least every"
            max={15}
            text={rejoinTime}
            value={maxTimeN}
            onChange={(n) => set({ rejoin: { maxTimeN: n, maxCountN } })}
          />
          <IndexField
            label="Or after"
            max={15}
            text={(n) => count(rejoinCount(n), 'uplink')}
            value={maxCountN}
            onChange={(n) => set({ rejoin: { maxTimeN, maxCountN: n } })}
          />
        </div>
      )}
    </>
  );
}

export function RelayFields({ form }: Props) {
  const { values, set } = form;
  const field = fieldsOf(form);
  const limit = { min: 0, max: 127, hint: '0: eight. 127: no limit.' };
  const modes = Object.entries(RELAY_MODES).map(
    ([mode, [text]]) => [mode as Draft['relayEdActivationMode'], text] as const,
  );
  return (
    <>
      <CheckField
        {...field('isRelay')}
        onChange={(isRelay) => set({ isRelay, relayEnabled: isRelay })}
      />
      {values.isRelay && (
        <>
          <CheckField {...field('relayEnabled')} />
          <div class="field-row">
            <NumberField {...limit} {...field('relayGlobalUplinkLimitReloadRate')} />
            <NumberField {...limit} {...field('relayOverallLimitReloadRate')} />
          </div>
        </>
      )}
      <CheckField {...field('isRelayEd')} />
      {values.isRelayEd && (
        <>
          <SelectField options={modes} {...field('relayEdActivationMode')} />
          <CheckField
            hint="For devices that a gateway hears, but that do not hear the gateway."
            {...field('relayEdRelayOnly')}
          />
        </>
      )}
    </>
  );
}
