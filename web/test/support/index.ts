// Everything that a test of the page needs. login.test.ts shows how it is used.
export { assertAccessible, logInByClick } from './browser.ts';
export type { Login } from './cluster.ts';
export { until } from './env.ts';
export type { TernNode } from './node.ts';
export { pushFrame, type Radio } from './radio.ts';
export type { Site } from './site.ts';
export { type Device, type Gateway, HOSTILE_NAME, newDevice, newGateway } from './site.ts';
export { test, testAlone, type World } from './world.ts';
