// One multicast group: its head with the actions, and the tab that the address names.

import { Pencil, Trash2 } from 'lucide-preact';
import { Changes } from '../access/Records.tsx';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { go, link } from '../app/router.ts';
import { type Open, useDialog } from '../manage/parts.tsx';
import { useApplication } from '../manage/queries.ts';
import { tern } from '../text/command.ts';
import { count } from '../text/format.ts';
import { className } from '../text/radio.ts';
import { Badge, Button, ConfirmDialog, Loaded, Page, Tabs, tabsOf, toast } from '../ui/index.ts';
import { EditGroup } from './GroupForms.tsx';
import { GroupDevices, GroupGateways } from './GroupMembers.tsx';
import { type GroupProps, Overview } from './Overview.tsx';
import { Queue } from './Queue.tsx';

const EVERY_MS = 3_000;
const TABS = [
  ['', 'Overview'],
  ['members', 'Members'],
  ['gateways', 'Gateways'],
  ['downlinks', 'Downlinks'],
] as const;

function DeleteGroup({
  group: { id, name },
  status,
  onClose,
}: GroupProps & { onClose: () => void }) {
  const remove = async () => {
    await call(api.DELETE('/api/multicast-groups/{id}', { params: { path: { id } } }));
    toast('The group is deleted.');
    go(link(['multicast']));
  };
  const queue = status.queued > 0 ? ` and ${count(status.queued, 'queued downlink')}` : '';
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      confirm="Delete group"
      command={tern('multicast delete', [id])}
      onConfirm={remove}
      onClose={onClose}
    >
      <p>{`This also deletes its keys${queue}, and cannot be undone. Its devices stay.`}</p>
    </ConfirmDialog>
  );
}

interface ActionProps {
  details: Schema<'MulticastGroupDetails'>;
  status: GroupProps['status'];
  open: Open;
}

function Actions({ details, status, open }: ActionProps) {
  const group = details.multicastGroup;
  const edit = () => open((close) => <EditGroup details={details} onClose={close} />);
  const remove = () =>
    open((close) => <DeleteGroup group={group} status={status} onClose={close} />);
  return (
    <>
      <Button icon={Pencil} onClick={edit}>
        Edit
      </Button>
      <Button icon={Trash2} onClick={remove}>
        Delete
      </Button>
    </>
  );
}

export function GroupPage({ id }: { id: string }) {
  const [dialog, open] = useDialog();
  const params = { path: { id } };
  const details = useQuery(
    (signal) => api.GET('/api/multicast-groups/{id}', { params, signal }),
    [id],
  );
  const status = useQuery(
    (signal) => api.GET('/api/v1/multicast-groups/{id}/status', { params, signal }),
    [id],
    { everyMs: EVERY_MS },
  );
  const group = details.data?.multicastGroup;
  const owner = useApplication(group?.applicationId ?? '').data?.application.tenantId;
  const data = group && status.data && { group, status: status.data };
  const { tab, tabs } = tabsOf(TABS, (name) => link(['multicast', id], { tab: name }));
  return (
    <Page
      title={group?.name ?? 'Multicast group'}
      parent={['Multicast groups', link(['multicast'])]}
      status={group && <Badge>{className(group.groupType)}</Badge>}
      actions={
        details.data &&
        status.data?.canChange && (
          <Actions details={details.data} status={status.data} open={open} />
        )
      }
    >
      <Loaded query={{ ...status, data, error: details.error ?? status.error }}>
        {(props) => (
          <>
            <Tabs tabs={tabs} />
            {tab === '' && <Overview {...props} />}
            {tab === '' && <Changes object={props.group.id} tenantId={owner} />}
            {tab === 'members' && <GroupDevices {...props} />}
            {tab === 'gateways' && <GroupGateways {...props} />}
            {tab === 'downlinks' && <Queue {...props} />}
          </>
        )}
      </Loaded>
      {dialog}
    </Page>
  );
}
