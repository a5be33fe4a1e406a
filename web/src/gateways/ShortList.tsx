// A few things that wait for an action, each with its button. More are shown on request.
import './gateways.css';
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { number } from '../text/format.ts';
import { Button } from '../ui/index.ts';

const SHOWN_MAX = 3;

export interface ShortRow {
  key: string;
  title: ComponentChildren;
  note: ComponentChildren;
  action: ComponentChildren;
}

export function ShortList({ label, rows }: { label: string; rows: readonly ShortRow[] }) {
  const [showsAll, setShowsAll] = useState(false);
  // The rows keep their order, so that no button moves away under the pointer.
  const [order] = useState<string[]>([]);
  const present = new Map(rows.map((row) => [row.key, row]));
  const keys = new Set([...order.filter((key) => present.has(key)), ...present.keys()]);
  order.splice(0, order.length, ...keys);
  const shown = order
    .slice(0, showsAll ? undefined : SHOWN_MAX)
    .flatMap((key) => present.get(key) ?? []);
  return (
    <ul class="list short-list" aria-label={label}>
      {shown.map(({ key, title, note, action }) => (
        <li key={key}>
          <div class="short-text">
            {title}
            <span class="muted name">{note}</span>
          </div>
          {action}
        </li>
      ))}
      {rows.length > SHOWN_MAX && (
        <li>
          <Button kind="quiet" isSmall onClick={() => setShowsAll(!showsAll)}>
            {showsAll ? 'Show fewer' : `Show all ${number(rows.length)}`}
          </Button>
        </li>
      )}
    </ul>
  );
}
