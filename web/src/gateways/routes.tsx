// The addresses of the gateways' pages.
import type { Route } from '../app/router.ts';
import { AddGateway } from './AddGateway.tsx';
import { EditGateway } from './EditGateway.tsx';
import { GatewayList } from './GatewayList.tsx';
import { GatewayPage } from './GatewayPage.tsx';

export const routes: Route[] = [
  { path: '/gateways', view: () => <GatewayList /> },
  { path: '/gateways/new', view: () => <AddGateway /> },
  { path: '/gateways/:id', view: (param) => <GatewayPage gatewayId={param('id')} /> },
  { path: '/gateways/:id/edit', view: (param) => <EditGateway gatewayId={param('id')} /> },
];
