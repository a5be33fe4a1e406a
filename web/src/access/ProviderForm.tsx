// The dialog that sets the OpenID provider.
import { Example, Fold } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { Dialog, Form, TextField, useValues } from '../ui/index.ts';
import { changeSettings, type Settings, suggestedUrl } from './settings.ts';

const words = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export function EditProvider({ settings, onClose }: { settings: Settings; onClose: () => void }) {
  const { provider } = settings;
  const { values, bind } = useValues({
    name: provider?.name ?? '',
    issuer: provider?.issuer ?? '',
    clientId: provider?.clientId ?? '',
    clientSecret: '',
    scopes: provider?.scopes.join(' ') ?? 'email profile',
    groupClaims: provider?.groupClaims.join(' ') ?? 'groups roles',
    hostedDomains: provider?.hostedDomains.join(' ') ?? '',
    caCertificate: provider?.caCertificate ?? '',
  });
  const publicUrl = settings.publicUrl || suggestedUrl;
  const fields = {
    ...values,
    clientSecret: values.clientSecret || undefined,
    scopes: words(values.scopes),
    groupClaims: words(values.groupClaims),
    hostedDomains: words(values.hostedDomains),
  };
  const save = () =>
    changeSettings((old) => ({
      ...old,
      publicUrl,
      provider: { ...fields, rules: old.provider?.rules ?? [] },
    })).then(onClose);
  const command = tern('login-settings provider', [], {
    name: values.name,
    issuer: values.issuer,
    'client-id': values.clientId,
    'client-secret': values.clientSecret !== '',
    scopes: fields.scopes.join(),
    'group-claims': fields.groupClaims.join(),
    'hosted-domains': fields.hostedDomains.join(),
    'provider-ca': values.caCertificate && 'ca.pem',
  });
  return (
    <Dialog title="The identity provider" onClose={onClose}>
      <Form submit="Save" command={command} onSubmit={save} onCancel={onClose}>
        <Example
          title="Register this redirect URI there"
          text={`${publicUrl}/api/v1/sign-on/callback`}
        />
        <TextField label="Name" hint="What the login page calls it." isRequired {...bind('name')} />
        <TextField
          label="Issuer"
          placeholder="https://id.example.org/realms/farm"
          isCode
          isRequired
          {...bind('issuer')}
        />
        <TextField label="Client ID" isCode isRequired {...bind('clientId')} />
        <TextField
          label="Client secret"
          hint={provider && 'If this is empty, the stored one stays.'}
          type="password"
          {...bind('clientSecret')}
        />
        <Fold title="Scopes, claims and certificate">
          <TextField label="Scopes beside openid" isCode {...bind('scopes')} />
          <TextField
            label="Claims with groups"
            hint="A dot leads into an object: realm_access.roles."
            isCode
            {...bind('groupClaims')}
          />
          <TextField label="Domains of Google Workspace" isCode {...bind('hostedDomains')} />
          <TextField
            label="Authorities to trust (PEM)"
            isCode
            rows={3}
            {...bind('caCertificate')}
          />
        </Fold>
      </Form>
    </Dialog>
  );
}
