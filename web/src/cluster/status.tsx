// A member's name, role, state, memory and disk, as all views of the cluster show them.
import type { Schema } from '../api/client.ts';
import { size } from '../text/format.ts';
import { Badge, Meter, Name, type Tone } from '../ui/index.ts';
import { type Member, memberLink } from './verdict.ts';

const STATES: Record<Schema<'NodeState'>, [Tone, string]> = {
  ready: ['good', 'Ready'],
  witness: ['good', 'Ready'],
  forming: ['info', 'Forming'],
  starting: ['info', 'Starting'],
  noquorum: ['warning', 'No majority'],
  diskfull: ['bad', 'Disk full'],
  diskstalled: ['bad', 'Disk hangs'],
  draining: ['info', 'Drained'],
  stopping: ['neutral', 'Stopping'],
  left: ['neutral', 'Left'],
};

export function role(member: Schema<'MemberInfo'>): string {
  if (member.leads) return 'Leader';
  if (member.witness) return 'Witness';
  return member.votes ? 'Voter' : 'Learner';
}

export function state(member: Member): [Tone, string] {
  if (member.status === 'leaving') return ['neutral', 'Leaving'];
  if (member.status === 'joining') return ['info', 'Joining'];
  if (!member.running) return ['bad', 'Unreachable'];
  if (member.status === 'healing') return ['info', 'Catching up'];
  if (member.report) return STATES[member.report.state];
  return member.contact === 'too_old' ? ['neutral', 'Older version'] : ['warning', 'No answer'];
}

export function StateBadge({ member }: { member: Member }) {
  const [tone, text] = state(member);
  return <Badge tone={tone}>{text}</Badge>;
}

export function MemberName({ member, here }: { member: Member; here: number }) {
  return (
    <span class="row tight">
      <a href={memberLink(member)}>
        <Name value={member.name} isStrong />
      </a>
      {member.nodeId === here && <span class="muted small nowrap">this node</span>}
    </span>
  );
}

export const UNKNOWN = <span class="muted">–</span>;

function Free(props: { label: string; free: number; total: number; isAlert: boolean }) {
  const { label, free, total, isAlert } = props;
  return (
    <span class="cluster-usage">
      <span class="nowrap">
        {size(free)} <span class="muted">of {size(total)}</span>
      </span>
      <Meter label={label} value={free} max={total} tone={isAlert ? 'warning' : 'info'} />
    </span>
  );
}

export function FreeMemory({ member }: { member: Member }) {
  const memory = member.report?.memory;
  if (!memory) return UNKNOWN;
  return (
    <Free
      label={`Free memory on ${member.name}`}
      free={memory.availableBytes}
      total={memory.totalBytes}
      isAlert={member.alerts.includes('system_memory_high_watermark')}
    />
  );
}

export function FreeDisk({ member }: { member: Member }) {
  const disk = member.report?.disk;
  if (!disk) return UNKNOWN;
  return (
    <Free
      label={`Free disk space on ${member.name}`}
      free={disk.availableBytes}
      total={disk.totalBytes}
      isAlert={member.alerts.includes('disk_almost_full')}
    />
  );
}
