// The preview of a file: where its devices go, its columns, its rows, and the button that imports.
import { useState } from 'preact/hooks';
import type { Query } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { usePlacement } from '../devices/add/Placement.tsx';
import { count, sentence } from '../text/format.ts';
import { Button, Card, Command, Notice } from '../ui/index.ts';
import { Columns } from './Columns.tsx';
import { Flags } from './Flags.tsx';
import { Message, Rows } from './Rows.tsx';
import {
  type Choices,
  commandOf,
  NO_FLAGS,
  queryOf,
  type Report,
  type Upload,
  useUpload,
} from './upload.ts';
import { ProgressLine, summary, Writing, withoutField } from './Writing.tsx';

type Placement = ReturnType<typeof usePlacement>;

function Missing({ placement }: { placement: Placement }) {
  const { run, isBusy, error } = useAction(placement.ensure);
  const make = (
    <Button kind="primary" isBusy={isBusy} onClick={run}>
      Make the {placement.missing.join(' and the ')}
    </Button>
  );
  return (
    <Notice
      tone={error ? 'bad' : 'info'}
      title="Devices need an application and a profile"
      action={make}
      isAlert={error !== undefined}
    >
      {error ? sentence(error.message) : 'The rows are checked as soon as both exist.'}
    </Notice>
  );
}

function Ready({ report, onImport }: { report: Report; onImport: () => void }) {
  const wanted = report.created + report.changed;
  const needsPlace = report.rows.some((row) => row.remedies.some((r) => r.startsWith('default')));
  const tone = report.refused > 0 ? (wanted > 0 ? 'warning' : 'bad') : 'good';
  const start = wanted > 0 && (
    <Button kind="primary" onClick={onImport}>
      {`Import ${count(wanted, 'device')}`}
    </Button>
  );
  const rest = report.refused > 0 ? 'The refused rows will be left out.' : '';
  return (
    <Notice tone={tone} title={summary(report)} action={start}>
      {wanted > 0 ? `Nothing is written yet. ${rest}` : 'There is nothing to import.'}
      {needsPlace && ' Some rows need another choice of application or profile.'}
    </Notice>
  );
}

function Verdict(props: { upload: Upload; onRetry: () => void; onImport: () => void }) {
  const { progress, report, error } = props.upload;
  if (report && !report.error) return <Ready report={report} onImport={props.onImport} />;
  const why = report?.error ?? error?.message;
  if (!why) return <ProgressLine progress={progress} />;
  const isOfFile = withoutField(why) !== why;
  const retry = !isOfFile && <Button onClick={props.onRetry}>Try again</Button>;
  const title = isOfFile ? 'The file cannot be imported like this' : 'The preview has failed';
  // A preview changes nothing, whatever became of its request.
  const text = error?.status === 0 ? 'the node does not answer' : withoutField(why);
  return (
    <Notice tone="bad" title={title} action={retry} isAlert>
      <Message text={text} />
    </Notice>
  );
}

export function Preview({ file, onAnother }: { file: File; onAnother: () => void }) {
  const [choices, setChoices] = useState<Choices>({ ...NO_FLAGS, sheet: '', columns: [] });
  const [round, setRound] = useState(0);
  const [started, setStarted] = useState<Query>();
  const placement = usePlacement();
  const query = queryOf(choices, placement.place);
  const isWanted = placement.isKnown && !started;
  const upload = useUpload('preview', file, isWanted ? query : undefined, round);
  const again = () => {
    setStarted(undefined);
    setRound(round + 1);
  };
  if (started) return <Writing file={file} query={started} onBack={again} onAnother={onAnother} />;

  const report = upload.report ?? upload.previous;
  const keepGoing = Boolean(upload.report?.refused);
  // If the preview changes no device, one that somebody adds meanwhile must not be changed either.
  const newOnly = choices.newOnly || upload.report?.changed === 0;
  const start = () => setStarted({ ...query, keepGoing, newOnly });
  const onChange = (changes: Partial<Choices>) => setChoices({ ...choices, ...changes });
  const isMissing = placement.missing.length > 0;
  const command = commandOf(file, choices, placement.names, keepGoing);
  return (
    <>
      <Card title="Options">
        {placement.fields}
        {isMissing && <Missing placement={placement} />}
        <Flags report={report} choices={choices} onChange={onChange} />
      </Card>
      <div class="import-verdict">
        {!(isMissing && report?.refused) && (
          <Verdict upload={upload} onRetry={again} onImport={start} />
        )}
      </div>
      {report && report.notes.length > 0 && (
        <Notice>
          {report.notes.map((note) => (
            <p key={note}>
              <Message text={note} />
            </p>
          ))}
        </Notice>
      )}
      {report && !(isMissing && report.refused) && <Rows report={report} />}
      {report && <Columns report={report} choices={choices} onChange={onChange} />}
      <Command text={[...placement.commands, command].join('\n')} />
    </>
  );
}
