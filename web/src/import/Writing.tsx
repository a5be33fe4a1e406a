// Runs an import, shows its progress and its result, and continues one that has stopped.
import { useEffect, useState } from 'preact/hooks';
import type { Query } from '../api/client.ts';
import { refresh } from '../api/connection.ts';
import { link } from '../app/router.ts';
import { count, number, sentence } from '../text/format.ts';
import { Button, Card, Meter, Notice } from '../ui/index.ts';
import { Message, Rows } from './Rows.tsx';
import { type Progress, type Report, useUpload } from './upload.ts';

const VERBS: Partial<Record<Progress['importStep'], string>> = {
  CHECKING: 'Checking',
  WRITING: 'Writing',
};

export function ProgressLine({ progress }: { progress: Progress | undefined }) {
  const verb = progress && VERBS[progress.importStep];
  const { rowsDone = 0, rowsTotal = 0 } = progress ?? {};
  const waiting = progress ? 'Reading the file…' : 'Sending the file…';
  return (
    <div class="stack tight">
      <span>{verb ? `${verb}: ${number(rowsDone)} of ${count(rowsTotal, 'row')}` : waiting}</span>
      {verb ? (
        <Meter key="rows" label={verb} value={rowsDone} max={rowsTotal} />
      ) : (
        <Meter key="file" label={waiting} max={1} />
      )}
    </div>
  );
}

/** "3 new, 1 changed, 2 refused". */
export function summary(report: Report): string {
  const parts = [
    [report.created, 'new'],
    [report.changed, 'changed'],
    [report.unchanged + report.kept, 'here already'],
    [report.refused, 'refused'],
  ] as const;
  return parts.flatMap(([rows, word]) => (rows ? `${number(rows)} ${word}` : [])).join(', ');
}

/** The server names the part of the request that is wrong. The page shows only one file. */
export function withoutField(error: string): string {
  return error.replace(/^file: /, '');
}

interface Props {
  file: File;
  query: Query;
  onBack: () => void;
  onAnother: () => void;
}

export function Writing({ file, query, onBack, onAnother }: Props) {
  const [{ round, isStopped }, setRun] = useState({ round: 0, isStopped: false });
  const upload = useUpload('import', file, isStopped ? undefined : query, round);
  const { report, error } = upload;
  const isRunning = !isStopped && !report && !error;
  useEffect(() => {
    if (!isRunning) return;
    const warn = (event: Event) => event.preventDefault();
    addEventListener('beforeunload', warn);
    return () => {
      removeEventListener('beforeunload', warn);
      refresh();
    };
  }, [isRunning]);

  if (isRunning) {
    const stop = <Button onClick={() => setRun({ round, isStopped: true })}>Stop</Button>;
    return (
      <Card title="Importing" actions={stop}>
        <ProgressLine progress={upload.progress} />
        <p class="muted small">Leaving this page stops the import. The same file continues it.</p>
      </Card>
    );
  }
  if (report && !report.error) {
    const devices = link(['devices']);
    return (
      <>
        <Notice tone="good" title={`${count(report.written, 'device')} imported`} isAlert>
          {sentence(summary(report))}
        </Notice>
        <div class="row">
          <Button kind="primary" href={devices}>
            Show the devices
          </Button>
          <Button onClick={onAnother}>Import another file</Button>
        </div>
        <Rows report={report} />
      </>
    );
  }
  const why = report?.error ?? error?.message;
  return (
    <>
      <Notice tone={why ? 'bad' : 'warning'} title="The import has stopped" isAlert>
        {why && <Message text={withoutField(why)} />} Devices that were written stay. Continuing
        writes the others, and doubles none.
      </Notice>
      <div class="row">
        <Button kind="primary" onClick={() => setRun({ round: round + 1, isStopped: false })}>
          Continue
        </Button>
        <Button onClick={onBack}>Back to the preview</Button>
      </div>
    </>
  );
}
