// A firmware update as its form holds it, and the request and the options that are made of it.
import { ApiError, type Schema } from '../api/client.ts';
import { option, type Spellings, tagOptions } from '../manage/commands.ts';
import { classOption, schedulingOption } from '../multicast/parts.tsx';
import type { CommandOptions } from '../text/command.ts';
import { count, size, timeSpan } from '../text/format.ts';
import { base64OfHex, hexOfBase64, parseHex } from '../text/hex.ts';
import { digits } from '../ui/index.ts';

type StatusWord = CommandOptions<'fuota add'>['status-request'];
type Deployment = Schema<'FuotaDeployment'>;

/** The descriptor is in hexadecimal, and 0 leaves fragment size and timeout to the server. */
export type Draft = Omit<
  Deployment,
  'payload' | 'calculateMulticastTimeout' | 'calculateFragmentationFragmentSize'
> & { payloadSha256?: string };

/** As on the server. A larger file is not even read. */
const FILE_BYTES_MAX = 1_000_000;
const BEACON_PERIOD_S = 128;

export const LABELS = {
  name: 'Name',
  multicastGroupType: 'Class',
  multicastClassBPingSlotPeriodicity: 'Ping slots',
  multicastClassCSchedulingType: 'Scheduling',
  multicastDr: 'Data rate',
  multicastFrequency: 'Frequency (Hz)',
  multicastTimeout: 'The devices listen for',
  unicastMaxRetryCount: 'Retries of a request',
  fragmentationRedundancyPercentage: 'Redundancy (%)',
  fragmentationFragmentSize: 'Fragment size (bytes)',
  fragmentationSessionIndex: 'FragIndex',
  fragmentationBlockAckDelay: 'Answers spread over',
  fragmentationDescriptor: 'Descriptor',
  requestFragmentationSessionStatus: 'Status request',
  onCompleteSetDeviceTags: 'Tags for updated devices',
} as const;

export const STATUS_REQUESTS: Record<string, { label: string; word: StatusWord }> = {
  AFTER_FRAGMENT_ENQUEUE: { label: 'After the fragments', word: 'after-fragments' },
  AFTER_SESSION_TIMEOUT: { label: 'After the session', word: 'after-session' },
  NO_REQUEST: { label: 'Never', word: 'never' },
};

/** What `tern fuota add` makes without options, but for the data rate. */
export const BLANK: Draft = {
  id: '',
  name: '',
  applicationId: '',
  deviceProfileId: '',
  multicastGroupType: 'CLASS_C',
  multicastClassCSchedulingType: 'DELAY',
  multicastClassBPingSlotPeriodicity: 0,
  multicastDr: 0,
  multicastFrequency: 0,
  multicastTimeout: 0,
  unicastMaxRetryCount: 5,
  fragmentationRedundancyPercentage: 25,
  fragmentationFragmentSize: 0,
  fragmentationSessionIndex: 0,
  fragmentationMatrix: 0,
  fragmentationBlockAckDelay: 0,
  fragmentationDescriptor: '',
  requestFragmentationSessionStatus: 'AFTER_FRAGMENT_ENQUEUE',
  onCompleteSetDeviceTags: {},
};

export const SPELLINGS = {
  multicastGroupType: classOption,
  multicastClassCSchedulingType: schedulingOption,
  multicastClassBPingSlotPeriodicity: option('ping-slot-periodicity'),
  multicastDr: option('dr'),
  multicastFrequency: option('frequency'),
  multicastTimeout: option('session-timeout'),
  unicastMaxRetryCount: option('retries'),
  fragmentationRedundancyPercentage: option('redundancy'),
  fragmentationFragmentSize: option('fragment-size'),
  fragmentationSessionIndex: option('session-index'),
  fragmentationBlockAckDelay: option('block-ack-delay'),
  fragmentationDescriptor: (text) => ({ descriptor: parseHex(text || '00000000', 4) ?? text }),
  requestFragmentationSessionStatus: (name) => ({ 'status-request': STATUS_REQUESTS[name]?.word }),
  onCompleteSetDeviceTags: tagOptions,
} satisfies Spellings<Draft, 'fuota add'>;

export function timeoutText(exponent: number, groupType: string): string {
  if (exponent === 0) return 'As long as needed';
  return timeSpan(2 ** exponent * (groupType === 'CLASS_B' ? BEACON_PERIOD_S : 1));
}

export function draftOf(deployment: Deployment): Draft {
  const {
    payload: _,
    calculateMulticastTimeout,
    calculateFragmentationFragmentSize,
    ...rest
  } = deployment;
  return {
    ...rest,
    multicastTimeout: calculateMulticastTimeout ? 0 : rest.multicastTimeout,
    fragmentationFragmentSize: calculateFragmentationFragmentSize
      ? 0
      : rest.fragmentationFragmentSize,
    fragmentationDescriptor: hexOfBase64(rest.fragmentationDescriptor).replace(/^0+$/, ''),
  };
}

export function bodyOf({ payloadSha256: _, ...draft }: Draft, payload?: string) {
  const fragmentationDescriptor = base64OfHex(parseHex(draft.fragmentationDescriptor) ?? '');
  return { deployment: { ...draft, fragmentationDescriptor, payload } };
}

export function fileProblem(file: File): string | undefined {
  if (file.size > FILE_BYTES_MAX)
    return `the file has ${count(file.size, 'byte')}, and the limit is ${size(FILE_BYTES_MAX)}`;
  return file.size === 0 ? 'the file is empty' : undefined;
}

/** Checks the draft and reads the file. Without a file, the server keeps the one that it has. */
export async function checkedBody(draft: Draft, file: File | undefined) {
  const descriptor = draft.fragmentationDescriptor;
  if (descriptor) digits('fragmentationDescriptor', LABELS.fragmentationDescriptor, descriptor, 4);
  if (!file) return bodyOf(draft);
  const problem = fileProblem(file);
  if (problem) throw new ApiError(400, problem);
  const bytes = new Uint8Array(await file.arrayBuffer());
  return bodyOf(draft, btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')));
}
