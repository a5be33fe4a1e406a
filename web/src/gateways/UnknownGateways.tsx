// Gateways that send to a node without being registered, each with the button that registers it.
import { api, call, type Schema, toApiError } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { link } from '../app/router.ts';
import { may, tenantId, tenants } from '../app/session.ts';
import { count } from '../text/format.ts';
import { Ago, Button, Hex, toast } from '../ui/index.ts';
import { ShortList } from './ShortList.tsx';

type Unknown = Schema<'UnknownGateway'>;

/** The tenant that gets a new gateway, if there is no choice to make. */
function obviousTenant(): string | undefined {
  const allowed = tenants.value.filter((one) => one.canHaveGateways && may('gateways', one.id));
  if (allowed.length === 1) return allowed[0]?.id;
  return allowed.find((one) => one.id === tenantId.value)?.id;
}

/** Registers a gateway under its EUI as name. If a tenant must be chosen, it opens the form. */
export function RegisterGateway({ gatewayId }: { gatewayId: string }) {
  const tenant = obviousTenant();
  const { run, isBusy } = useAction(async () => {
    try {
      const gateway = { gatewayId, name: gatewayId, tenantId: tenant ?? '' };
      await call(api.POST('/api/gateways', { body: { gateway } }));
      toast(`Gateway ${gatewayId} is registered.`);
    } catch (error) {
      toast(toApiError(error).message, 'bad');
    }
  });
  const how = tenant
    ? { onClick: run, isBusy }
    : { href: link(['gateways', 'new'], { gatewayId }) };
  return (
    <Button isSmall label={`Register ${gatewayId}`} {...how}>
      Register
    </Button>
  );
}

export function UnknownGateways({ gateways }: { gateways: readonly Unknown[] }) {
  const since = (one: Unknown) => Date.parse(one.firstSeenAt ?? '') || 0;
  const rows = [...gateways]
    .sort((a, b) => since(b) - since(a))
    .map((one) => ({
      key: one.gatewayId,
      title: <Hex value={one.gatewayId} />,
      note: (
        <>
          {count(one.datagrams, 'datagram')}
          {one.address && ` from ${one.address}`}, the last <Ago time={one.lastSeenAt} />
        </>
      ),
      action: <RegisterGateway gatewayId={one.gatewayId} />,
    }));
  return <ShortList label="Unknown gateways" rows={rows} />;
}
