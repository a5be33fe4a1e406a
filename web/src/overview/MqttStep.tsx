// The guide's last step: an MQTT account, and the command that receives readings with it.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { may } from '../app/session.ts';
import { ClientExamples } from '../mqtt/ClientExamples.tsx';
import { tern } from '../text/command.ts';
import { Form, Name, TextField } from '../ui/index.ts';

type Account = Schema<'MqttUserCreated'>;

function Subscribe({ account: { name, password, topic } }: { account: Account }) {
  return (
    <>
      <p>This command prints each reading as it arrives. Its password is shown only now.</p>
      <ClientExamples topic={topic} name={name} password={password} canPublish={false} />
      <p class="muted">
        Any MQTT client will do. The page <a href={link(['mqtt'])}>MQTT</a> has all accounts.
      </p>
    </>
  );
}

interface Props {
  /** The account may read the application of this device. */
  device: Schema<'DeviceSummary'> | undefined;
  account: Account | undefined;
  onMade: (account: Account) => void;
}

export function MqttStep({ device, account, onMade }: Props) {
  const [name, setName] = useState('dashboard');
  if (account) return <Subscribe account={account} />;
  if (!device) return <p class="muted">Add a device first. Its application gets the account.</p>;
  const { applicationId, applicationName, tenantId } = device;
  const make = async () => {
    const body = { mqttUser: { name, applicationId } };
    onMade(await call(api.POST('/api/v1/mqtt-users', { body })));
  };
  return (
    <>
      <p>
        This server is also the MQTT broker. Each reading of the application{' '}
        <Name value={applicationName} isStrong /> is published as JSON, with its payload in base64
        in <code>data</code>, on{' '}
        <code>{`application/${applicationId}/device/DEV_EUI/event/up`}</code>.
      </p>
      {may('devices', tenantId) ? (
        <Form
          submit="Create account"
          command={tern('mqtt-user add', [name], { application: applicationId })}
          onSubmit={make}
        >
          <TextField label="MQTT user" name="name" value={name} onChange={setName} isRequired />
        </Form>
      ) : (
        <p class="muted">An administrator of your tenant can make an MQTT account for you.</p>
      )}
    </>
  );
}
