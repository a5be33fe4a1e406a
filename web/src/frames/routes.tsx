// The addresses of the live frames and of the event log.
import type { Route } from '../app/router.ts';
import { EventsPage } from './EventsPage.tsx';
import { FramePage } from './FramePage.tsx';
import { LivePage } from './LivePage.tsx';

export const routes: Route[] = [
  { path: '/frames', view: () => <LivePage /> },
  { path: '/frames/:id', view: (param) => <FramePage id={param('id')} /> },
  { path: '/events', view: () => <EventsPage /> },
];
