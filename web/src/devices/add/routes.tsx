// The address of the page that adds a device.
import type { Route } from '../../app/router.ts';
import { AddDevicePage } from './AddDevicePage.tsx';

export const routes: Route[] = [{ path: '/devices/new', view: () => <AddDevicePage /> }];
