// How far a firmware update is that has been started, and its jobs.
import { ListChecks } from 'lucide-preact';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { number, sentence, share, timeSpan } from '../text/format.ts';
import { Ago, Card, type Column, Empty, Loaded, Meter, Notice, Stat, Table } from '../ui/index.ts';
import { type Details, EVERY_MS, jobName } from './state.tsx';

const between = (from: string, to: string) => timeSpan((Date.parse(to) - Date.parse(from)) / 1_000);

function Bar({ label, value, max }: { label: string; value: number; max: number }) {
  return (
    <div class="stack tight">
      <div class="row spread">
        <span>{label}</span>
        <span class="muted">{share(value, max)}</span>
      </div>
      <Meter
        label={label}
        value={value}
        max={Math.max(max, 1)}
        tone={value < max ? 'info' : 'good'}
      />
    </div>
  );
}

export function Progress({ details }: { details: Details }) {
  const { progress, startedAt, completedAt, deployment } = details;
  const { deviceCount, devicesFailed, job, round, errorMsg } = progress;
  const isUnasked = deployment.requestFragmentationSessionStatus === 'NO_REQUEST';
  return (
    <>
      {errorMsg && (
        <Notice tone="bad" title="The update has failed">
          {sentence(errorMsg)}
        </Notice>
      )}
      <div class="stats">
        <Stat label="Started" value={<Ago time={startedAt} />} />
        <Stat
          label={round > 0 ? `Repair round ${round}` : 'First fragment'}
          value={<Ago time={progress.sessionStartsAt} never="–" />}
        />
        <Stat
          label={completedAt ? 'Ended' : 'Expected end'}
          value={<Ago time={completedAt ?? progress.expectedEndAt} never="–" />}
          note={startedAt && completedAt && `After ${between(startedAt, completedAt)}`}
        />
        <Stat
          label="Failed devices"
          value={number(devicesFailed)}
          note={devicesFailed > 0 && 'The list says why'}
          tone="bad"
        />
      </div>
      <Card title="Progress" actions={job && <span class="muted">{`Now: ${jobName(job)}`}</span>}>
        <Bar label="Devices set up" value={progress.devicesSetUp} max={deviceCount} />
        <Bar label="Fragments sent" value={progress.fragmentsSent} max={progress.fragmentsTotal} />
        <Bar label="Devices completed" value={progress.devicesCompleted} max={deviceCount} />
        {isUnasked && (
          <p class="muted">The devices are not asked whether they have the whole file.</p>
        )}
      </Card>
    </>
  );
}

const JOBS: Column<Schema<'FuotaJob'>>[] = [
  { title: 'Job', cell: (row) => jobName(row.job) },
  { title: 'Began', cell: (row) => <Ago time={row.createdAt} /> },
  {
    title: 'Took',
    cell: ({ createdAt, completedAt }) =>
      createdAt && completedAt ? between(createdAt, completedAt) : 'Still runs',
  },
  { title: 'Attempts', cell: (row) => row.attemptCount, isMinor: true },
  {
    title: 'Problem',
    cell: ({ errorMsg, warningMsg }) =>
      (errorMsg || warningMsg) && sentence(errorMsg || warningMsg),
  },
];

export function Jobs({ id }: { id: string }) {
  const query = useQuery(
    (signal) => api.GET('/api/fuota-deployments/{id}/jobs', { params: { path: { id } }, signal }),
    [id],
    { everyMs: EVERY_MS },
  );
  return (
    <Card isFlush>
      <Loaded query={query}>
        {({ jobs }) => (
          <Table
            label="Jobs"
            columns={JOBS}
            rows={jobs}
            rowKey={(row) => `${row.job} ${row.createdAt}`}
            empty={<Empty icon={ListChecks} title="No job has begun yet" />}
          />
        )}
      </Loaded>
    </Card>
  );
}
