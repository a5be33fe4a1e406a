// The simulated thermometer that the guide offers to those who have no hardware.
import { FlaskConical } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { isAdmin, tenantId, tenants } from '../app/session.ts';
import { tern } from '../text/command.ts';
import { Button, ConfirmDialog, Notice } from '../ui/index.ts';

export function SimulationOffer({ hasRegion }: { hasRegion: boolean }) {
  const [isOpen, setOpen] = useState(false);
  const tenant = tenantId.value ?? tenants.value[0]?.id ?? '';
  const start = () => call(api.POST('/api/v1/simulated-device', { body: { tenantId: tenant } }));
  const button = (
    <Button icon={FlaskConical} isDisabled={!hasRegion} onClick={() => setOpen(true)}>
      Simulate a device
    </Button>
  );
  return (
    <>
      <Notice title="No hardware at hand?" action={button}>
        Tern can play a gateway and a thermometer. {!hasRegion && 'Choose your region first.'}
      </Notice>
      {isOpen && (
        <ConfirmDialog
          title="Simulate a device?"
          confirm="Start"
          isDangerous={false}
          command={tern('simulated-device start', [], { tenant })}
          onConfirm={start}
          onClose={() => setOpen(false)}
        >
          <p>
            This registers a gateway, a thermometer, its profile and the application “Simulation”.
            The thermometer sends a reading every ten seconds, until you remove it or the node
            stops.
          </p>
        </ConfirmDialog>
      )}
    </>
  );
}

/** Shown for as long as the device sends. */
export function SimulationNotice() {
  const [isOpen, setOpen] = useState(false);
  const { data } = useQuery((signal) => api.GET('/api/v1/simulated-device', { signal }), [], {
    everyMs: Infinity,
    isEnabled: isAdmin.value,
  });
  if (!data?.isRunning) return null;
  return (
    <>
      <Notice action={<Button onClick={() => setOpen(true)}>Remove it</Button>}>
        A simulated thermometer is sending.
      </Notice>
      {isOpen && (
        <ConfirmDialog
          title="Remove the simulated device?"
          confirm="Remove"
          command={tern('simulated-device stop', [])}
          onConfirm={() => call(api.DELETE('/api/v1/simulated-device'))}
          onClose={() => setOpen(false)}
        >
          <p>The thermometer and its gateway are deleted. The application and the profile stay.</p>
        </ConfirmDialog>
      )}
    </>
  );
}
