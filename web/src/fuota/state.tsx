// How the states of a firmware update, of its jobs and of its devices are named and coloured.
import type { Schema } from '../api/client.ts';
import { Badge, type Tone } from '../ui/index.ts';

export type Details = Schema<'FuotaDeploymentDetails'>;
type States = Record<string, [label: string, tone: Tone]>;

/** Time between two reads of the progress. */
export const EVERY_MS = 3_000;

const STATES: States = {
  CREATED: ['Not started', 'neutral'],
  RUNNING: ['Running', 'info'],
  COMPLETED: ['Completed', 'good'],
  FAILED: ['Failed', 'bad'],
};

const STEPS: States = {
  ...STATES,
  PENDING: ['Not started', 'neutral'],
  MC_GROUP_SETUP: ['Setup 1 of 3', 'info'],
  FRAG_SESSION_SETUP: ['Setup 2 of 3', 'info'],
  MC_SESSION: ['Setup 3 of 3', 'info'],
  READY: ['Ready', 'info'],
  RECEIVING: ['Receiving', 'info'],
  FRAG_STATUS: ['Asked for status', 'info'],
  INCOMPLETE: ['Waits for repair', 'warning'],
};

const JOBS: Record<string, string> = {
  CREATE_MC_GROUP: 'Make the multicast group',
  ADD_DEVS_TO_MC_GROUP: 'Add its devices',
  ADD_GWS_TO_MC_GROUP: 'Add its gateways',
  MC_GROUP_SETUP: 'Send the group’s key',
  FRAG_SESSION_SETUP: 'Announce the file',
  MC_SESSION: 'Tell the devices when to listen',
  ENQUEUE: 'Send the fragments',
  FRAG_STATUS: 'Ask for the status',
  DELETE_MC_GROUP: 'Delete the multicast group',
  COMPLETE: 'Finish',
};

export const jobName = (job: string) => JOBS[job] ?? job;

export function UpdateBadge({ progress }: Pick<Details, 'progress'>) {
  const { state, devicesFailed } = progress;
  if (state === 'COMPLETED' && devicesFailed > 0)
    return <Badge tone="warning">Partly completed</Badge>;
  const [label, tone] = STATES[state] ?? [state];
  return <Badge tone={tone}>{label}</Badge>;
}

export function StepBadge({ step }: { step: string }) {
  const [label, tone] = STEPS[step] ?? [step];
  return <Badge tone={tone}>{label}</Badge>;
}
