// The list of multicast groups.
import { Plus, Radio } from 'lucide-preact';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { findRegion } from '../app/regions.ts';
import { link } from '../app/router.ts';
import { mayChangeDevices, tenantId } from '../app/session.ts';
import { ListCard, listQuery, NameLink, useDialog } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { number } from '../text/format.ts';
import { className } from '../text/radio.ts';
import { Button, type Column, Command, Empty, Hex, Name, Page } from '../ui/index.ts';
import { AddGroup } from './GroupForms.tsx';

const COLUMNS: Column<Schema<'MulticastGroupListItem'>>[] = [
  { title: 'Name', cell: (row) => <NameLink name={row.name} href={link(['multicast', row.id])} /> },
  { title: 'Application', cell: (row) => <Name value={row.applicationName} /> },
  { title: 'Type', cell: (row) => <span class="nowrap">{className(row.groupType)}</span> },
  { title: 'Region', cell: (row) => row.region, isMinor: true },
  { title: 'McAddr', cell: (row) => <Hex value={row.mcAddr} />, isMinor: true },
  { title: 'Members', cell: (row) => number(row.deviceCount), kind: 'number' },
  { title: 'Queued', cell: (row) => number(row.queued), kind: 'number' },
];

export function GroupList() {
  const [dialog, open] = useDialog();
  const query = { ...listQuery(), tenantId: tenantId.value };
  const list = useQuery(
    (signal) => api.GET('/api/multicast-groups', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const node = useQuery((signal) => api.GET('/api/v1/node', { signal }), [], {
    everyMs: Number.POSITIVE_INFINITY,
  });
  const region = findRegion(node.data?.region)?.name ?? 'EU868';
  const add = () => open((close) => <AddGroup region={region} onClose={close} />);
  return (
    <Page
      title="Multicast groups"
      subtitle="One downlink for many devices."
      actions={
        mayChangeDevices() && (
          <Button kind="primary" icon={Plus} onClick={add}>
            Add group
          </Button>
        )
      }
    >
      <ListCard
        label="multicast groups"
        query={list}
        columns={COLUMNS}
        rowKey={(row) => row.id}
        empty={
          <Empty icon={Radio} title="No multicast groups yet">
            The members of a group share an address and keys, and listen in class B or C.
          </Empty>
        }
      />
      <Command text={tern('multicast list', [], { search: query.search })} />
      {dialog}
    </Page>
  );
}
