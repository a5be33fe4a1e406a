// Where the details of an alert are shown.
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { isAdmin } from '../app/session.ts';

type Alert = Schema<'Alert'>;

const GROUPS: Partial<Record<Alert['kind'], string>> = {
  gateway_silent: link(['gateways'], { state: 'OFFLINE' }),
  gateway_not_connected: link(['gateways'], { state: 'NEVER_SEEN' }),
  relay_gateway_silent: link(['gateways']),
  roaming_failing: link(['roaming']),
  relay_unknown_device: link(['devices']),
  device_without_keys: link(['devices'], { state: 'NO_KEYS' }),
  downlinks_failing: link(['frames'], { problems: true }),
  commands_failing: link(['devices']),
  gateway_airtime: link(['gateways']),
  device_silent: link(['devices'], { state: 'SILENT' }),
  battery_low: link(['devices'], { battery: 'LOW' }),
  value_out_of_range: link(['applications']),
  integration_behind: link(['integrations']),
  integration_set_aside: link(['integrations']),
  quota_reached: link(['tenants']),
  codec_failing: link(['codecs']),
  uplinks_refused: link(['frames'], { problems: true }),
  joins_refused: link(['frames'], { tab: 'past', kind: 'join', outcome: 'refused' }),
};

const REMEDIES: Partial<Record<Alert['kind'], string>> = {
  gateway_unknown: 'See the gateways',
  gateway_not_connected: 'Check the gateways',
  roaming_failing: 'See the partners',
  relay_gateway_silent: 'See the relay gateways',
  relay_unknown_device: 'Add the device',
  device_without_keys: 'Enter the keys',
  downlinks_failing: 'See the frames',
  commands_failing: 'See the devices',
  integration_behind: 'Check the integration',
  integration_set_aside: 'See the events',
  codec_failing: 'Mend the codec',
  backup_failed: 'See the backups',
  split_brain: 'See what to do',
  data_dropped: 'Run the doctor',
  audit_behind: 'See the audit log',
  quota_reached: 'See the tenants',
  history_copies: 'See the copies',
};
const SUBJECTS: Record<Alert['subject'], string> = {
  gateway: 'Check the gateway',
  device: 'Open the device',
  group: 'See all',
  node: 'See the node',
  cluster: 'See the cluster',
};

/** The text of the button that leads to `placeOf`. */
export const remedyOf = ({ kind, subject }: Alert) => REMEDIES[kind] ?? SUBJECTS[subject];

/** The page with all problems of a kind. */
export const placeOfKind = (kind: Alert['kind']) => GROUPS[kind];

/** The page with the details. */
export function placeOf({ kind, subject, subjectId, name }: Alert): string | undefined {
  switch (subject) {
    case 'gateway':
      return link(['gateways', subjectId]);
    case 'device':
      return link(['devices', subjectId], { tab: kind.endsWith('_refused') ? 'frames' : '' });
    case 'group':
      return GROUPS[kind];
    case 'node':
      if (kind === 'split_brain' && isAdmin.value) return link(['cluster']);
      return isAdmin.value
        ? link(['cluster', kind === 'backup_failed' ? 'backups' : name])
        : undefined;
    case 'cluster':
      if (kind === 'gateway_unknown') return link(['gateways']);
      if (!isAdmin.value) return undefined;
      if (kind === 'audit_behind') return link(['audit']);
      return link(kind === 'data_dropped' ? ['cluster', 'doctor'] : ['db', 'cluster']);
  }
}
