// The addresses of codecs. A codec has the id of its device profile.
import type { Route } from '../app/router.ts';
import { CodecList, CodecPage } from './Codecs.tsx';

export const routes: Route[] = [
  { path: '/codecs', view: () => <CodecList /> },
  { path: '/codecs/:id', view: (param) => <CodecPage id={param('id')} /> },
];
