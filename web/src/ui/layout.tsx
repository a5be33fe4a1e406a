// The parts that give a view its shape: page, cards, tabs, figures, lists of facts.
import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { queryParam } from '../app/router.ts';
import { leftToRight, withoutOverrides } from '../text/direction.ts';
import type { Tone } from './feedback.tsx';

interface PageProps {
  title: string;
  /** Badges, shown beside the title. */
  status?: ComponentChildren;
  subtitle?: ComponentChildren;
  parent?: [label: string, href: string];
  actions?: ComponentChildren;
  /** For a page that is one form. */
  isNarrow?: boolean;
  children?: ComponentChildren;
}

export function Page({ title, status, subtitle, parent, actions, isNarrow, children }: PageProps) {
  useEffect(() => {
    document.title = leftToRight(withoutOverrides(`${title} · Tern`));
  }, [title]);
  return (
    <div class={isNarrow ? 'page narrow stack' : 'page stack'}>
      <div class="page-head">
        <div class="page-title">
          {parent && (
            <a class="page-parent" href={parent[1]}>
              {parent[0]}
            </a>
          )}
          <div class="row">
            <h1>
              <bdi>{title}</bdi>
            </h1>
            {status}
          </div>
          {subtitle && <p class="muted">{subtitle}</p>}
        </div>
        {actions && <div class="row">{actions}</div>}
      </div>
      {children}
    </div>
  );
}

interface CardProps {
  title?: ComponentChildren;
  actions?: ComponentChildren;
  /** Without padding, for a table, a list or a map. */
  isFlush?: boolean;
  children?: ComponentChildren;
}

export function Card({ title, actions, isFlush, children }: CardProps) {
  return (
    <section class="card">
      {(title || actions) && (
        <div class="card-head">
          {title && <h2>{title}</h2>}
          {actions && <div class="row">{actions}</div>}
        </div>
      )}
      <div class={isFlush ? 'card-flush' : 'card-body stack'}>{children}</div>
    </section>
  );
}

/** The tab that the address names, or else the one called '', and what `Tabs` shows of all. */
export function tabsOf<Name extends string>(
  offered: readonly (readonly [name: Name, label: string])[],
  hrefOf: (name: Name) => string,
) {
  const tab = offered.find(([name]) => name === queryParam('tab'))?.[0] ?? '';
  const tabs = offered.map(([name, label]) => ({
    label,
    href: hrefOf(name),
    isCurrent: name === tab,
  }));
  return { tab, tabs };
}

/** Links between the parts of one view. */
export function Tabs(props: {
  tabs: readonly { label: string; href: string; isCurrent: boolean }[];
}) {
  const bar = useRef<HTMLElement>(null);
  const current = props.tabs.find((tab) => tab.isCurrent)?.href;
  // On a phone the current tab may lie beyond the edge.
  useEffect(() => {
    const tab = current && bar.current?.querySelector('[aria-current]');
    if (tab) tab.scrollIntoView({ block: 'nearest', inline: 'center' });
  }, [current]);
  return (
    <nav ref={bar} class="tabs" aria-label="Parts of this page">
      {props.tabs.map(({ label, href, isCurrent }) => (
        <a key={href} href={href} aria-current={isCurrent ? 'page' : undefined}>
          {label}
        </a>
      ))}
    </nav>
  );
}

interface StatProps {
  label: string;
  value: ComponentChildren;
  note?: ComponentChildren;
  /** Colours the note. */
  tone?: Tone;
  href?: string;
}

/** One figure. Several stand side by side in `<div class="stats">`. */
export function Stat({ label, value, note, tone = 'neutral', href }: StatProps) {
  const content = (
    <>
      <span class="stat-label">{label}</span>
      <span class="stat-value">{value}</span>
      {note && <span class={`stat-note tone-${tone}`}>{note}</span>}
    </>
  );
  if (!href) return <div class="card stat">{content}</div>;
  return (
    <a class="card stat" href={href}>
      {content}
    </a>
  );
}

type Fact = readonly [label: string, value: ComponentChildren];

/** Labels with their values. A fact whose value is empty or `false` is left out. */
export function Facts({ facts }: { facts: readonly Fact[] }) {
  const given = facts.filter(([, value]) => value === 0 || Boolean(value));
  return (
    <dl class="facts">
      {given.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}
