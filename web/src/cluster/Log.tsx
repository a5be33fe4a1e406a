// Shows log lines, and follows the log of a member.
import { Pause, Play } from 'lucide-preact';
import { useEffect, useState } from 'preact/hooks';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { dateAndTime, sentence, timeOfDay } from '../text/format.ts';
import { Button, Card, Command, Notice, Select } from '../ui/index.ts';
import { pathOf } from './ActionDialog.tsx';
import { EVERY_MS } from './useCluster.ts';
import type { Member } from './verdict.ts';

/** As many as a member keeps. */
const LINES_MAX = 500;
const TONES = { info: 'neutral', warn: 'warning', error: 'bad' } as const;

export interface Line {
  key: string | number;
  time: string | number;
  severity?: keyof typeof TONES;
  message: string;
}

/** The newest line is at the bottom, and stays in view unless the reader scrolls up. */
export function Lines(props: { label: string; lines: readonly Line[]; empty: string }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
    <div class="cluster-log" role="log" aria-label={props.label} tabIndex={0}>
      <div>
        {props.lines.length === 0 && <p class="muted">{props.empty}</p>}
        {props.lines.map(({ key, time, severity, message }) => (
          <p key={key}>
            <span class="muted" title={dateAndTime(time)}>
              {timeOfDay(time)}
            </span>
            {severity && <span class={`toned tone-${TONES[severity]}`}>{severity.padEnd(5)}</span>}
            <bdi>{message}</bdi>
          </p>
        ))}
      </div>
    </div>
  );
}

function useLog(member: Member, isLive: boolean) {
  const [log, setLog] = useState<Schema<'MemberLog'>>({ lines: [], next: 0, missed: false });
  const params = { ...pathOf(member), query: { after: log.next } };
  const { data, error } = useQuery(
    (signal) => api.GET('/api/v1/cluster/members/{member}/log', { params, signal }),
    [member.nodeId],
    { everyMs: EVERY_MS, isEnabled: isLive },
  );
  useEffect(() => {
    const first = data?.lines[0];
    if (!data || !first) return;
    setLog((last) => {
      const older = last.lines.filter((line) => line.sequence < first.sequence);
      const lines = [...older, ...data.lines];
      const missed = last.missed || data.missed || lines.length > LINES_MAX;
      return { lines: lines.slice(-LINES_MAX), next: data.next, missed };
    });
  }, [data]);
  return { log, error };
}

export function MemberLog({ member }: { member: Member }) {
  const [isLive, setLive] = useState(true);
  const [level, setLevel] = useState<'all' | 'problems'>('all');
  const { log, error } = useLog(member, isLive);
  const shown = log.lines.filter((line) => level === 'all' || line.severity !== 'info');
  const actions = (
    <>
      <Select
        label="Lines to show"
        options={[
          ['all', 'All lines'],
          ['problems', 'Warnings and errors'],
        ]}
        value={level}
        onChange={setLevel}
      />
      <Button icon={isLive ? Pause : Play} onClick={() => setLive(!isLive)}>
        {isLive ? 'Pause' : 'Resume'}
      </Button>
    </>
  );
  return (
    <Card title="Recent log" actions={actions}>
      {error && (
        <Notice tone="warning" title="No new lines can be read">
          {sentence(error.message)}
        </Notice>
      )}
      <Lines
        label={`Log of ${member.name}`}
        lines={shown.map((line) => ({ ...line, key: line.sequence }))}
        empty="No lines."
      />
      {log.missed && <p class="muted small">Earlier lines are only in the log on its machine.</p>}
      <Command text={tern('cluster log', [member.name], { follow: true })} />
    </Card>
  );
}
