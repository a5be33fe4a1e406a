// A list of frames, one line each, with what the list lacks. A line opens the frame's story.
import './frames.css';
import { Link, SearchX, TriangleAlert } from 'lucide-preact';
import { type ComponentChildren, Fragment } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { link } from '../app/router.ts';
import { tern } from '../text/command.ts';
import { count, dateAndTime, sentence, timeOfDay } from '../text/format.ts';
import { Badge, Button, Command, Dialog, Empty, Name, Notice } from '../ui/index.ts';
import { registerButton } from './Register.tsx';
import { Story } from './Story.tsx';
import type { Frame, Frames } from './useFrames.ts';
import { badgeOf, measure, senderOf, summaryOf, titleOf, windowName } from './words.ts';

function answerOf({ answer }: Frame): string {
  const accepted = answer?.attempts.find((attempt) => attempt.txAck === 'OK');
  return accepted ? windowName(accepted.window) : '';
}

function Row({ frame, onOpen }: { frame: Frame; onOpen: (frame: Frame) => void }) {
  // A record never changes, so its line is built once, however often the list grows.
  return useMemo(() => {
    const [label, tone] = badgeOf(frame);
    const [best, ...others] = frame.receptions;
    return (
      <li>
        <button type="button" class="frame-line" onClick={() => onOpen(frame)}>
          <time class="frame-time muted" dateTime={frame.time} title={dateAndTime(frame.time)}>
            {timeOfDay(frame.time)}
          </time>
          <span class="frame-badge">
            <Badge tone={tone}>{label}</Badge>
          </span>
          <span class="frame-sender truncate strong">
            <Name value={senderOf(frame)} />
          </span>
          <span class="frame-summary truncate">{summaryOf(frame)}</span>
          <span class="frame-gateway truncate muted">
            <Name value={best?.gatewayName ?? frame.gatewayId ?? ''} />
            {others.length > 0 && ` and ${others.length} more`}
          </span>
          <span class="frame-signal muted">{measure(best?.rssi, 'dBm')}</span>
          <span class="frame-answer muted">{answerOf(frame)}</span>
        </button>
        {registerButton(frame)}
      </li>
    );
  }, [frame, onOpen]);
}

/** For the eye only: each line is one button, which a screen reader reads whole. */
function Headings() {
  return (
    <div class="frame-headings" aria-hidden="true">
      <span class="frame-time">Time</span>
      <span class="frame-badge">Verdict</span>
      <span class="frame-sender">Device</span>
      <span class="frame-summary">Content</span>
      <span class="frame-gateway">Gateway</span>
      <span class="frame-signal">Signal</span>
      <span class="frame-answer">Answer</span>
    </div>
  );
}

function Gaps({ feed }: { feed: Frames }) {
  const { unreachable, missed, isOpen, error } = feed;
  return (
    <div class="frame-gaps stack tight" role="status">
      {!isOpen && error && (
        <Notice tone="warning" title="No new frames are coming">
          {sentence(error.message)} {error.isTransient && 'The page keeps trying.'}
        </Notice>
      )}
      {isOpen && unreachable.length > 0 && (
        <Notice tone="warning" title={`No answer from ${unreachable.join(', ')}`}>
          Frames that were decided there are missing from this list.
        </Notice>
      )}
      {missed > 0 && (
        <Notice tone="warning" title={`Up to ${count(missed, 'frame')} left out`}>
          They came faster than this page could read them. A filter helps.
        </Notice>
      )}
    </div>
  );
}

function StoryDialog({ frame, onClose }: { frame: Frame; onClose: () => void }) {
  return (
    <Dialog title={titleOf(frame)} isWide onClose={onClose}>
      <Story frame={frame} />
      <Command text={tern('watch', [], { frame: frame.id })} />
      <div class="row">
        <Button icon={Link} href={link(['frames', frame.id])}>
          Open as a page
        </Button>
      </div>
    </Dialog>
  );
}

/** Frames that may be of several days, each day under its date. */
export function FramesByDay({ frames }: { frames: readonly Frame[] }) {
  const [opened, open] = useState<Frame>();
  const dayOf = (frame: Frame) => dateAndTime(frame.time).slice(0, 10);
  return (
    <div class="frames">
      <Headings />
      {[...new Set(frames.map(dayOf))].map((day) => (
        <Fragment key={day}>
          <h2 class="frame-day">{day}</h2>
          <ul aria-label={`Frames of ${day}`}>
            {frames
              .filter((frame) => dayOf(frame) === day)
              .map((frame) => (
                <Row key={frame.id} frame={frame} onOpen={open} />
              ))}
          </ul>
        </Fragment>
      ))}
      {opened && <StoryDialog frame={opened} onClose={() => open(undefined)} />}
    </div>
  );
}

export function Rows({ feed, empty }: { feed: Frames; empty: ComponentChildren }) {
  const [opened, open] = useState<Frame>();
  const { frames, error } = feed;
  if (!frames && !error) return <div class="skeleton" role="status" aria-label="Loading" />;
  if (!frames) {
    const isMissing = error?.status === 404;
    return (
      <Empty
        icon={isMissing ? SearchX : TriangleAlert}
        title={isMissing ? 'Not found' : 'The frames could not be read'}
      >
        {sentence(error?.message ?? '')} {isMissing && 'Give its whole name or EUI.'}
      </Empty>
    );
  }
  return (
    <div class="frames">
      <Gaps feed={feed} />
      {frames.length > 0 && <Headings />}
      {frames.length === 0 ? (
        empty
      ) : (
        <ul aria-label="Frames">
          {frames.map((frame) => (
            <Row key={frame.id} frame={frame} onOpen={open} />
          ))}
        </ul>
      )}
      {opened && <StoryDialog frame={opened} onClose={() => open(undefined)} />}
    </div>
  );
}
