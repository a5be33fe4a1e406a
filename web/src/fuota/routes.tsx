// The addresses of the firmware updates, which the API calls FUOTA deployments.
import type { Route } from '../app/router.ts';
import { UpdateList } from './UpdateList.tsx';
import { UpdatePage } from './UpdatePage.tsx';

export const routes: Route[] = [
  { path: '/fuota', view: () => <UpdateList /> },
  { path: '/fuota/:id', view: (param) => <UpdatePage id={param('id')} /> },
];
