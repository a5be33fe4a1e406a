// One alert: what is wrong and since when, where to look, and who attends to it.
import { Check, UserCheck } from 'lucide-preact';
import { api, call, type Schema, toApiError } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { dateAndTime, duration, sentence } from '../text/format.ts';
import { TONE_ICONS } from '../ui/feedback.tsx';
import { Ago, Badge, Button, Name, type Tone, toast } from '../ui/index.ts';
import { placeOf } from './place.ts';

export type Alert = Schema<'Alert'>;

function toneOf({ endedAt, severity, acknowledgement }: Alert): Tone {
  if (endedAt) return 'good';
  if (acknowledgement) return 'neutral';
  return severity === 'critical' ? 'bad' : 'warning';
}

function Times({ alert: { since, endedAt } }: { alert: Alert }) {
  const start = dateAndTime(since).slice(0, 16);
  if (!endedAt) {
    return (
      <>
        Since {start}, <Ago time={since} />
      </>
    );
  }
  const seconds = Math.max(Date.parse(endedAt) - Date.parse(since), 0) / 1_000;
  return (
    <>
      From {start} for {duration(seconds)}, ended <Ago time={endedAt} />
    </>
  );
}

export function AlertRow({ alert, onAcknowledge }: { alert: Alert; onAcknowledge: () => void }) {
  const { acknowledgement, endedAt } = alert;
  const [tone, place] = [toneOf(alert), placeOf(alert)];
  const Icon = tone === 'neutral' ? UserCheck : TONE_ICONS[tone];
  const params = { path: { id: alert.id } };
  const takeBack = useAction(() =>
    call(api.DELETE('/api/v1/alerts/{id}/acknowledgement', { params })).catch((error) =>
      toast(toApiError(error).message, 'bad'),
    ),
  );
  const title = <Name value={sentence(alert.title).replace(/\.$/, '')} />;
  const action = acknowledgement ? (
    <Button
      isSmall
      kind="quiet"
      label={`Take back: ${alert.title}`}
      isBusy={takeBack.isBusy}
      onClick={takeBack.run}
    >
      Take back
    </Button>
  ) : (
    <Button isSmall icon={Check} label={`Acknowledge: ${alert.title}`} onClick={onAcknowledge}>
      Acknowledge
    </Button>
  );
  return (
    <li class={`alert-row tone-${tone}`}>
      <span class="alert-icon">
        <Icon size={17} aria-hidden="true" />
      </span>
      <div class="alert-text">
        <div class="row tight">
          <h2>{place ? <a href={place}>{title}</a> : title}</h2>
          {alert.severity === 'critical' && !endedAt && <Badge tone="bad">Critical</Badge>}
        </div>
        {alert.detail && <Name value={sentence(alert.detail.replaceAll('`', ''))} />}
        <p class="muted small">
          <Times alert={alert} />
        </p>
        {acknowledgement && (
          <div class="alert-comment">
            <p class="muted small">
              Acknowledged by <Name value={acknowledgement.author} />,{' '}
              <Ago time={acknowledgement.writtenAt} />
            </p>
            {acknowledgement.comment && <bdi class="note-text">{acknowledgement.comment}</bdi>}
          </div>
        )}
      </div>
      {alert.canAcknowledge && !endedAt && <div class="alert-action">{action}</div>}
    </li>
  );
}
