// The list of channel plans, and the page of one.

import { Copy, Pencil, Trash2, Waves } from 'lucide-preact';
import { Changes } from '../access/Records.tsx';
import { api, call } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { go, link } from '../app/router.ts';
import { isAdmin } from '../app/session.ts';
import { tern } from '../text/command.ts';
import {
  Button,
  Card,
  type Column,
  Command,
  ConfirmDialog,
  Empty,
  Facts,
  Loaded,
  Name,
  Page,
  toast,
} from '../ui/index.ts';
import { LABELS, megahertz, type Plan, PlanDialog, rx1Text } from './ChannelPlanForm.tsx';
import { ListCard, listQuery, type Open, useDialog } from './parts.tsx';
import { PlanLink } from './plans.tsx';

const COLUMNS: Column<Plan>[] = [
  { title: 'Name', cell: (row) => <PlanLink name={row.name} /> },
  { title: 'Region', cell: (row) => row.region },
  { title: 'Channels', cell: (row) => row.channels || row.frequencies.length },
  { title: 'Kind', cell: (row) => (row.isBuiltIn ? 'built in' : 'own'), isMinor: true },
];

export function ChannelPlanList() {
  const query = listQuery();
  const list = useQuery(
    (signal) => api.GET('/api/v1/channel-plans', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  return (
    <Page
      title="Channel plans"
      subtitle="Channels and receive windows within a region. To make your own, copy the nearest."
    >
      <ListCard
        label="channel plans"
        query={list}
        columns={COLUMNS}
        rowKey={(row) => row.name}
        empty={<Empty icon={Waves} title="No channel plans" />}
      />
      <Command text={tern('channel-plan list', [], { search: query.search })} />
    </Page>
  );
}

function DeletePlan({ name, onClose }: { name: string; onClose: () => void }) {
  const remove = async () => {
    await call(api.DELETE('/api/v1/channel-plans/{id}', { params: { path: { id: name } } }));
    toast('The channel plan is deleted.');
    go(link(['channel-plans']));
  };
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      confirm="Delete plan"
      command={tern('channel-plan delete', [name])}
      onConfirm={remove}
      onClose={onClose}
    >
      <p>This works only if no device profile and no gateway has the plan.</p>
    </ConfirmDialog>
  );
}

function Actions(props: { plan: Plan; updatedAt: string | null; open: Open }) {
  const { plan, updatedAt, open } = props;
  const form = (isCopy: boolean) => () =>
    open((close) => (
      <PlanDialog plan={plan} updatedAt={updatedAt} isCopy={isCopy} onClose={close} />
    ));
  const remove = () => open((close) => <DeletePlan name={plan.name} onClose={close} />);
  return (
    <>
      <Button icon={Copy} onClick={form(true)}>
        Make a copy
      </Button>
      {!plan.isBuiltIn && (
        <>
          <Button icon={Pencil} onClick={form(false)}>
            Edit
          </Button>
          <Button icon={Trash2} onClick={remove}>
            Delete
          </Button>
        </>
      )}
    </>
  );
}

function Settings({ plan }: { plan: Plan }) {
  const usual = 'the region’s';
  return (
    <Card title="Settings">
      <Facts
        facts={[
          ['Region', plan.region],
          [LABELS.channels, plan.channels],
          ['Uplink frequencies (MHz)', megahertz(plan.frequencies)],
          [LABELS.rx1Delay, plan.rx1Delay],
          [LABELS.rx1DrOffset, `${plan.rx1DrOffset}`],
          [LABELS.rx1Channels, rx1Text(plan)],
          [LABELS.rx2Dr, `${plan.rx2Dr ?? usual}`],
          [LABELS.rx2Frequency, plan.rx2Frequency ? megahertz([plan.rx2Frequency]) : usual],
          [LABELS.uplinkDwellTime, plan.uplinkDwellTime && 'yes'],
          [LABELS.downlinkDwellTime, plan.downlinkDwellTime && 'yes'],
          [LABELS.maxEirp, plan.maxEirp ?? ''],
        ]}
      />
    </Card>
  );
}

export function ChannelPlanPage({ id }: { id: string }) {
  const [dialog, open] = useDialog();
  const query = useQuery(
    (signal) => api.GET('/api/v1/channel-plans/{id}', { params: { path: { id } }, signal }),
    [id],
  );
  const plan = query.data?.channelPlan;
  return (
    <Page
      title={plan?.name ?? 'Channel plan'}
      parent={['Channel plans', link(['channel-plans'])]}
      subtitle={plan?.description && <Name value={plan.description} />}
      actions={
        plan &&
        isAdmin.value && (
          <Actions plan={plan} updatedAt={query.data?.updatedAt ?? null} open={open} />
        )
      }
    >
      <Loaded query={query}>
        {({ channelPlan }) => (
          <>
            <Settings plan={channelPlan} />
            <Changes object={channelPlan.name} />
            <Command text={tern('channel-plan get', [channelPlan.name])} />
          </>
        )}
      </Loaded>
      {dialog}
    </Page>
  );
}
