// The keys and the activation of a device. The page reads a key only when it is asked to show it.
import { Eye, EyeOff } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { number } from '../text/format.ts';
import { Button, Card, ConfirmDialog, CopyButton, Facts, Hex, Loaded, toast } from '../ui/index.ts';
import { ActivateDialog, RootKeysDialog } from './keyForms.tsx';
import type { Details } from './state.tsx';

const ONCE = Number.POSITIVE_INFINITY;

function keyFact(name: string, value: string | undefined) {
  const shown = (
    <span class="secret">
      <Hex value={value ?? '•'.repeat(16)} />
      {value && <CopyButton text={value} what={`the ${name}`} />}
    </span>
  );
  return [name, value !== '' && shown] as const;
}

function Reveal(props: { what: string; isShown: boolean; onChange: (isShown: boolean) => void }) {
  const { what, isShown, onChange } = props;
  return (
    <Button isSmall icon={isShown ? EyeOff : Eye} onClick={() => onChange(!isShown)}>
      {`${isShown ? 'Hide' : 'Show'} ${what}`}
    </Button>
  );
}

function ForgetNonces({ devEui, onClose }: { devEui: string; onClose: () => void }) {
  const forget = async () => {
    await call(api.DELETE('/api/devices/{devEui}/dev-nonces', { params: { path: { devEui } } }));
    toast('The device may use any DevNonce again');
  };
  return (
    <ConfirmDialog
      title="Forget the used DevNonces"
      confirm="Forget"
      command={tern('device flush-nonces', [devEui])}
      onConfirm={forget}
      onClose={onClose}
    >
      <p>
        A device that was reset can then join again. The server also accepts its old join-requests
        again, if somebody has recorded and repeats them.
      </p>
    </ConfirmDialog>
  );
}

function RootKeys({ details }: { details: Details }) {
  const { hasRootKeys, devNonces } = details;
  const { devEui } = details.device;
  const [isShown, setShown] = useState(false);
  const [dialog, setDialog] = useState<'keys' | 'nonces'>();
  const close = () => setDialog(undefined);
  const keys = useQuery(
    (signal) => api.GET('/api/devices/{devEui}/keys', { params: { path: { devEui } }, signal }),
    [devEui],
    { isEnabled: isShown && hasRootKeys, everyMs: ONCE },
  );
  const facts = ({ nwkKey, appKey }: { nwkKey?: string; appKey?: string }) => (
    <Facts
      facts={[
        ...(appKey
          ? [keyFact('NwkKey', nwkKey), keyFact('AppKey', appKey)]
          : [keyFact('AppKey', nwkKey)]),
        ['Used DevNonces', devNonces > 0 && number(devNonces)],
      ]}
    />
  );
  return (
    <Card
      title="Root key"
      actions={hasRootKeys && <Reveal what="root key" isShown={isShown} onChange={setShown} />}
    >
      {!hasRootKeys && (
        <p class="muted">The device has no AppKey, so it cannot join over the air.</p>
      )}
      {hasRootKeys &&
        (isShown ? <Loaded query={keys}>{(read) => facts(read.deviceKeys)}</Loaded> : facts({}))}
      <div class="row">
        <Button
          kind={!hasRootKeys && details.supportsOtaa ? 'primary' : 'plain'}
          onClick={() => setDialog('keys')}
        >
          {hasRootKeys ? 'Replace AppKey' : 'Set AppKey'}
        </Button>
        {devNonces > 0 && <Button onClick={() => setDialog('nonces')}>Forget DevNonces</Button>}
      </div>
      {dialog === 'keys' && <RootKeysDialog details={details} onClose={close} />}
      {dialog === 'nonces' && <ForgetNonces devEui={devEui} onClose={close} />}
    </Card>
  );
}

function Deactivate({ details, onClose }: { details: Details; onClose: () => void }) {
  const { devEui } = details.device;
  const deactivate = async () => {
    await call(api.DELETE('/api/devices/{devEui}/activation', { params: { path: { devEui } } }));
    toast('The session has ended');
  };
  return (
    <ConfirmDialog
      title="End the session"
      confirm="End session"
      command={tern('device deactivate', [devEui])}
      onConfirm={deactivate}
      onClose={onClose}
    >
      <p>
        The server refuses the uplinks of the device until it{' '}
        {details.hasRootKeys
          ? 'joins again. Many devices do so only after a restart.'
          : 'is activated again.'}
      </p>
    </ConfirmDialog>
  );
}

function Activation({ details }: { details: Details }) {
  const { devEui } = details.device;
  // Like the API, this shows the session of the last join if there is one.
  const devAddr = (details.pendingSession ?? details.session)?.devAddr;
  const [isShown, setShown] = useState(false);
  const [dialog, setDialog] = useState<'activate' | 'end'>();
  const close = () => setDialog(undefined);
  const activation = useQuery(
    (signal) =>
      api.GET('/api/devices/{devEui}/activation', { params: { path: { devEui } }, signal }),
    [devEui, devAddr],
    { isEnabled: isShown && devAddr !== undefined },
  );
  const facts = (keys?: { nwkSEncKey: string; appSKey: string } | null) => (
    <Facts
      facts={[
        ['DevAddr', <Hex key="address" value={devAddr ?? ''} />],
        keyFact('NwkSKey', keys?.nwkSEncKey),
        keyFact('AppSKey', keys?.appSKey),
      ]}
    />
  );
  return (
    <Card
      title="Activation"
      actions={devAddr && <Reveal what="session keys" isShown={isShown} onChange={setShown} />}
    >
      {!devAddr && <p class="muted">The device has no session.</p>}
      {devAddr &&
        (isShown ? (
          <Loaded query={activation}>{(read) => facts(read.deviceActivation)}</Loaded>
        ) : (
          facts()
        ))}
      <div class="row">
        <Button
          kind={!devAddr && !details.supportsOtaa ? 'primary' : 'plain'}
          onClick={() => setDialog('activate')}
        >
          Activate with session keys
        </Button>
        {devAddr && <Button onClick={() => setDialog('end')}>End session</Button>}
      </div>
      {dialog === 'activate' && <ActivateDialog details={details} onClose={close} />}
      {dialog === 'end' && <Deactivate details={details} onClose={close} />}
    </Card>
  );
}

export function Keys({ details }: { details: Details }) {
  return (
    <div class="columns">
      {(details.supportsOtaa || details.hasRootKeys) && <RootKeys details={details} />}
      <Activation details={details} />
    </div>
  );
}
