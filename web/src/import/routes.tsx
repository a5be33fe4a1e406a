// The addresses of the import and the export of devices.
import type { Route } from '../app/router.ts';
import { ExportPage } from './ExportPage.tsx';
import { ImportPage } from './ImportPage.tsx';

export const routes: Route[] = [
  { path: '/devices/import', view: () => <ImportPage /> },
  { path: '/devices/export', view: () => <ExportPage /> },
];
