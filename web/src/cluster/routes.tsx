// The addresses of the cluster's views.
import './cluster.css';
import type { Route } from '../app/router.ts';
import { BackupsPage } from './BackupsPage.tsx';
import { ClusterPage } from './ClusterPage.tsx';
import { DoctorPage } from './DoctorPage.tsx';
import { MemberPage } from './MemberPage.tsx';
import { MigrationPage } from './MigrationPage.tsx';
import { NodesPage } from './NodesPage.tsx';
import { SettingsPage } from './SettingsPage.tsx';
import { TerminalPage } from './TerminalPage.tsx';

export const routes: Route[] = [
  { path: '/cluster', view: () => <ClusterPage />, isForAdmins: true },
  { path: '/cluster/settings', view: () => <SettingsPage />, isForAdmins: true },
  { path: '/cluster/backups', view: () => <BackupsPage />, isForAdmins: true },
  { path: '/cluster/doctor', view: () => <DoctorPage />, isForAdmins: true },
  { path: '/cluster/migration', view: () => <MigrationPage />, isForAdmins: true },
  {
    path: '/cluster/:name',
    view: (param) => <MemberPage name={param('name')} />,
    isForAdmins: true,
  },
  { path: '/admin/nodes', view: () => <NodesPage />, isForAdmins: true },
  { path: '/db/cluster', view: () => <TerminalPage />, isForAdmins: true },
];
