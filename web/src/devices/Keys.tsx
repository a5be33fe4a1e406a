// The keys and the activation of a device. The page reads a key only when it is asked to show it.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { useProfile } from '../manage/queries.ts';
import { tern } from '../text/command.ts';
import { number } from '../text/format.ts';
import {
  Button,
  Card,
  ConfirmDialog,
  Facts,
  Hex,
  keyFact,
  Loaded,
  Reveal,
  toast,
} from '../ui/index.ts';
import { ActivateDialog } from './ActivateDialog.tsx';
import { type SessionKeys, sessionKeysOf } from './activate.ts';
import { RejoinDialog } from './RejoinDialog.tsx';
import { RootKeysDialog } from './RootKeysDialog.tsx';
import type { Details } from './state.tsx';

const ONCE = Number.POSITIVE_INFINITY;

const isVersion11 = (of: { macVersion: string } | null) => of?.macVersion === 'LORAWAN_1_1_0';

interface Props {
  details: Details;
  /** Whether the device's profile has LoRaWAN 1.1. Its session can still be of 1.0. */
  is11: boolean;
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

function RootKeys({ details, is11 }: Props) {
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
  const facts = ({ nwkKey, appKey, genAppKey = '' }: Partial<Schema<'DeviceKeys'>>) => (
    <Facts
      facts={[
        ...(is11 || appKey
          ? [keyFact('NwkKey', nwkKey), keyFact('AppKey', appKey)]
          : [keyFact('AppKey', nwkKey)]),
        keyFact('GenAppKey', genAppKey),
        ['Joins with', is11 && appKey?.match(/^0*$/) && 'LoRaWAN 1.0, because it has no AppKey'],
        ['Used DevNonces', devNonces > 0 && number(devNonces)],
      ]}
    />
  );
  return (
    <Card
      title="Root keys"
      actions={hasRootKeys && <Reveal what="root keys" isShown={isShown} onChange={setShown} />}
    >
      {!hasRootKeys && (
        <p class="muted">
          {details.hasJoinServer
            ? 'A join server has the root keys, and answers the device’s join-requests.'
            : 'The device has no root key, so it cannot join over the air.'}
        </p>
      )}
      {hasRootKeys &&
        (isShown ? <Loaded query={keys}>{(read) => facts(read.deviceKeys)}</Loaded> : facts({}))}
      <div class="row">
        <Button
          kind={
            !hasRootKeys && !details.hasJoinServer && details.supportsOtaa ? 'primary' : 'plain'
          }
          onClick={() => setDialog('keys')}
        >
          {hasRootKeys ? 'Replace keys' : 'Set keys'}
        </Button>
        {devNonces > 0 && <Button onClick={() => setDialog('nonces')}>Forget DevNonces</Button>}
      </div>
      {dialog === 'keys' && <RootKeysDialog details={details} is11={is11} onClose={close} />}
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
        {details.hasRootKeys || details.hasJoinServer
          ? 'joins again. Many devices do so only after a restart.'
          : 'is activated again.'}
      </p>
    </ConfirmDialog>
  );
}

function Activation({ details, is11 }: Props) {
  const { devEui } = details.device;
  // Like the API, this shows the session of the last join if there is one.
  const newest = details.pendingSession ?? details.session;
  const devAddr = newest?.devAddr;
  const canRejoin = details.hasRootKeys && isVersion11(details.session);
  const [isShown, setShown] = useState(false);
  const [dialog, setDialog] = useState<'activate' | 'rejoin' | 'end'>();
  const close = () => setDialog(undefined);
  const activation = useQuery(
    (signal) =>
      api.GET('/api/devices/{devEui}/activation', { params: { path: { devEui } }, signal }),
    [devEui, devAddr],
    { isEnabled: isShown && devAddr !== undefined },
  );
  const facts = (keys?: SessionKeys | null) => (
    <Facts
      facts={[
        ['DevAddr', <Hex key="address" value={devAddr ?? ''} />],
        ...sessionKeysOf(isVersion11(newest)).map(([name, label]) => keyFact(label, keys?.[name])),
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
        {canRejoin && <Button onClick={() => setDialog('rejoin')}>Force a rejoin</Button>}
        {devAddr && <Button onClick={() => setDialog('end')}>End session</Button>}
      </div>
      {dialog === 'activate' && <ActivateDialog details={details} is11={is11} onClose={close} />}
      {dialog === 'rejoin' && (
        <RejoinDialog devEui={devEui} lastDr={details.session?.dr ?? 0} onClose={close} />
      )}
      {dialog === 'end' && <Deactivate details={details} onClose={close} />}
    </Card>
  );
}

export function Keys({ details }: { details: Details }) {
  const profile = useProfile(details.device.deviceProfileId);
  const props = { details, is11: isVersion11(profile.data?.deviceProfile ?? null) };
  return (
    <Loaded query={profile}>
      {() => (
        <div class="columns">
          {(details.supportsOtaa || details.hasRootKeys) && <RootKeys {...props} />}
          <Activation {...props} />
        </div>
      )}
    </Loaded>
  );
}
