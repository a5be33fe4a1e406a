// Where the details of an alert are shown.
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { isAdmin } from '../app/session.ts';

type Alert = Schema<'Alert'>;

const GROUPS: Partial<Record<Alert['kind'], string>> = {
  gateway_silent: link(['gateways'], { state: 'OFFLINE' }),
  gateway_airtime: link(['gateways']),
  device_silent: link(['devices'], { state: 'SILENT' }),
  battery_low: link(['devices'], { battery: 'LOW' }),
  value_out_of_range: link(['applications']),
  integration_behind: link(['integrations']),
  integration_set_aside: link(['integrations']),
  codec_failing: link(['codecs']),
  joins_refused: link(['frames'], { tab: 'past', kind: 'join', outcome: 'refused' }),
};

/** The page with the details. */
export function placeOf({ kind, subject, subjectId, name }: Alert): string | undefined {
  switch (subject) {
    case 'gateway':
      return link(['gateways', subjectId]);
    case 'device':
      return link(['devices', subjectId], { tab: kind === 'joins_refused' ? 'frames' : '' });
    case 'group':
      return GROUPS[kind];
    case 'node':
      return isAdmin.value ? link(['cluster', name]) : undefined;
    case 'cluster':
      return isAdmin.value ? link(['db', 'cluster']) : undefined;
  }
}
