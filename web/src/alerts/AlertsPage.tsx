// The alerts that are open or have ended, and for administrators where they are sent.
import { BellOff, CircleCheck } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { isAdmin, may, tenantId } from '../app/session.ts';
import { Warnings } from '../history/Warnings.tsx';
import { Card, Empty, Loaded, Page, Pager, pageQuery, Tabs, tabsOf } from '../ui/index.ts';
import { AcknowledgeDialog } from './AcknowledgeDialog.tsx';
import { type Alert, AlertRow } from './AlertRow.tsx';
import { Channels } from './Channels.tsx';
import { Recipients } from './Recipients.tsx';

const EVERY_MS = 3_000;
const TABS = [
  ['', 'Open'],
  ['ended', 'Ended'],
  ['channels', 'Notifications'],
] as const;

function Nothing({ isEnded }: { isEnded: boolean }) {
  if (isEnded) return <Empty icon={BellOff} title="No alert has ended lately" />;
  return (
    <Empty icon={CircleCheck} title="No alert is open">
      A problem of the overview becomes an alert when it lasts.
    </Empty>
  );
}

function Alerts({ isEnded }: { isEnded: boolean }) {
  const query = { ...pageQuery(), tenantId: tenantId.value, ended: isEnded };
  const list = useQuery(
    (signal) => api.GET('/api/v1/alerts', { params: { query }, signal }),
    [query],
    { everyMs: EVERY_MS, keepsPrevious: true },
  );
  // The dialog keeps its alert, which may end while somebody types.
  const [asked, ask] = useState<Alert>();
  return (
    <>
      <Warnings warnings={list.data?.warnings ?? []} />
      <Card isFlush>
        <Loaded query={list}>
          {({ result, totalCount }) => (
            <>
              {totalCount === 0 ? (
                <Nothing isEnded={isEnded} />
              ) : (
                <ul class="list" aria-label="Alerts">
                  {result.map((alert) => (
                    <AlertRow key={alert.id} alert={alert} onAcknowledge={() => ask(alert)} />
                  ))}
                </ul>
              )}
              <Pager total={totalCount} />
            </>
          )}
        </Loaded>
      </Card>
      {asked && <AcknowledgeDialog alert={asked} onClose={() => ask(undefined)} />}
    </>
  );
}

export function AlertsPage() {
  const offered = TABS.filter(([name]) => name !== 'channels' || may('tenant'));
  const { tab, tabs } = tabsOf(offered, (name) => link(['alerts'], { tab: name }));
  return (
    <Page title="Alerts">
      <Tabs tabs={tabs} />
      {tab === 'channels' ? (
        <>
          <Recipients />
          {isAdmin.value && <Channels />}
        </>
      ) : (
        <Alerts key={tab} isEnded={tab === 'ended'} />
      )}
    </Page>
  );
}
