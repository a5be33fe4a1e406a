// How people log in: the public URL, who needs a second factor, and the identity provider.
import { api } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { type Open, useDialog } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import {
  Button,
  Card,
  Code,
  ConfirmDialog,
  Facts,
  Form,
  Loaded,
  Name,
  type Options,
  Page,
  SelectField,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { EditProvider } from './ProviderForm.tsx';
import { Rules } from './Rules.tsx';
import { changeSettings, type Settings, suggestedUrl } from './settings.ts';

type Demand = 'nobody' | 'administrators' | 'everybody';
const DEMANDS: Options<Demand> = [
  ['nobody', 'Nobody'],
  ['administrators', 'Administrators'],
  ['everybody', 'Everybody'],
];

function General({ settings: { publicUrl, secondFactor } }: { settings: Settings }) {
  const { values, bind } = useValues({ publicUrl, secondFactor: secondFactor as Demand });
  const save = async () => {
    await changeSettings((old) => ({ ...old, ...values }));
    toast('The settings are saved.');
  };
  const options = { 'public-url': values.publicUrl, 'second-factor': values.secondFactor };
  return (
    <Form submit="Save" command={tern('login-settings set', [], options)} onSubmit={save}>
      <TextField
        label="Public URL"
        hint="Where people open this page. Single sign-on and links in mails need it."
        placeholder={suggestedUrl}
        isCode
        {...bind('publicUrl')}
      />
      <SelectField
        label="A second factor is demanded of"
        hint="Users of the identity provider are asked there."
        options={DEMANDS}
        {...bind('secondFactor')}
      />
    </Form>
  );
}

function RemoveProvider({ onClose }: { onClose: () => void }) {
  return (
    <ConfirmDialog
      title="End single sign-on?"
      confirm="Remove provider"
      command={tern('login-settings remove-provider', [])}
      onConfirm={() => changeSettings((old) => ({ ...old, provider: null }))}
      onClose={onClose}
    >
      <p>Its rules are deleted. Its users stay, but cannot log in.</p>
    </ConfirmDialog>
  );
}

function ProviderCard({ settings, open }: { settings: Settings; open: Open }) {
  const { provider, redirectUri } = settings;
  const actions = (
    <>
      <Button isSmall onClick={() => open((c) => <EditProvider settings={settings} onClose={c} />)}>
        {provider ? 'Edit provider' : 'Add provider'}
      </Button>
      {provider && (
        <Button isSmall onClick={() => open((close) => <RemoveProvider onClose={close} />)}>
          Remove provider
        </Button>
      )}
    </>
  );
  return (
    <Card title="Identity provider" actions={actions}>
      {provider ? (
        <Facts
          facts={[
            ['Name', <Name key="name" value={provider.name} />],
            ['Issuer', <Name key="issuer" value={provider.issuer} />],
            ['Client ID', <Name key="client" value={provider.clientId} />],
            ['Redirect URI', <Code key="uri" text={redirectUri} what="the redirect URI" />],
          ]}
        />
      ) : (
        <p>With OpenID Connect, people log in by Keycloak, Entra ID, Google or another provider.</p>
      )}
    </Card>
  );
}

export function LoginSettingsPage() {
  const [dialog, open] = useDialog();
  const query = useQuery((signal) => api.GET('/api/v1/login-settings', { signal }), []);
  return (
    <Page title="Single sign-on and second factor" parent={['Users', link(['users'])]} isNarrow>
      <Loaded query={query}>
        {(settings) => (
          <>
            <Card title="Logins">
              <General key={settings.publicUrl + settings.secondFactor} settings={settings} />
            </Card>
            <ProviderCard settings={settings} open={open} />
            {settings.provider && <Rules rules={settings.provider.rules} open={open} />}
          </>
        )}
      </Loaded>
      {dialog}
    </Page>
  );
}
