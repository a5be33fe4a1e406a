// The addresses of the audit log and of the settings of logins.
import type { Route } from '../app/router.ts';
import { AuditPage } from './AuditPage.tsx';
import { LoginSettingsPage } from './LoginSettings.tsx';

export const routes: Route[] = [
  { path: '/audit', view: () => <AuditPage /> },
  { path: '/users/sign-on', view: () => <LoginSettingsPage />, isForAdmins: true },
];
