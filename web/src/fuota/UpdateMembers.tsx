// The devices of a firmware update with the progress of each, and its own gateways.
import { Cpu } from 'lucide-preact';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { GatewayLink } from '../gateways/state.tsx';
import { NameLink } from '../manage/parts.tsx';
import { devicesOf, gatewaysOf, Members, type Membership } from '../multicast/Members.tsx';
import { GATEWAY_NOTES, NoOwnGateways } from '../multicast/parts.tsx';
import { tern } from '../text/command.ts';
import { count, number, sentence } from '../text/format.ts';
import { Ago, type Column, Empty, Hex, pageQuery } from '../ui/index.ts';
import { type Details, EVERY_MS, StepBadge } from './state.tsx';

type Device = Schema<'FuotaDevice'>;

function reportOf({ errorMsg, fragmentsReceived, fragmentsMissing }: Device): string {
  if (errorMsg) return sentence(errorMsg);
  if (fragmentsReceived === null) return '–';
  const missing = fragmentsMissing ? `, ${number(fragmentsMissing)} missing` : '';
  return `${count(fragmentsReceived, 'fragment')} received${missing}`;
}

function lastAnswerOf(one: Device): string | undefined {
  const times = [
    one.mcGroupSetupCompletedAt,
    one.fragSessionSetupCompletedAt,
    one.mcSessionCompletedAt,
    one.fragStatusCompletedAt,
  ];
  return times
    .filter((time) => time !== null)
    .sort()
    .at(-1);
}

const DEVICES: Column<Device>[] = [
  {
    title: 'Name',
    cell: ({ name, devEui }) => <NameLink name={name || devEui} href={link(['devices', devEui])} />,
  },
  { title: 'DevEUI', cell: (row) => <Hex value={row.devEui} />, isMinor: true },
];

const PROGRESS: Column<Device>[] = [
  { title: 'State', cell: (row) => <StepBadge step={row.step} /> },
  { title: 'Last step', cell: (row) => <Ago time={lastAnswerOf(row)} never="none yet" /> },
  { title: 'Report', cell: reportOf },
];

export function UpdateDevices({
  details: { deployment, startedAt, canChange },
}: {
  details: Details;
}) {
  const { id, applicationId, deviceProfileId } = deployment;
  const route = '/api/fuota-deployments/{id}/devices';
  const params = { path: { id }, query: pageQuery() };
  const list = useQuery((signal) => api.GET(route, { params, signal }), [params], {
    keepsPrevious: true,
    everyMs: EVERY_MS,
  });
  const membership: Membership = {
    kind: 'device',
    candidates: devicesOf({ applicationId, deviceProfileId }),
    change: (verb, devEuis) => {
      const request = { params: { path: { id } }, body: { devEuis } };
      return call(api.POST(verb === 'add' ? route : `${route}/remove`, request));
    },
    command: (verb, euis) => tern(`fuota ${verb}-device`, [id, ...euis]),
    notes: {
      add: 'Each needs its GenAppKey, or in LoRaWAN 1.1 its AppKey.',
      remove: 'A removed device keeps the firmware that it has.',
    },
  };
  return (
    <Members
      title="Devices"
      of={membership}
      canChange={canChange && !startedAt}
      query={list}
      columns={startedAt ? [...DEVICES, ...PROGRESS] : DEVICES}
      rowKey={(row) => row.devEui}
      empty={
        <Empty icon={Cpu} title="No devices yet">
          Devices with the application and the profile of the update can be added.
        </Empty>
      }
    />
  );
}

/** The list of an update has only the EUIs. */
function GatewayName({ gatewayId }: { gatewayId: string }) {
  const { data } = useQuery(
    (signal) => api.GET('/api/gateways/{gatewayId}', { params: { path: { gatewayId } }, signal }),
    [gatewayId],
    { everyMs: Number.POSITIVE_INFINITY },
  );
  return <GatewayLink gateway={data?.gateway ?? { gatewayId, name: gatewayId }} />;
}

const GATEWAYS: Column<Schema<'FuotaGateway'>>[] = [
  { title: 'Name', cell: (row) => <GatewayName gatewayId={row.gatewayId} /> },
  { title: 'EUI', cell: (row) => <Hex value={row.gatewayId} /> },
];

export function UpdateGateways({
  details: { deployment, startedAt, canChange },
}: {
  details: Details;
}) {
  const { id, applicationId } = deployment;
  const route = '/api/fuota-deployments/{id}/gateways';
  const params = { path: { id }, query: pageQuery() };
  const list = useQuery((signal) => api.GET(route, { params, signal }), [params], {
    keepsPrevious: true,
  });
  const membership: Membership = {
    kind: 'gateway',
    candidates: gatewaysOf(applicationId),
    change: (verb, gatewayIds) => {
      const request = { params: { path: { id } }, body: { gatewayIds } };
      return call(api.POST(verb === 'add' ? route : `${route}/remove`, request));
    },
    command: (verb, euis) => tern(`fuota ${verb}-gateway`, [id, ...euis]),
    notes: GATEWAY_NOTES,
  };
  return (
    <Members
      title="Own gateways"
      of={membership}
      canChange={canChange && !startedAt}
      query={list}
      columns={GATEWAYS}
      rowKey={(row) => row.gatewayId}
      empty={<NoOwnGateways />}
    />
  );
}
