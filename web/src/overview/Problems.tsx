// The top of the overview: what is wrong, or that all is well.
import { count, sentence } from '../text/format.ts';
import { TONE_ICONS } from '../ui/feedback.tsx';
import { Card, Notice } from '../ui/index.ts';
import { findNotes, findProblems, type Problem } from './findings.tsx';
import type { Network } from './queries.ts';

function Row({ problem: { tone, title, cause, action, list } }: { problem: Problem }) {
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
      {action}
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
  const { summary, problems } = network;
  const checks = [summary, problems];
  const why = checks.find((one) => one.error)?.error?.message ?? problems.data?.warnings[0];
  if (why || checks.some((one) => one.isStale)) {
    return (
      <Notice tone="neutral" title="No problem is known, but not all could be checked">
        {sentence(why ?? 'the figures may be out of date')}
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
      Readings arrive, and no problem is known.
    </Notice>
  );
}

export function Problems({ network }: { network: Network }) {
  const notes = findNotes(network);
  const { totalCount = 0, warnings = [] } = network.problems.data ?? {};
  const title = `${count(totalCount, 'thing needs', 'things need')} attention`;
  return (
    <>
      {totalCount === 0 ? (
        <Verdict network={network} />
      ) : (
        <Card title={title} isFlush>
          <ProblemList problems={findProblems(network)} />
        </Card>
      )}
      {totalCount > 0 && warnings[0] && (
        <p class="muted small">There may be more. {sentence(warnings[0])}</p>
      )}
      {notes.length > 0 && (
        <Card title="Good to know" isFlush>
          <ProblemList problems={notes} />
        </Card>
      )}
    </>
  );
}
