// The list of firmware updates.
import { HardDriveDownload, Plus } from 'lucide-preact';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { mayChangeDevices, tenantId } from '../app/session.ts';
import { ListCard, listQuery, NameLink, useDialog } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { share } from '../text/format.ts';
import { Ago, Button, type Column, Command, Empty, Name, Page } from '../ui/index.ts';
import { UpdateBadge } from './state.tsx';
import { AddUpdate } from './UpdateForms.tsx';

const COLUMNS: Column<Schema<'FuotaDeploymentListItem'>>[] = [
  { title: 'Name', cell: (row) => <NameLink name={row.name} href={link(['fuota', row.id])} /> },
  { title: 'State', cell: (row) => <UpdateBadge progress={row.progress} /> },
  { title: 'Application', cell: (row) => <Name value={row.applicationName} />, isMinor: true },
  {
    title: 'Devices completed',
    cell: ({ progress }) => share(progress.devicesCompleted, progress.deviceCount),
  },
  { title: 'Start', cell: (row) => <Ago time={row.startedAt} never="–" />, isMinor: true },
  {
    title: 'End',
    cell: (row) => <Ago time={row.completedAt ?? row.progress.expectedEndAt} never="–" />,
  },
];

export function UpdateList() {
  const [dialog, open] = useDialog();
  const query = { ...listQuery(), tenantId: tenantId.value };
  const list = useQuery(
    (signal) => api.GET('/api/fuota-deployments', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const add = () => open((close) => <AddUpdate onClose={close} />);
  return (
    <Page
      title="Firmware updates"
      subtitle="One file for many devices, over the air (FUOTA)."
      actions={
        mayChangeDevices() && (
          <Button kind="primary" icon={Plus} onClick={add}>
            Add update
          </Button>
        )
      }
    >
      <ListCard
        label="firmware updates"
        query={list}
        columns={COLUMNS}
        rowKey={(row) => row.id}
        empty={
          <Empty icon={HardDriveDownload} title="No firmware updates yet">
            An update is for devices of one profile, which must name the packages TS004 and TS005.
          </Empty>
        }
      />
      <Command text={tern('fuota list', [], { search: query.search })} />
      {dialog}
    </Page>
  );
}
