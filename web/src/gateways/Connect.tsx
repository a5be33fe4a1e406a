// How a gateway connects: its credentials, and the files or form values for each protocol.
import { Download } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { may } from '../app/session.ts';
import { tern } from '../text/command.ts';
import { dateAndTime } from '../text/format.ts';
import {
  Button,
  Card,
  CheckField,
  Choice,
  Code,
  ConfirmDialog,
  CopyButton,
  Facts,
  Loaded,
  Notice,
} from '../ui/index.ts';
import { ForwarderSettings } from './ForwarderSettings.tsx';
import { useReports } from './queries.ts';

type Config = Schema<'GatewayConfig'>;
type Protocol = Schema<'GatewayProtocol'>;

export const PROTOCOLS: Record<Protocol, string> = {
  UDP: 'Packet forwarder',
  STATION: 'Basics Station',
  MQTT: 'MQTT Forwarder',
};

const CREDENTIALS: Record<Config['credential'], string> = {
  NONE: 'None: whoever knows its EUI can connect as this gateway.',
  TOKEN: 'A token',
  CERTIFICATE: 'A client certificate',
  REVOKED: 'Revoked: nobody can connect as this gateway.',
};

/** A copy from the page would lose the CR LF of a token's file. */
function save({ name, value }: Schema<'SetupItem'>) {
  const href = URL.createObjectURL(new Blob([value], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 10_000);
}

function Setup({ setup, gatewayId }: { setup: Schema<'GatewaySetup'>; gatewayId: string }) {
  if (setup.obstacle)
    return (
      <Notice tone="warning" title="It cannot connect in this way">
        {setup.obstacle}
      </Notice>
    );
  if (setup.protocol === 'UDP') return <ForwarderSettings gatewayId={gatewayId} />;
  const fact = ({ name, value }: Schema<'SetupItem'>) =>
    [
      name,
      <span key={name} class="mono">
        {value} <CopyButton text={value} what={name} />
      </span>,
    ] as const;
  return (
    <>
      <Facts facts={setup.values.map(fact)} />
      {setup.protocol === 'MQTT' &&
        setup.files.map((file) => <Code key={file.name} text={file.value} what={file.name} />)}
      <div class="row">
        {setup.files.map((file) => (
          <Button key={file.name} isSmall icon={Download} onClick={() => save(file)}>
            {file.name}
          </Button>
        ))}
      </div>
    </>
  );
}

interface DialogProps {
  gatewayId: string;
  config: Config;
  onDone: (made?: Config) => void;
  onClose: () => void;
}

function MakeDialog({ gatewayId, config, onDone, onClose }: DialogProps) {
  const [certificate, setCertificate] = useState(false);
  const [byCups, setByCups] = useState(false);
  const hasSome = config.createdAt !== null;
  const replace = hasSome && !byCups;
  const make = async () => {
    const body = { certificate, replace, byCups, host: location.hostname };
    const made = await call(
      api.POST('/api/v1/gateways/{gatewayId}/credentials', {
        params: { path: { gatewayId } },
        body,
      }),
    );
    onDone(byCups ? undefined : made);
  };
  return (
    <ConfirmDialog
      title="New credentials"
      confirm="Make credentials"
      isDangerous={replace}
      command={tern('gateway credentials', [gatewayId], {
        certificate,
        replace,
        'by-cups': byCups,
      })}
      onConfirm={make}
      onClose={onClose}
    >
      <p>
        {byCups
          ? 'The present ones count until the station has fetched and used the new ones.'
          : 'The gateway is disconnected until it has the new ones. UDP cannot carry them.'}
      </p>
      <CheckField
        label="A client certificate instead of a token"
        value={certificate}
        onChange={setCertificate}
      />
      {hasSome && (
        <CheckField label="The station fetches them by CUPS" value={byCups} onChange={setByCups} />
      )}
    </ConfirmDialog>
  );
}

function RevokeDialog({ gatewayId, onDone, onClose }: DialogProps) {
  const [open, setOpen] = useState(false);
  const revoke = async () => {
    await call(
      api.DELETE('/api/v1/gateways/{gatewayId}/credentials', {
        params: { path: { gatewayId }, query: { open } },
      }),
    );
    onDone();
  };
  return (
    <ConfirmDialog
      title="Revoke its credentials?"
      confirm="Revoke credentials"
      command={tern('gateway revoke', [gatewayId], { open })}
      onConfirm={revoke}
      onClose={onClose}
    >
      <p>
        {open
          ? 'Whoever knows its EUI can then connect as this gateway.'
          : 'It is disconnected, and stays shut out until it has new ones.'}
      </p>
      <CheckField label="Ask for no credentials from now on" value={open} onChange={setOpen} />
    </ConfirmDialog>
  );
}

type Subject = Pick<Schema<'Gateway'>, 'gatewayId' | 'tenantId'>;

function Body({ gateway: { gatewayId, tenantId }, config }: { gateway: Subject; config: Config }) {
  const reports = useReports(gatewayId);
  const [chosen, setProtocol] = useState<Protocol>();
  const [dialog, setDialog] = useState<'make' | 'revoke'>();
  const [made, setMade] = useState<Config>();
  // The node that heard it last comes first. UDP cannot carry credentials.
  const takesUdp = (made ?? config).credential === 'NONE';
  const heard = reports.data?.nodes.find((one) => takesUdp || one.protocol !== 'UDP');
  const protocol = chosen ?? heard?.protocol ?? 'STATION';
  const setup = (made ?? config).setups.find((one) => one.protocol === protocol);
  const props = { gatewayId, config, onDone: setMade, onClose: () => setDialog(undefined) };
  const actions = may('gateways', tenantId) && (
    <>
      <Button isSmall onClick={() => setDialog('make')}>
        New credentials
      </Button>
      {config.credential !== 'NONE' && (
        <Button isSmall onClick={() => setDialog('revoke')}>
          Revoke
        </Button>
      )}
    </>
  );
  return (
    <>
      <Card title="Credentials" actions={actions}>
        <p>
          {CREDENTIALS[config.credential]}
          {config.createdAt && `, made ${dateAndTime(config.createdAt)}.`}
        </p>
        {config.waitsForCups && <Notice title="New credentials wait for its next CUPS request" />}
        {made && (
          <Notice tone="warning" title="Save them now">
            The secret is in the values and files below, and is shown only once.
          </Notice>
        )}
        {made?.token && <Code text={made.token} what="the token" />}
      </Card>
      <Card title="Set-up">
        {reports.isLoading ? (
          <div class="skeleton" role="status" aria-label="Loading" />
        ) : (
          <>
            <Choice
              label="Protocol"
              options={Object.entries(PROTOCOLS) as [Protocol, string][]}
              value={protocol}
              onChange={setProtocol}
            />
            {setup && <Setup setup={setup} gatewayId={gatewayId} />}
          </>
        )}
      </Card>
      {dialog === 'make' && <MakeDialog {...props} />}
      {dialog === 'revoke' && <RevokeDialog {...props} />}
    </>
  );
}

export function Connect({ gateway }: { gateway: Subject }) {
  const params = { path: { gatewayId: gateway.gatewayId }, query: { host: location.hostname } };
  const query = useQuery(
    (signal) => api.GET('/api/v1/gateways/{gatewayId}/config', { params, signal }),
    [gateway.gatewayId],
  );
  return <Loaded query={query}>{(config) => <Body gateway={gateway} config={config} />}</Loaded>;
}
