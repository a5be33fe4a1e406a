// Says which frames wait on a member for the majority, or that this cannot be seen from here.
import { ExternalLink } from 'lucide-preact';
import { count, number } from '../text/format.ts';
import { Ago, Button, Name, Notice } from '../ui/index.ts';
import { lastReport } from './useCluster.ts';
import type { Cluster, Member } from './verdict.ts';

/** A link to the page that a member serves itself, which also works behind a cut. */
export function OwnPage({ member }: { member: Member }) {
  const url = lastReport(member)?.report.url;
  if (!url?.startsWith('http://')) return null;
  return (
    <Button isSmall icon={ExternalLink} href={`${url}/#/cluster`}>
      Open its own page
    </Button>
  );
}

export function Waiting({ cluster, member }: { cluster: Cluster; member: Member }) {
  const name = <Name value={member.name} />;
  if (!member.running) {
    const last = lastReport(member);
    return (
      <Notice tone="neutral" title={<>What waits on {name}</>} action={<OwnPage member={member} />}>
        If it is only cut off, it keeps the frames that it hears, and they become events when it is
        back. Their number cannot be seen from here.{' '}
        {last && (
          <>
            At its last report, <Ago time={last.time} />, it served{' '}
            {count(last.report.gateways, 'gateway')}.
          </>
        )}
      </Notice>
    );
  }
  const kept = member.report?.kept;
  if (!kept || (kept.frames === 0 && cluster.quorum)) return null;
  const joins = kept.joins > 0 && ` Joins answered without a majority: ${number(kept.joins)}.`;
  if (kept.frames === 0) {
    return <Notice title={<>No frame waits on {name} yet</>}>{joins}</Notice>;
  }
  const waits = count(kept.frames, 'frame waits', 'frames wait');
  return (
    <Notice
      title={
        <>
          {waits} on {name}
        </>
      }
    >
      The oldest came <Ago time={kept.since} />. Acknowledged to devices:{' '}
      {number(kept.acknowledged)}. They become events when a majority takes them.
      {joins}
    </Notice>
  );
}
