// Tables and their pages. On a phone each row becomes a block, with the columns' titles as labels.
import { ArrowDown, ArrowUp, ChevronLeft, ChevronRight } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { queryParam, setQuery } from '../app/router.ts';
import { number } from '../text/format.ts';
import { Button } from './Button.tsx';

const PAGE_SIZE = 50;

export interface Column<Row> {
  title: string;
  /** Tells it from a column with the same title. */
  id?: string;
  cell: (row: Row) => ComponentChildren;
  /** `number` aligns to the right; `actions` also hides the title. */
  kind?: 'number' | 'actions';
  /** Left out on a phone. */
  isMinor?: boolean;
  /** The value of `orderBy` that sorts by this column. The address keeps it, and `desc`. */
  orderBy?: string;
}

interface RowSelection {
  keys: ReadonlySet<string>;
  onChange: (keys: Set<string>) => void;
  /** The rows are still those of the page or the filter before, and must not be chosen. */
  isLoading: boolean;
}

interface Props<Row> {
  /** What the table lists, for screen readers. */
  label: string;
  /** A column that is `false` is left out. */
  columns: readonly (Column<Row> | false)[];
  rows: readonly Row[];
  rowKey: (row: Row) => string;
  /** Shown in place of a table without rows. */
  empty: ComponentChildren;
  selection?: RowSelection | undefined;
}

function Heading<Row>({ column }: { column: Column<Row> }) {
  const { title, kind, orderBy } = column;
  const isSorted = orderBy !== undefined && queryParam('orderBy') === orderBy;
  const isDescending = isSorted && queryParam('desc') === 'true';
  const Arrow = isDescending ? ArrowDown : ArrowUp;
  const direction = isDescending ? 'descending' : 'ascending';
  const sort = () => setQuery({ orderBy, desc: (isSorted && !isDescending) || undefined });
  return (
    <th scope="col" class={kind} aria-sort={isSorted ? direction : undefined}>
      {orderBy ? (
        <button type="button" onClick={sort}>
          {title}
          {isSorted && <Arrow size={13} aria-hidden="true" />}
        </button>
      ) : (
        <span class={kind === 'actions' ? 'visually-hidden' : undefined}>{title}</span>
      )}
    </th>
  );
}

export function Table<Row>({ label, rows, rowKey, empty, selection, ...props }: Props<Row>) {
  if (rows.length === 0) return empty;
  const columns = props.columns.filter((column) => column !== false);
  const box = (name: string, keys: string[]) => (
    <input
      type="checkbox"
      aria-label={name}
      disabled={selection?.isLoading}
      checked={keys.every((key) => selection?.keys.has(key))}
      onChange={({ currentTarget }) => {
        const others = [...(selection?.keys ?? [])].filter((key) => !keys.includes(key));
        selection?.onChange(new Set(currentTarget.checked ? [...others, ...keys] : others));
      }}
    />
  );
  return (
    <div class="table">
      <table aria-label={label}>
        <thead>
          <tr>
            {selection && (
              <td class="select">{box('Select all on this page', rows.map(rowKey))}</td>
            )}
            {columns.map((column) => (
              <Heading key={column.id ?? column.title} column={column} />
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={rowKey(row)}>
              {selection && <td class="select">{box(`Select ${rowKey(row)}`, [rowKey(row)])}</td>}
              {columns.map(({ id, title, cell, kind, isMinor }, index) => (
                <td
                  key={id ?? title}
                  class={[kind, isMinor && 'minor', index === 0 && 'first']
                    .filter(Boolean)
                    .join(' ')}
                  data-label={title}
                >
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function currentPage(): number {
  return Math.min(Math.max(Math.floor(Number(queryParam('page'))) || 1, 1), 1e7);
}

/** `limit` and `offset` for the page that the address names. */
export function pageQuery(): { limit: number; offset: number } {
  return { limit: PAGE_SIZE, offset: (currentPage() - 1) * PAGE_SIZE };
}

export function Pager({ total }: { total: number }) {
  const page = currentPage();
  const last = Math.max(Math.ceil(total / PAGE_SIZE), 1);
  useEffect(() => {
    if (page > last) setQuery({ page: last });
  }, [page, last]);
  if (last === 1) return null;
  const turn = (to: number) => () => {
    setQuery({ page: to });
    scrollTo(0, 0);
  };
  const [from, to] = [(page - 1) * PAGE_SIZE + 1, Math.min(page * PAGE_SIZE, total)].map(number);
  return (
    <div class="pager">
      <span class="muted">{`${from}–${to} of ${number(total)}`}</span>
      <Button
        icon={ChevronLeft}
        label="Previous page"
        isDisabled={page <= 1}
        onClick={turn(page - 1)}
      />
      <Button
        icon={ChevronRight}
        label="Next page"
        isDisabled={page >= last}
        onClick={turn(page + 1)}
      />
    </div>
  );
}
