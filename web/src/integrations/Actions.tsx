// The buttons that test, pause, replay, change and delete an integration.
import { Pause, Pencil, Play, RotateCcw, Send, SkipForward, Trash2 } from 'lucide-preact';
import { ApiError, api, call } from '../api/client.ts';
import { go, link } from '../app/router.ts';
import type { Open } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { lowerCase } from '../text/format.ts';
import { Button, ConfirmDialog, type Icon, toast } from '../ui/index.ts';
import { type Details, IntegrationDialog, ReplayDialog, write } from './IntegrationForms.tsx';

type Verb = 'Skip' | 'Resume' | 'Pause' | 'Test' | 'Delete';

export function Actions({ details, open }: { details: Details; open: Open }) {
  const { integration, position, lastError } = details;
  const { id, name, applicationId, isPaused } = integration;
  const params = { path: { id } };
  const confirmed = (verb: Verb, icon: Icon, text: string, change: () => Promise<unknown>) => {
    const ask = () =>
      open((close) => (
        <ConfirmDialog
          title={`${verb}: ${name}`}
          confirm={verb}
          command={tern(`integration ${lowerCase(verb)}`, [id])}
          isDangerous={verb === 'Skip' || verb === 'Delete'}
          onConfirm={change}
          onClose={close}
        >
          <p>{text}</p>
        </ConfirmDialog>
      ));
    return (
      <Button icon={icon} onClick={ask}>
        {verb === 'Skip' ? 'Skip one event' : verb}
      </Button>
    );
  };
  const toggle = () => write(details, { isPaused: !isPaused });
  const skip = () =>
    call(api.POST('/api/v1/integrations/{id}/skip', { params, body: { position } }));
  const test = async () => {
    const { error } = await call(api.POST('/api/v1/integrations/{id}/test', { params, body: {} }));
    if (error) throw new ApiError(409, error);
    toast('The target has taken the event.');
  };
  const remove = async () => {
    await call(api.DELETE('/api/v1/integrations/{id}', { params }));
    toast('The integration is deleted.');
    go(link(['integrations']));
  };
  const edit = () =>
    open((close) => (
      <IntegrationDialog applicationId={applicationId} old={details} onClose={close} />
    ));
  const replay = () => open((close) => <ReplayDialog one={integration} onClose={close} />);
  return (
    <>
      {lastError &&
        confirmed('Skip', SkipForward, `Event ${position} will not be delivered.`, skip)}
      {confirmed('Test', Send, 'A log event is sent to the target.', test)}
      {isPaused
        ? confirmed('Resume', Play, 'The events that wait are delivered.', toggle)
        : confirmed('Pause', Pause, 'Events wait for as long as the event log keeps them.', toggle)}
      <Button icon={RotateCcw} onClick={replay}>
        Replay
      </Button>
      <Button icon={Pencil} onClick={edit}>
        Edit
      </Button>
      {confirmed('Delete', Trash2, 'Events that wait are not delivered.', remove)}
    </>
  );
}
