// How a view tells its state: badges, notices, meters, and what stands in place of missing data.
import { CircleAlert, CircleCheck, Info, Lock, SearchX, TriangleAlert } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import type { QueryState } from '../api/useQuery.ts';
import { sentence } from '../text/format.ts';
import type { Icon } from './Button.tsx';

export type Tone = 'neutral' | 'info' | 'good' | 'warning' | 'bad';

export const TONE_ICONS: Record<Tone, Icon> = {
  neutral: Info,
  info: Info,
  good: CircleCheck,
  warning: TriangleAlert,
  bad: CircleAlert,
};

export function Badge({
  tone = 'neutral',
  children,
}: {
  tone?: Tone;
  children: ComponentChildren;
}) {
  return <span class={`badge tone-${tone}`}>{children}</span>;
}

interface NoticeProps {
  tone?: Tone;
  title?: ComponentChildren;
  action?: ComponentChildren;
  /** Read out at once by a screen reader: for the failure of what the user has just done. */
  isAlert?: boolean;
  children?: ComponentChildren;
}

export function Notice({ tone = 'info', title, action, isAlert, children }: NoticeProps) {
  const Icon = TONE_ICONS[tone];
  return (
    <div class={`notice tone-${tone}`} role={isAlert ? 'alert' : undefined}>
      <Icon size={18} aria-hidden="true" />
      <div class="notice-text">
        {title && <strong>{title}</strong>}
        {children && <div>{children}</div>}
      </div>
      {action && <div class="row">{action}</div>}
    </div>
  );
}

interface EmptyProps {
  icon: Icon;
  title: string;
  action?: ComponentChildren;
  children?: ComponentChildren;
}

/** Says what would be here, and how it gets here. */
export function Empty({ icon: Icon, title, action, children }: EmptyProps) {
  return (
    <div class="empty">
      <span class="empty-icon">
        <Icon size={22} aria-hidden="true" />
      </span>
      <strong>{title}</strong>
      {children && <p class="muted">{children}</p>}
      {action && <div class="row">{action}</div>}
    </div>
  );
}

/** A share of something, or the progress of work. Without `value` it only shows activity. */
export function Meter(props: { label: string; value?: number; max: number; tone?: Tone }) {
  const { label, value, max, tone = 'info' } = props;
  return <progress class={`meter tone-${tone}`} aria-label={label} value={value} max={max} />;
}

interface LoadedProps<T> {
  query: QueryState<T>;
  children: (data: T) => ComponentChildren;
}

/** Shows a query's data, marked if it is old, or else why there is none. */
export function Loaded<T>({ query, children }: LoadedProps<T>) {
  const { data, error, isStale, isLoading } = query;
  if (data !== undefined) {
    return (
      <div class="loaded" data-stale={isStale} aria-busy={isLoading}>
        {isStale && <span class="badge tone-warning stale-mark">May be out of date</span>}
        {children(data)}
      </div>
    );
  }
  if (!error) return <div class="skeleton" role="status" aria-label="Loading" />;
  const known: Record<number, [Icon, string]> = {
    403: [Lock, 'You may not see this'],
    404: [SearchX, 'Not found'],
  };
  const [icon, title] = known[error.status] ?? [TriangleAlert, 'This could not be read'];
  return (
    <Empty icon={icon} title={title}>
      {sentence(error.message)} {error.isTransient && 'The page keeps trying.'}
    </Empty>
  );
}
