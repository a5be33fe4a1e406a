// The addresses of the broker's accounts, clients, sessions and routes.
import type { Route } from '../app/router.ts';
import { Accounts } from './Accounts.tsx';
import { Clients, Sessions } from './Clients.tsx';
import { RouteTable } from './RouteTable.tsx';

export const routes: Route[] = [
  { path: '/mqtt', view: () => <Accounts /> },
  { path: '/mqtt/clients', view: () => <Clients />, isForAdmins: true },
  { path: '/mqtt/sessions', view: () => <Sessions />, isForAdmins: true },
  { path: '/mqtt/routes', view: () => <RouteTable />, isForAdmins: true },
];
