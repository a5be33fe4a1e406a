// The address of the first page.
import type { Route } from '../app/router.ts';
import { Overview } from './Overview.tsx';

export const routes: Route[] = [{ path: '/', view: () => <Overview /> }];
