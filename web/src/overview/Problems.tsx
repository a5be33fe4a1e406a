// The top of the overview: what is wrong, or that all is well.
import { sentence } from '../text/format.ts';
import { TONE_ICONS } from '../ui/feedback.tsx';
import { Button, Card, Notice } from '../ui/index.ts';
import { findProblems, type Problem } from './findings.tsx';
import type { Network } from './queries.ts';

function Row({ problem: { tone, title, cause, remedy, list } }: { problem: Problem }) {
  const Icon = TONE_ICONS[tone];
  return (
    <li class={`problem tone-${tone}`}>
      <span class="problem-icon">
        <Icon size={17} aria-hidden="true" />
      </span>
      <div class="problem-text">
        <h3>{title}</h3>
        <p class="muted">{cause}</p>
      </div>
      {remedy && (
        <Button isSmall href={remedy[1]}>
          {remedy[0]}
        </Button>
      )}
      {list}
    </li>
  );
}

export function ProblemList({ problems }: { problems: readonly Problem[] }) {
  return (
    <ul class="list" aria-label="Problems">
      {problems.map((one) => (
        <Row key={one.key} problem={one} />
      ))}
    </ul>
  );
}

/** Says that all is well only if every check has a present answer from all nodes. */
function Verdict({ network }: { network: Network }) {
  const { summary, gateways, unknownGateways, heard, cluster, node, traffic, alerts } = network;
  const checks = [summary, gateways, unknownGateways, heard, cluster, node, traffic, alerts];
  const error = checks.find((one) => one.error)?.error;
  const unreachable = heard.data?.unreachable.length;
  if (error || unreachable || checks.some((one) => one.isStale)) {
    return (
      <Notice tone="neutral" title="No problem is known, but not all could be checked">
        {error ? sentence(error.message) : 'Not every node has sent its figures.'}
      </Notice>
    );
  }
  if (checks.some((one) => one.isLoading)) {
    return <div class="skeleton verdict-skeleton" role="status" aria-label="Checking" />;
  }
  const { active = 0, total = 0 } = summary.data?.devices ?? {};
  if (active === 0) {
    return (
      <Notice title="No readings arrive yet">
        {total === 0 ? 'No device is registered.' : 'No registered device sends uplinks.'}
      </Notice>
    );
  }
  return (
    <Notice tone="good" title="All is well">
      Readings arrive, no gateway is offline, and no device has fallen silent.
    </Notice>
  );
}

export function Problems({ network }: { network: Network }) {
  const problems = findProblems(network);
  const urgent = problems.filter((one) => one.tone !== 'info');
  const notes = problems.filter((one) => one.tone === 'info');
  const { length } = urgent;
  const title = length === 1 ? '1 thing needs attention' : `${length} things need attention`;
  return (
    <>
      {length === 0 ? (
        <Verdict network={network} />
      ) : (
        <Card title={title} isFlush>
          <ProblemList problems={urgent} />
        </Card>
      )}
      {notes.length > 0 && (
        <Card title="Good to know" isFlush>
          <ProblemList problems={notes} />
        </Card>
      )}
    </>
  );
}
