// A button, or a link that looks like one.
import { LoaderCircle, type LucideIcon } from 'lucide-preact';
import type { ComponentChildren } from 'preact';

export type Icon = LucideIcon;

interface Props {
  kind?: 'primary' | 'plain' | 'quiet' | 'danger';
  icon?: Icon;
  /** The accessible name, for a button that shows only its icon or repeats in a list. */
  label?: string;
  href?: string;
  isSubmit?: boolean;
  isSmall?: boolean;
  isBusy?: boolean;
  isDisabled?: boolean;
  onClick?: () => unknown;
  children?: ComponentChildren;
}

export function Button(props: Props) {
  const { kind = 'plain', label, href, isBusy, children } = props;
  const Icon = isBusy ? LoaderCircle : props.icon;
  const classes = ['button', kind, props.isSmall && 'compact', !children && 'icon-only'];
  const shared = {
    class: classes.filter(Boolean).join(' '),
    'aria-label': label,
    title: children ? undefined : label,
  };
  const icon = Icon && <Icon size={16} class={isBusy ? 'spin' : undefined} aria-hidden="true" />;
  if (href) {
    return (
      <a {...shared} href={href}>
        {icon}
        {children}
      </a>
    );
  }
  // A busy button is not disabled, because it would lose the keyboard's focus.
  return (
    <button
      {...shared}
      type={props.isSubmit ? 'submit' : 'button'}
      disabled={props.isDisabled}
      aria-busy={isBusy}
      onClick={() => isBusy || props.onClick?.()}
    >
      {icon}
      {children}
    </button>
  );
}
