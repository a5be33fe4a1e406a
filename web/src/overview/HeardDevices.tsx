// Devices whose join-requests were refused, each with the reason and the button for its remedy.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { mayChangeDevices } from '../app/session.ts';
import { ShortList } from '../gateways/ShortList.tsx';
import { tern } from '../text/command.ts';
import { count, sentence } from '../text/format.ts';
import { Ago, Button, ConfirmDialog, Hex, Name, toast } from '../ui/index.ts';

type Heard = Schema<'HeardDevice'>;

/** By `reason`: the cause, the button's text, and the part of the device's page that mends it. */
const REFUSALS: Record<string, [cause: string, remedy: string, tab?: string]> = {
  join_mic: ['Its AppKey is not the registered one.', 'Correct the key', 'keys'],
  no_root_key: ['No AppKey is registered for it.', 'Enter the key', 'keys'],
  join_nonce_exhausted: ['Its AppKey has served its last join.', 'Enter a new key', 'keys'],
  join_eui: ['It sends another JoinEUI than is registered.', 'Edit the device'],
  join_not_allowed: ['Its device profile does not allow joins.', 'Edit the device'],
  disabled: ['It is disabled.', 'Edit the device'],
  dev_nonce_used: ['It repeats a DevNonce, as some devices do after a restart.', 'Open the device'],
};

function ForgetNonces({ devEui, name }: { devEui: string; name: string }) {
  const [isOpen, setOpen] = useState(false);
  const forget = async () => {
    await call(api.DELETE('/api/devices/{devEui}/dev-nonces', { params: { path: { devEui } } }));
    toast('The DevNonces are forgotten. The device’s next join will be accepted.');
  };
  return (
    <>
      <Button isSmall label={`Forget its DevNonces: ${name}`} onClick={() => setOpen(true)}>
        Forget its DevNonces
      </Button>
      {isOpen && (
        <ConfirmDialog
          title="Forget the used DevNonces?"
          confirm="Forget them"
          command={tern('device flush-nonces', [devEui])}
          onConfirm={forget}
          onClose={() => setOpen(false)}
        >
          <p>
            <Name value={name} isStrong /> can then join again. The server will also accept a
            recording of one of its earlier join-requests.
          </p>
        </ConfirmDialog>
      )}
    </>
  );
}

export function JoinRemedy({ device }: { device: Heard }) {
  const devEui = device.devEui ?? '';
  const name = device.deviceName ?? devEui;
  if (device.reason === 'dev_nonce_used' && mayChangeDevices()) {
    return <ForgetNonces devEui={devEui} name={name} />;
  }
  const [, remedy, tab] = (mayChangeDevices() && REFUSALS[device.reason]) || [];
  const text = remedy ?? 'See its frames';
  const href = remedy ? link(['devices', devEui], { tab }) : link(['frames'], { devEui });
  return (
    <Button isSmall label={`${text}: ${name}`} href={href}>
      {text}
    </Button>
  );
}

/** A frame counts once for each node that has received it. */
function TimesHeard({ device }: { device: Heard }) {
  return (
    <>
      heard {count(device.frames, 'time')}, last <Ago time={device.lastSeenAt} />
    </>
  );
}

export function causeOf({ reason, verdict, remedy }: Heard): string {
  return REFUSALS[reason]?.[0] ?? sentence(remedy ? `${verdict}: ${remedy}` : verdict);
}

export function RefusedJoins({ devices }: { devices: readonly Heard[] }) {
  const row = (one: Heard) => ({
    key: one.devEui ?? '',
    title: <Name value={one.deviceName ?? one.devEui ?? ''} isStrong />,
    note: (
      <>
        {causeOf(one)} <TimesHeard device={one} />.
      </>
    ),
    action: <JoinRemedy device={one} />,
  });
  return <ShortList label="Refused joins" rows={devices.map(row)} />;
}

export function UnknownDevices({ devices }: { devices: readonly Heard[] }) {
  const row = (one: Heard) => {
    const [devEui, joinEui] = [one.devEui ?? '', one.joinEui ?? ''];
    const href = link(['devices', 'new'], { devEui, joinEui });
    return {
      key: devEui,
      title: <Hex value={devEui} />,
      note: (
        <>
          {one.reason !== 'unknown_dev_eui' && `${causeOf(one)} `}
          <TimesHeard device={one} />
          {one.rssi !== null && ` at ${one.rssi} dBm`}
        </>
      ),
      action: mayChangeDevices() && (
        <Button isSmall label={`Register ${devEui}`} href={href}>
          Register
        </Button>
      ),
    };
  };
  return <ShortList label="Unknown devices" rows={devices.map(row)} />;
}
