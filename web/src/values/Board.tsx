// What the devices of an application measure: their latest values, a graph and a map.
import { Thermometer } from 'lucide-preact';
import { useMemo } from 'preact/hooks';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { STATES } from '../devices/state.tsx';
import type { Marker } from '../gateways/drawing.ts';
import { MapView } from '../gateways/MapView.tsx';
import { NameLink } from '../manage/parts.tsx';
import { share } from '../text/format.ts';
import {
  Ago,
  Button,
  Card,
  type Column,
  Empty,
  Loaded,
  Pager,
  pageQuery,
  Table,
} from '../ui/index.ts';
import { Comparison } from './Comparison.tsx';
import { useValuesOf } from './queries.ts';
import { valueColumns } from './value.tsx';

type Device = Schema<'DeviceSummary'>;

const COLUMNS_MAX = 6;
const MAPPED_MAX = 1_000;

const NAME: Column<Device> = {
  title: 'Device',
  cell: (one) => <NameLink name={one.name} href={link(['devices', one.devEui])} />,
};
const SEEN: Column<Device> = { title: 'Last seen', cell: (one) => <Ago time={one.lastSeenAt} /> };

function markerOf({ position, name, state, devEui }: Device): Marker[] {
  const href = link(['devices', devEui]);
  return position ? [{ ...position, label: name, tone: STATES[state][1], href }] : [];
}

function DeviceMap({ applicationId }: { applicationId: string }) {
  const query = { applicationId, limit: MAPPED_MAX };
  const { data } = useQuery(
    (signal) => api.GET('/api/v1/devices', { params: { query }, signal }),
    [query],
    { everyMs: 30_000 },
  );
  const markers = useMemo(() => data?.result.flatMap(markerOf) ?? [], [data]);
  if (!data || markers.length === 0) return null;
  const note = <span class="muted small">{`${share(markers.length, data.totalCount)} shown`}</span>;
  return (
    <Card title="Map" isFlush actions={markers.length < data.totalCount && note}>
      <div class="gateway-map">
        <MapView label="Map of the devices" markers={markers} focus={markers} />
      </div>
    </Card>
  );
}

function NoValues() {
  const codecs = <Button href={link(['codecs'])}>Choose a codec</Button>;
  return (
    <Empty icon={Thermometer} title="No values yet" action={codecs}>
      They appear with the next uplink of a device whose profile has a payload codec.
    </Empty>
  );
}

export function Board({ applicationId }: { applicationId: string }) {
  const list = useValuesOf({ applicationId }, pageQuery());
  const devices = list.data?.result ?? [];
  const total = list.data?.totalCount ?? 0;
  if (list.data && total === 0) return null;
  const values = valueColumns(devices, COLUMNS_MAX);
  return (
    <>
      <Card title="Latest values" isFlush>
        <Loaded query={list}>
          {() => (
            <>
              <Table
                label="Latest values"
                columns={[NAME, ...values, SEEN]}
                rows={values.length > 0 ? devices : []}
                rowKey={(one) => one.devEui}
                empty={<NoValues />}
              />
              <Pager total={total} />
            </>
          )}
        </Loaded>
      </Card>
      <Comparison devices={devices} />
      <DeviceMap applicationId={applicationId} />
    </>
  );
}
