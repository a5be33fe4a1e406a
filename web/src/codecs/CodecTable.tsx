// Device profiles with their codecs: all, or those of one model.
import { Braces } from 'lucide-preact';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { tenantId } from '../app/session.ts';
import { ListCard, listQuery, NameLink } from '../manage/parts.tsx';
import { Ago, Badge, Button, type Column, Empty, Name } from '../ui/index.ts';
import { runtimeName } from './codec.ts';

type Row = Schema<'DeviceProfileListItem'>;

/** The list does not name the codec. A script can be large, so it is not polled. */
function Runtime({ id, updatedAt }: Row) {
  const { data, error } = useQuery(
    (signal) => api.GET('/api/device-profiles/{id}', { params: { path: { id } }, signal }),
    [id, updatedAt],
    { everyMs: Number.POSITIVE_INFINITY, keepsPrevious: true },
  );
  const runtime = data?.deviceProfile.payloadCodecRuntime;
  if (!runtime) return <span aria-busy={!error}>{error ? 'unknown' : '…'}</span>;
  return <Badge tone={runtime === 'NONE' ? 'neutral' : 'info'}>{runtimeName(runtime)}</Badge>;
}

const modelOf = (row: Row) => `${row.vendorName} ${row.deviceName} ${row.firmwareVersion}`.trim();

const COLUMNS: Column<Row>[] = [
  {
    title: 'Device profile',
    cell: (row) => <NameLink name={row.name} href={link(['codecs', row.id])} />,
  },
  { title: 'Codec', cell: (row) => <Runtime {...row} /> },
  { title: 'Model', cell: (row) => <Name value={modelOf(row)} />, isMinor: true },
  { title: 'Region', cell: (row) => row.region },
  { title: 'Changed', cell: (row) => <Ago time={row.updatedAt} />, isMinor: true },
];

export function CodecTable({ modelId }: { modelId?: string }) {
  // The API lists vendors and models for all tenants, so their profiles must not be narrowed.
  const query = {
    ...listQuery(),
    deviceId: modelId,
    tenantId: modelId ? undefined : tenantId.value,
  };
  const list = useQuery(
    (signal) => api.GET('/api/device-profiles', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const profiles = <Button href={link(['profiles'])}>Go to the device profiles</Button>;
  return (
    <ListCard
      label="codecs"
      query={list}
      columns={COLUMNS}
      rowKey={(row) => row.id}
      empty={
        <Empty icon={Braces} title="No codecs yet" action={profiles}>
          A codec belongs to a device profile, and there is none yet.
        </Empty>
      }
    />
  );
}
