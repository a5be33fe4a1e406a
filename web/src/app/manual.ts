// Links into the manual that the node serves. `cargo tidy` checks each section that is named here.
import { root } from '../api/connection.ts';
import { address, match, queryParam } from './router.ts';

/** The first entry that fits a view counts. `*` stands for the view and all views below it. */
const SECTIONS: [view: string, section: string, tab?: string][] = [
  ['/alerts', 'operate/alerts.md#send-alerts-by-email-slack-or-webhook', 'channels'],
  ['/alerts', 'operate/alerts.md#see-and-acknowledge-alerts'],
  ['/frames', 'guides/history.md#view-graphs-and-past-frames', 'past'],
  ['/frames*', 'guides/web.md#inspect-frames'],
  ['/events', 'reference/mqtt.md#events'],
  ['/devices/new', 'guides/devices.md#add-a-device-otaa'],
  ['/devices/import', 'guides/devices.md#bulk-import-devices-from-csv-or-excel'],
  ['/devices/export', 'guides/devices.md#export-devices'],
  ['/devices/:id', 'guides/devices.md#send-a-downlink', 'downlinks'],
  ['/devices/:id', 'guides/regions.md#mac-commands', 'session'],
  ['/*', 'guides/history.md#what-the-graphs-show', 'graphs'],
  ['/devices*', 'guides/devices.md'],
  ['/gateways/:id', 'guides/gateways.md#configure-the-packet-forwarder', 'connect'],
  ['/gateways*', 'guides/gateways.md'],
  ['/multicast*', 'guides/multicast.md'],
  ['/fuota*', 'guides/fuota.md'],
  ['/cluster/backups', 'operate/recovery.md#schedule-backups'],
  ['/cluster/doctor', 'operate/doctor.md'],
  ['/cluster/migration', 'guides/migrate.md#from-chirpstack'],
  ['/cluster/:name', 'operate/tables.md', 'database'],
  ['/cluster*', 'operate/cluster.md'],
  ['/admin/nodes', 'operate/cluster.md'],
  ['/db/cluster', 'guides/coming-from.md'],
  ['/applications/:id', 'guides/integrations.md'],
  ['/applications', 'start/concepts.md#how-devices-are-organized'],
  ['/profiles/:id', 'guides/codecs.md'],
  ['/profiles', 'start/concepts.md#how-devices-are-organized'],
  ['/codecs', 'guides/codecs.md#import-vendors-device-profiles', 'vendors'],
  ['/codecs*', 'guides/codecs.md'],
  ['/integrations*', 'guides/integrations.md'],
  ['/channel-plans*', 'guides/regions.md#channel-plans'],
  ['/join-servers', 'guides/join-servers.md'],
  ['/roaming', 'guides/roaming.md'],
  ['/mqtt', 'reference/mqtt.md#accounts-and-rights'],
  ['/mqtt/routes', 'guides/broker.md#check-routes-between-nodes'],
  ['/mqtt*', 'guides/broker.md#find-slow-clients-and-dropped-messages'],
  ['/tenants*', 'guides/access.md#add-a-tenant'],
  ['/users/sign-on', 'guides/sign-on.md'],
  ['/account', 'guides/sign-on.md#add-a-second-factor'],
  ['/audit', 'operate/audit.md'],
  ['/users*', 'guides/access.md#add-a-user'],
  ['/api-keys', 'guides/access.md#create-an-api-key'],
];

const urlOf = (section: string) => new URL(`manual/${section.replace('.md', '.html')}`, root).href;

export const LOGIN_HELP = urlOf('operate/troubleshooting.md#forgot-the-password');

/** The address of the section about the current view, or of the manual's first page. */
export function currentSection(): string {
  const { path } = address.value;
  const fits = (view: string) =>
    view.endsWith('*') ? path.startsWith(view.slice(0, -1)) : match(view, path);
  const entry = SECTIONS.find(([view, , tab]) => fits(view) && (!tab || tab === queryParam('tab')));
  return urlOf(entry?.[1] ?? '');
}
