// The address of the alerts.
import './alerts.css';
import type { Route } from '../app/router.ts';
import { AlertsPage } from './AlertsPage.tsx';

export const routes: Route[] = [{ path: '/alerts', view: () => <AlertsPage /> }];
