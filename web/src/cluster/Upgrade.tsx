// Says what an unfinished upgrade waits for, and finishes it.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { sentence } from '../text/format.ts';
import { Button, ConfirmDialog, Notice, toast } from '../ui/index.ts';

const EVERY_MS = 3_000;

function obstacleOf({ members }: Schema<'UpgradeInfo'>): string | undefined {
  const newest = Math.max(...members.map((one) => one.featureLevel));
  const away = members.filter((one) => !one.running).map((one) => one.name);
  const older = members.filter((one) => one.featureLevel < newest).map((one) => one.name);
  if (away.length > 0) return `First start or remove ${away.join(', ')}.`;
  return older.length > 0 ? `First install the new version on ${older.join(', ')}.` : undefined;
}

async function finish(): Promise<void> {
  await call(api.POST('/api/v1/cluster/upgrade/finish', { body: {} }));
  toast('The upgrade is finished.');
}

export function Upgrade() {
  const { data } = useQuery((signal) => api.GET('/api/v1/cluster/upgrade', { signal }), [], {
    everyMs: EVERY_MS,
  });
  const [isAsked, setAsked] = useState(false);
  if (!data || data.finished) return null;
  const obstacle = obstacleOf(data);
  const action = (
    <Button isDisabled={Boolean(obstacle)} onClick={() => setAsked(true)}>
      Finish the upgrade
    </Button>
  );
  return (
    <>
      <Notice title="An upgrade is not finished" action={action}>
        {obstacle ?? 'Every node runs the new version. Its new features stay off until you finish.'}
      </Notice>
      {isAsked && (
        <ConfirmDialog
          title="Finish the upgrade?"
          confirm="Finish the upgrade"
          command={tern('cluster upgrade finish', [])}
          onConfirm={finish}
          onClose={() => setAsked(false)}
        >
          <Notice tone="warning" title="You cannot roll back afterwards">
            The only way back to the old version is then to restore a backup that it made.
          </Notice>
          {data.switchedOff.length > 0 && (
            <details>
              <summary>What is switched on</summary>
              <ul class="cluster-effects">
                {data.switchedOff.map((feature) => (
                  <li key={feature}>{sentence(feature)}</li>
                ))}
              </ul>
            </details>
          )}
        </ConfirmDialog>
      )}
    </>
  );
}
