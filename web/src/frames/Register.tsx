// The button that registers an unknown gateway, or asks for the key of an unknown device.
import { link } from '../app/router.ts';
import { may, mayChangeDevices } from '../app/session.ts';
import { RegisterGateway } from '../gateways/UnknownGateways.tsx';
import { Button } from '../ui/index.ts';
import type { Frame } from './useFrames.ts';

/** Returns the button for a frame, or nothing if there is nothing that this user can register. */
export function registerButton({ reason, gatewayId, devEui, fields }: Frame) {
  if (reason === 'unknown_gateway' && gatewayId && may('gateways')) {
    return <RegisterGateway gatewayId={gatewayId} />;
  }
  if (reason !== 'unknown_dev_eui' || !devEui || !mayChangeDevices()) return undefined;
  const href = link(['devices', 'new'], { devEui, joinEui: fields?.joinEui ?? undefined });
  return (
    <Button isSmall href={href} label={`Register device ${devEui}`}>
      Register
    </Button>
  );
}
