// The addresses of the multicast groups.
import type { Route } from '../app/router.ts';
import { GroupList } from './GroupList.tsx';
import { GroupPage } from './GroupPage.tsx';
import './multicast.css';

export const routes: Route[] = [
  { path: '/multicast', view: () => <GroupList /> },
  { path: '/multicast/:id', view: (param) => <GroupPage id={param('id')} /> },
];
