// The tabs with the devices and with the own gateways of a multicast group.
import { Cpu } from 'lucide-preact';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { GatewayBadge, GatewayLink, type ListedGateway } from '../gateways/state.tsx';
import { NameLink } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { Ago, type Column, Empty, Hex, Name, pageQuery } from '../ui/index.ts';
import { devicesOf, gatewaysOf, Members, type Membership } from './Members.tsx';
import type { GroupProps } from './Overview.tsx';
import { GATEWAY_NOTES, NoOwnGateways } from './parts.tsx';

const DEVICES: Column<Schema<'DeviceListItem'>>[] = [
  {
    title: 'Name',
    cell: (row) => <NameLink name={row.name} href={link(['devices', row.devEui])} />,
  },
  { title: 'DevEUI', cell: (row) => <Hex value={row.devEui} /> },
  { title: 'Profile', cell: (row) => <Name value={row.deviceProfileName} />, isMinor: true },
  { title: 'Last seen', cell: (row) => <Ago time={row.lastSeenAt} /> },
];

const GATEWAYS: Column<ListedGateway>[] = [
  { title: 'Name', cell: (row) => <GatewayLink gateway={row} /> },
  { title: 'EUI', cell: (row) => <Hex value={row.gatewayId} /> },
  { title: 'State', cell: (row) => <GatewayBadge state={row.state} /> },
];

export function GroupDevices({ group: { id, applicationId, region }, status }: GroupProps) {
  const query = { ...pageQuery(), applicationId, multicastGroupId: id };
  const list = useQuery(
    (signal) => api.GET('/api/devices', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const route = '/api/v1/multicast-groups/{id}/devices';
  const membership: Membership = {
    kind: 'device',
    candidates: devicesOf({ applicationId }),
    change: (verb, devEuis) => {
      const request = { params: { path: { id } }, body: { devEuis } };
      return call(api.POST(verb === 'add' ? route : `${route}/remove`, request));
    },
    command: (verb, euis) => tern(`multicast ${verb}-device`, [id, ...euis]),
    notes: {
      add: `Members must be in ${region}. The server does not send them the address and the keys.`,
      remove: 'A device can read the group’s downlinks for as long as it has the keys.',
    },
  };
  return (
    <Members
      title="Members"
      of={membership}
      canChange={status.canChange}
      query={list}
      columns={DEVICES}
      rowKey={(row) => row.devEui}
      empty={
        <Empty icon={Cpu} title="No members yet">
          The uplinks of the members tell the server which gateways must send.
        </Empty>
      }
    />
  );
}

export function GroupGateways({ group: { id, applicationId }, status }: GroupProps) {
  const query = { ...pageQuery(), multicastGroupId: id };
  const list = useQuery(
    (signal) => api.GET('/api/gateways', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const route = '/api/multicast-groups/{id}/gateways';
  const add = (gatewayId: string) =>
    call(api.POST(route, { params: { path: { id } }, body: { gatewayId } }));
  const remove = (gatewayId: string) =>
    call(api.DELETE(`${route}/{gatewayId}`, { params: { path: { id, gatewayId } } }));
  const membership: Membership = {
    kind: 'gateway',
    candidates: gatewaysOf(applicationId),
    change: (verb, euis) => Promise.all(euis.map(verb === 'add' ? add : remove)),
    command: (verb, euis) => tern(`multicast ${verb}-gateway`, [id, ...euis]),
    notes: GATEWAY_NOTES,
  };
  return (
    <Members
      title="Own gateways"
      of={membership}
      canChange={status.canChange}
      query={list}
      columns={GATEWAYS}
      rowKey={(row) => row.gatewayId}
      empty={<NoOwnGateways />}
    />
  );
}
