// A device profile as its form holds it, and the names of its fields and values.
import type { Schema } from '../api/client.ts';
import { count } from '../text/format.ts';
import { rejoinCount, rejoinTime } from '../text/radio.ts';
import { option, type Spellings, tagOptions } from './commands.ts';
import { NO_PACKAGES, packageOptions } from './packages.ts';

type Profile = Schema<'DeviceProfile'>;

/** The fields that the form shows. The draft of an edit carries all others along. */
export type Draft = Pick<
  Profile,
  Exclude<keyof typeof LABELS, 'extraChannels' | keyof Optional> | 'tenantId'
> & {
  /** As typed, in MHz. */
  extraChannels: string;
} & Optional;

/** Without these the server takes what fits the version and the region. */
type Optional = {
  [K in 'regParamsRevision' | 'channelPlan' | 'adr' | 'maxDutyCycle']?: Profile[K] | undefined;
};

export const ADR_DEFAULTS: Profile['adr'] = {
  enabled: true,
  margin: 10,
  minDr: 0,
  maxDr: null,
  minNbTrans: 1,
  maxNbTrans: 3,
  minHistory: 6,
  ackLimit: 64,
  ackDelay: 32,
};

export function adrText(adr: Profile['adr']): string {
  if (!adr.enabled) return 'off';
  const rates = `DR${adr.minDr} to ${adr.maxDr === null ? 'the fastest' : `DR${adr.maxDr}`}`;
  return `${adr.margin} dB margin, ${rates}, ${adr.minNbTrans} to ${adr.maxNbTrans} transmissions`;
}

export const NO_REJOIN: Profile['rejoin'] = { maxTimeN: null, maxCountN: null };

export function rejoinText({ maxTimeN, maxCountN }: Profile['rejoin']): string {
  if (maxTimeN === null || maxCountN === null) return '';
  return `every ${rejoinTime(maxTimeN)}, or after ${count(rejoinCount(maxCountN), 'uplink')}`;
}

export const LABELS = {
  name: 'Name',
  description: 'Description',
  region: 'Region',
  macVersion: 'LoRaWAN version',
  supportsOtaa: 'Activation',
  uplinkInterval: 'Uplink interval (s)',
  regParamsRevision: 'Regional parameters',
  channelPlan: 'Channel plan',
  adr: 'ADR',
  maxDutyCycle: 'Duty cycle limit',
  supportsClassB: 'Class B',
  classBTimeout: 'Class B timeout (s)',
  classBPingSlotPeriodicity: 'Ping slots',
  classBPingSlotDr: 'Ping slot data rate',
  classBPingSlotFreq: 'Ping slot frequency (Hz)',
  classBDownlinkOnly: 'Downlinks only in ping slots',
  supportsClassC: 'Class C',
  classCTimeout: 'Class C timeout (s)',
  channels: 'Channels',
  extraChannels: 'Extra channels (MHz)',
  regionConfigId: 'Region configuration',
  rx1Delay: 'RX1 delay (s)',
  deviceStatusReqInterval: 'Status requests a day',
  confirmedTimeout: 'ACK timeout (s)',
  confirmedRetries: 'Retries in class A',
  flushQueueOnActivate: 'Activation empties the queue',
  allowRoaming: 'Roaming',
  localDownlinks: 'Downlinks without a quorum',
  abpRx1Delay: 'Initial RX1 delay (s)',
  abpRx1DrOffset: 'RX1 data rate offset',
  abpRx2Dr: 'RX2 data rate',
  abpRx2Freq: 'RX2 frequency (Hz)',
  appLayerParams: 'Packages',
  rejoin: 'Periodic rejoins',
  isRelay: 'The devices are relays',
  relayEnabled: 'They forward frames',
  relayGlobalUplinkLimitReloadRate: 'Forwarded uplinks an hour',
  relayOverallLimitReloadRate: 'All frames for others an hour',
  isRelayEd: 'The devices can send through a relay',
  relayEdActivationMode: 'They use a relay',
  relayEdRelayOnly: 'Only through a relay',
  tags: 'Tags',
} as const;

export const VERSIONS: Record<Profile['macVersion'], string> = {
  LORAWAN_1_0_0: '1.0.0',
  LORAWAN_1_0_1: '1.0.1',
  LORAWAN_1_0_2: '1.0.2',
  LORAWAN_1_0_3: '1.0.3',
  LORAWAN_1_0_4: '1.0.4',
  LORAWAN_1_1_0: '1.1.0',
};

export const REVISIONS: Record<Profile['regParamsRevision'], string> = {
  A: 'Revision A',
  B: 'Revision B',
  RP002_1_0_0: 'RP002-1.0.0',
  RP002_1_0_1: 'RP002-1.0.1',
  RP002_1_0_2: 'RP002-1.0.2',
  RP002_1_0_3: 'RP002-1.0.3',
  RP002_1_0_4: 'RP002-1.0.4',
  RP002_1_0_5: 'RP002-1.0.5',
};

/** The words of the page, and those of `--relay-mode`. */
export const RELAY_MODES = {
  DISABLE_RELAY_MODE: ['Only if their firmware says so', 'off'],
  ENABLE_RELAY_MODE: ['Always', 'always'],
  DYNAMIC: ['After unanswered uplinks', 'dynamic'],
  END_DEVICE_CONTROLLED: ['As they see fit', 'device'],
} as const satisfies Record<Profile['relayEdActivationMode'], unknown>;

export const activationName = (isOtaa: boolean) => (isOtaa ? 'OTAA' : 'ABP');

/** The settings that hold in one region only. */
export const NO_CHANNELS = {
  channels: '',
  extraChannels: '',
  regionConfigId: '',
  abpRx2Dr: 0,
  abpRx2Freq: 0,
};

