// The addresses of the frames and of the event log.
import type { Route } from '../app/router.ts';
import { EventsPage } from './EventsPage.tsx';
import { FramePage } from './FramePage.tsx';
import { FramesPage } from './FramesPage.tsx';

export const routes: Route[] = [
  { path: '/frames', view: () => <FramesPage /> },
  { path: '/frames/:id', view: (param) => <FramePage id={param('id')} /> },
  { path: '/events', view: () => <EventsPage /> },
];
