// The list of roaming partners, with their failures and their usage.
import { Globe, Plus } from 'lucide-preact';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { sentence } from '../text/format.ts';
import {
  Button,
  type Column,
  Command,
  ConfirmDialog,
  Dialog,
  Empty,
  Name,
  Page,
  Table,
} from '../ui/index.ts';
import { ListCard, listQuery, type Open, useDialog } from './parts.tsx';
import { ROLES, RoamingPartnerDialog } from './RoamingPartnerDialog.tsx';

type Details = Schema<'RoamingPartnerDetails'>;

const traffic = ({ frames, airtimeMs }: Schema<'RoamingTraffic'>) =>
  `${frames} in ${(airtimeMs / 1000).toFixed(1)} s`;

const USAGE: Column<Schema<'RoamingUsage'>>[] = [
  { title: 'Month', cell: (row) => row.month },
  { title: 'Our uplinks', cell: (row) => traffic(row.servedUplinks) },
  { title: 'Our downlinks', cell: (row) => traffic(row.servedDownlinks) },
  { title: 'Its uplinks', cell: (row) => traffic(row.forwardedUplinks) },
  { title: 'Its downlinks', cell: (row) => traffic(row.forwardedDownlinks) },
];

function Actions({ stored, open }: { stored: Details; open: Open }) {
  const { name, netId } = stored.roamingPartner;
  const params = { path: { id: netId } };
  const showUsage = () =>
    open((close) => (
      <Dialog title={`Frames and air time of ${name}`} onClose={close}>
        <Table
          label="Usage"
          rows={stored.usage}
          columns={USAGE}
          rowKey={(row) => row.month}
          empty={<Empty icon={Globe} title="No frames yet" />}
        />
        <Command text={tern('roaming usage', [netId])} />
      </Dialog>
    ));
  const edit = () => open((close) => <RoamingPartnerDialog stored={stored} onClose={close} />);
  const remove = () =>
    open((close) => (
      <ConfirmDialog
        title={`Delete ${name}?`}
        confirm="Delete partner"
        command={tern('roaming delete', [netId])}
        onConfirm={() => call(api.DELETE('/api/v1/roaming-partners/{id}', { params }))}
        onClose={close}
      >
        <p>Roaming ends in both directions, and its usage is deleted.</p>
      </ConfirmDialog>
    ));
  return (
    <div class="row">
      <Button isSmall onClick={showUsage}>
        Usage
      </Button>
      <Button isSmall onClick={edit}>
        Edit
      </Button>
      <Button isSmall onClick={remove}>
        Delete
      </Button>
    </div>
  );
}

export function RoamingPartnerList() {
  const [dialog, open] = useDialog();
  const query = listQuery();
  const list = useQuery(
    (signal) => api.GET('/api/v1/roaming-partners', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const columns: Column<Details>[] = [
    { title: 'Name', cell: (row) => <Name value={row.roamingPartner.name} isStrong /> },
    { title: 'NetID', cell: (row) => row.roamingPartner.netId },
    {
      title: 'Roaming',
      cell: (row) => ROLES.find(([role]) => role === row.roamingPartner.role)?.[1],
      isMinor: true,
    },
    {
      title: 'Problem',
      cell: ({ error }) => error && <span class="field-error">{sentence(error)}</span>,
    },
    { title: 'Actions', kind: 'actions', cell: (row) => <Actions stored={row} open={open} /> },
  ];
  const add = () => open((close) => <RoamingPartnerDialog onClose={close} />);
  return (
    <Page
      title="Roaming"
      subtitle="Other networks that lend you their gateways, or use yours."
      actions={
        <Button kind="primary" icon={Plus} onClick={add}>
          Add partner
        </Button>
      }
    >
      <ListCard
        label="roaming partners"
        query={list}
        columns={columns}
        rowKey={(row) => row.roamingPartner.netId}
        empty={<Empty icon={Globe} title="No roaming partners" />}
      />
      <Command text={tern('roaming list', [], { search: query.search })} />
      {dialog}
    </Page>
  );
}
