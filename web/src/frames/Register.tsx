// The button that leads from an unknown gateway or device to its form.
import { Plus } from 'lucide-preact';
import { link } from '../app/router.ts';
import { may } from '../app/session.ts';
import { Button } from '../ui/index.ts';
import type { Frame } from './useFrames.ts';

export function RegisterGateway({ gatewayId }: { gatewayId: string }) {
  const href = link(['gateways', 'new'], { gatewayId });
  return (
    <Button isSmall icon={Plus} href={href} label={`Register gateway ${gatewayId}`}>
      Register
    </Button>
  );
}

/** Returns the button for a frame, or nothing if there is nothing that this user can register. */
export function registerButton({ reason, gatewayId, devEui, fields }: Frame) {
  if (reason === 'unknown_gateway' && gatewayId && may('gateways')) {
    return <RegisterGateway gatewayId={gatewayId} />;
  }
  if (reason !== 'unknown_dev_eui' || !devEui || !may('devices')) return undefined;
  const href = link(['devices', 'new'], { devEui, joinEui: fields?.joinEui ?? undefined });
  return (
    <Button isSmall icon={Plus} href={href} label={`Register device ${devEui}`}>
      Register
    </Button>
  );
}
