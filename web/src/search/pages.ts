// Finds pages by their titles: those of the navigation, and those below them.
import { isAdmin, may, mayChangeDevices } from '../app/session.ts';
import type { Group } from './find.ts';

export type PageEntry = readonly [path: string, label: string, isShown?: boolean];

function subpages(): PageEntry[] {
  return [
    ['/devices/new', 'Add a device', mayChangeDevices()],
    ['/devices/import', 'Import devices', mayChangeDevices()],
    ['/devices/export', 'Export devices', mayChangeDevices()],
    ['/gateways/new', 'Add a gateway', may('gateways')],
    ['/frames?tab=past', 'Past frames'],
    ['/alerts?tab=channels', 'Notifications and recipients', may('tenant')],
    ['/cluster/settings', 'Cluster settings', isAdmin.value],
    ['/cluster/backups', 'Backups', isAdmin.value],
    ['/cluster/doctor', 'Doctor', isAdmin.value],
    ['/cluster/migration', 'Migration from ChirpStack', isAdmin.value],
    ['/mqtt/clients', 'MQTT clients', isAdmin.value],
    ['/mqtt/sessions', 'MQTT sessions', isAdmin.value],
    ['/mqtt/routes', 'MQTT routes', isAdmin.value],
    ['/users/sign-on', 'Single sign-on and second factor', isAdmin.value],
    ['/account', 'Your account and password'],
  ];
}

/** Each word of `text` must begin a word of the title. */
export function findPages(text: string, navigation: readonly PageEntry[]): Group {
  const words = text.toLowerCase().split(/\s+/);
  const hits = [...navigation, ...subpages()]
    .filter(([, , isShown = true]) => isShown)
    .filter(([, label]) => words.every((word) => ` ${label.toLowerCase()}`.includes(` ${word}`)))
    .map(([path, name]) => ({ name, href: `#${path}` }));
  return { title: 'Pages', hits };
}
