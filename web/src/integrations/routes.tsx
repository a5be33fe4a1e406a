// The addresses of integrations.
import type { Route } from '../app/router.ts';
import { IntegrationPage } from './IntegrationPage.tsx';
import { IntegrationList } from './Integrations.tsx';

export const routes: Route[] = [
  { path: '/integrations', view: () => <IntegrationList /> },
  { path: '/integrations/:id', view: (param) => <IntegrationPage id={param('id')} /> },
];
