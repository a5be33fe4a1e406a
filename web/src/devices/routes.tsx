// The addresses of the device list and of one device.
import type { Route } from '../app/router.ts';
import { DeviceList } from './DeviceList.tsx';
import { DevicePage } from './DevicePage.tsx';
import './devices.css';

export const routes: Route[] = [
  { path: '/devices', view: () => <DeviceList /> },
  { path: '/devices/:devEui', view: (param) => <DevicePage id={param('devEui')} /> },
];
