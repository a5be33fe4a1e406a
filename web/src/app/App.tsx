// The root: the login form, or the view that the address names inside the shell.

import { Bug, Compass, Lock } from 'lucide-preact';
import { useErrorBoundary } from 'preact/hooks';
import { InvitationPage, PasswordLinkPage } from '../access/Links.tsx';
import { routes as access } from '../access/routes.tsx';
import { Enrolment, RecoveryCodes } from '../access/SecondFactor.tsx';
import { routes as alerts } from '../alerts/routes.tsx';
import { needsLogin } from '../api/connection.ts';
import { routes as cluster } from '../cluster/routes.tsx';
import { routes as codecs } from '../codecs/routes.tsx';
import { routes as addDevice } from '../devices/add/routes.tsx';
import { routes as devices } from '../devices/routes.tsx';
import { routes as frames } from '../frames/routes.tsx';
import { routes as fuota } from '../fuota/routes.tsx';
import { routes as gateways } from '../gateways/routes.tsx';
import { routes as files } from '../import/routes.tsx';
import { routes as integrations } from '../integrations/routes.tsx';
import { routes as manage } from '../manage/routes.tsx';
import { routes as mqtt } from '../mqtt/routes.tsx';
import { routes as multicast } from '../multicast/routes.tsx';
import { routes as overview } from '../overview/routes.tsx';
import { Button, Empty, Page, Toasts } from '../ui/index.ts';
import { LoginDialog, LoginPage, Waiting } from './Login.tsx';
import { address, match } from './router.ts';
import { Shell } from './Shell.tsx';
import { isAdmin, profile } from './session.ts';

// `/devices/new` and `/devices/import` stand before `/devices/:devEui`.
const ROUTES = [
  overview,
  alerts,
  frames,
  addDevice,
  files,
  devices,
  gateways,
  multicast,
  fuota,
  cluster,
  access,
  manage,
  codecs,
  integrations,
  mqtt,
].flat();

function View({ path }: { path: string }) {
  const [error] = useErrorBoundary((thrown) => console.error(thrown));
  const home = <Button href="#/">Go to the overview</Button>;
  if (error) {
    return (
      <Page title="This view has failed">
        <Empty icon={Bug} title="This is a bug in Tern" action={home}>
          {String(error)}
        </Empty>
      </Page>
    );
  }
  for (const route of ROUTES) {
    const params = match(route.path, path);
    if (!params) continue;
    if (!route.isForAdmins || isAdmin.value) return route.view((name) => params.get(name) ?? '');
    return (
      <Page title="Not allowed">
        <Empty icon={Lock} title="This page is for administrators of the server" action={home} />
      </Page>
    );
  }
  return (
    <Page title="Not found">
      <Empty icon={Compass} title="There is no page at this address" action={home} />
    </Page>
  );
}

export function App() {
  const { user, needsSecondFactor, isFromProvider = false } = profile.value ?? {};
  const { path } = address.value;
  const invitation = match('/invitation/:token', path)?.get('token');
  const password = match('/password/:token', path)?.get('token');
  if (password) return <PasswordLinkPage token={password} />;
  if (!user && !needsLogin.value) return <Waiting />;
  if (invitation && !needsSecondFactor) return <InvitationPage token={invitation} />;
  if (!user) return <LoginPage />;
  return (
    <>
      {needsSecondFactor ? (
        <Enrolment />
      ) : (
        <Shell>
          <View key={path} path={path} />
        </Shell>
      )}
      {needsLogin.value && <LoginDialog email={user.email} isFromProvider={isFromProvider} />}
      <RecoveryCodes />
      <Toasts />
    </>
  );
}