export const NO_CLASS_B = {
  supportsClassB: false,
  classBTimeout: 0,
  classBPingSlotPeriodicity: 0,
  classBPingSlotDr: 0,
  classBPingSlotFreq: 0,
  classBDownlinkOnly: false,
};

/** What `tern profile add` makes without options, but for the region. */
export const BLANK: Omit<Draft, 'region'> = {
  ...NO_CHANNELS,
  ...NO_CLASS_B,
  tenantId: '',
  name: '',
  description: '',
  macVersion: 'LORAWAN_1_0_3',
  supportsOtaa: true,
  uplinkInterval: 0,
  rx1Delay: 1,
  deviceStatusReqInterval: 0,
  confirmedTimeout: 0,
  confirmedRetries: 0,
  supportsClassC: false,
  classCTimeout: 0,
  flushQueueOnActivate: false,
  localDownlinks: false,
  allowRoaming: false,
  abpRx1Delay: 0,
  abpRx1DrOffset: 0,
  appLayerParams: NO_PACKAGES,
  rejoin: NO_REJOIN,
  isRelay: false,
  relayEnabled: false,
  relayGlobalUplinkLimitReloadRate: 0,
  relayOverallLimitReloadRate: 0,
  isRelayEd: false,
  relayEdActivationMode: 'DISABLE_RELAY_MODE',
  relayEdRelayOnly: false,
  tags: {},
};

export function spellingsOf(draft: Draft) {
  return {
    description: option('description'),
    region: option('region'),
    macVersion: (version) => ({ 'mac-version': VERSIONS[version] }),
    channels: option('channels'),
    channelPlan: (plan) => (plan ? { 'channel-plan': plan } : undefined),
    regParamsRevision: (revision) => ({ revision }),
    maxDutyCycle: (exponent) => ({ 'max-duty-cycle': exponent }),
    uplinkInterval: option('uplink-interval'),
    // Given alone, `--class-b` takes the region's data rate, and not DR0.
    supportsClassB: (isOn) => ({
      'class-b': String(isOn),
      'ping-slot-dr': isOn && draft.classBPingSlotDr,
    }),
    classBTimeout: option('class-b-timeout'),
    classBPingSlotPeriodicity: option('ping-slot-periodicity'),
    classBPingSlotDr: option('ping-slot-dr'),
    classBPingSlotFreq: option('ping-slot-frequency'),
    classBDownlinkOnly: (isOn) => ({ 'class-b-downlink-only': String(isOn) }),
    appLayerParams: packageOptions,
    rejoin: ({ maxTimeN, maxCountN }) => ({
      'rejoin-max-time': maxTimeN,
      'rejoin-max-count': maxCountN,
      'no-rejoin': maxTimeN === null,
    }),
    // Given alone, `--relay` also switches the forwarding on.
    isRelay: (isOn) => ({ relay: String(isOn), 'relay-enabled': String(draft.relayEnabled) }),
    relayEnabled: (isOn) => ({ 'relay-enabled': String(isOn) }),
    relayGlobalUplinkLimitReloadRate: option('relay-uplinks-per-hour'),
    relayOverallLimitReloadRate: option('relay-frames-per-hour'),
    isRelayEd: (isOn) => ({ 'relay-end-device': String(isOn) }),
    relayEdActivationMode: (mode) => ({ 'relay-mode': RELAY_MODES[mode][1] }),
    relayEdRelayOnly: (isOn) => ({ 'relay-only': String(isOn) }),
    supportsClassC: (isOn) => ({ 'class-c': String(isOn) }),
    allowRoaming: (isOn) => ({ roaming: String(isOn) }),
    localDownlinks: (isOn) => ({ 'local-downlinks': String(isOn) }),
    classCTimeout: option('class-c-timeout'),
    confirmedRetries: option('confirmed-retries'),
    adr: (adr = ADR_DEFAULTS, old = ADR_DEFAULTS) =>
      adr.maxDr === null && old.maxDr !== null
        ? undefined
        : {
            adr: String(adr.enabled),
            'adr-margin': adr.margin,
            'adr-min-dr': adr.minDr,
            'adr-max-dr': adr.maxDr,
            'adr-min-nb-trans': adr.minNbTrans,
            'adr-max-nb-trans': adr.maxNbTrans,
            'adr-min-history': adr.minHistory,
            'adr-ack-limit': adr.ackLimit !== old.ackLimit && adr.ackLimit,
            'adr-ack-delay': adr.ackDelay !== old.ackDelay && adr.ackDelay,
          },
    // Given alone, `--rx1-delay` also moves the delay with which ABP devices start.
    rx1Delay: (delay) => ({
      'rx1-delay': delay,
      'abp-rx1-delay': draft.supportsOtaa ? undefined : draft.abpRx1Delay,
    }),
    abpRx1Delay: option('abp-rx1-delay'),
    deviceStatusReqInterval: option('status-requests'),
    tags: tagOptions,
  } satisfies Spellings<Draft, 'profile update'>;
}

/** Reads "867.1, 867.3" as hertz. A word that is no number becomes `NaN`. */
export function hertzOf(megahertz: string): number[] {
  const words = megahertz.split(/[\s,;]+/).filter(Boolean);
  return words.map((word) => Math.round(Number(word) * 1e6));
}

export function draftOf(profile: Profile): Draft {
  return { ...profile, extraChannels: profile.extraChannels.map((hz) => hz / 1e6).join(', ') };
}

export function bodyOf(draft: Draft): { deviceProfile: Schema<'DeviceProfileInput'> } {
  return { deviceProfile: { ...draft, extraChannels: hertzOf(draft.extraChannels) } };
}
