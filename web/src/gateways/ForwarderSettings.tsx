// What to write into a gateway's packet forwarder, so that it sends to this node.
import { api } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { Code, Loaded, Notice } from '../ui/index.ts';

const isLoopback = (host: string) => /^(localhost|127\.[\d.]+|::1)$/.test(host);

/** Splits an address on which the node listens. For "any address" it takes that of the page. */
function endpointOf(listen: string): { host: string; port: number; isLocalOnly: boolean } {
  const colon = listen.lastIndexOf(':');
  const bare = (host: string) => host.replace(/^\[|\]$/g, '');
  const bound = bare(listen.slice(0, colon));
  const host = ['0.0.0.0', '::'].includes(bound) ? bare(location.hostname) : bound;
  return { host, port: Number(listen.slice(colon + 1)), isLocalOnly: isLoopback(bound) };
}

function Settings({ listen, gatewayId }: { listen: string; gatewayId: string | undefined }) {
  const { host, port, isLocalOnly } = endpointOf(listen);
  const settings = {
    gateway_conf: {
      gateway_ID: gatewayId?.toUpperCase(),
      server_address: host,
      serv_port_up: port,
      serv_port_down: port,
    },
  };
  return (
    <>
      <p>
        Point the gateway’s packet forwarder (Semtech UDP) at <code>{host}</code>, port{' '}
        <code>{port}</code>. In its <code>global_conf.json</code> or <code>local_conf.json</code>:
      </p>
      <Code text={JSON.stringify(settings, undefined, 2)} what="the forwarder’s settings" />
      {isLoopback(host) && (
        <p class="muted small">
          {isLocalOnly
            ? 'This node listens for gateways on its own machine only. For a gateway elsewhere, ' +
              'start it on an address that the gateway can reach.'
            : `For a gateway elsewhere, write this machine’s address in place of ${host}.`}
        </p>
      )}
    </>
  );
}

/** Without `gatewayId` the forwarder keeps the EUI that it has. */
export function ForwarderSettings({ gatewayId }: { gatewayId?: string | undefined }) {
  const node = useQuery((signal) => api.GET('/api/v1/node', { signal }), [], {
    everyMs: Number.POSITIVE_INFINITY,
  });
  return (
    <Loaded query={node}>
      {({ listen: { gateways } }) =>
        gateways[0] ? (
          <Settings listen={gateways[0]} gatewayId={gatewayId} />
        ) : (
          <Notice tone="warning" title="This node does not listen for gateways">
            Open the page on another node to see its settings.
          </Notice>
        )
      }
    </Loaded>
  );
}
