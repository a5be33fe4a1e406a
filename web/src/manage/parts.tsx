// What the views of tenants, users, applications, profiles, keys and MQTT have in common.
import { SearchX } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { QueryState } from '../api/useQuery.ts';
import { queryParam, setQuery } from '../app/router.ts';
import { tenantId, tenants } from '../app/session.ts';
import {
  Button,
  Card,
  Code,
  type Column,
  Dialog,
  Empty,
  Loaded,
  Name,
  Notice,
  Pager,
  pageQuery,
  SearchBox,
  Table,
} from '../ui/index.ts';
import './manage.css';

type Render = (close: () => void) => ComponentChildren;
export type Open = (render: Render) => void;

/**
 * One dialog at a time. It belongs to the page and keeps the data that it was opened with, so it
 * stays when its row leaves the list.
 */
export function useDialog(): [dialog: ComponentChildren, open: Open] {
  const [shown, setShown] = useState<{ render: Render }>();
  return [shown?.render(() => setShown(undefined)), (render) => setShown({ render })];
}

/** The page and the search that the address names. */
export function listQuery() {
  return { ...pageQuery(), search: queryParam('search') };
}

export function tenantName(id: string): string {
  return tenants.value.find((tenant) => tenant.id === id)?.name ?? id;
}

/** The name of the tenant that lists are narrowed to. */
export function chosenTenantName(): string | undefined {
  return tenantId.value && tenantName(tenantId.value);
}

export function NameLink({ name, href }: { name: string; href: string }) {
  return (
    <a href={href}>
      <Name value={name} />
    </a>
  );
}

interface ListProps<Row> {
  /** What is listed, in the plural. */
  label: string;
  query: QueryState<{ totalCount: number; result: Row[] }>;
  columns: readonly (Column<Row> | false)[];
  rowKey: (row: Row) => string;
  empty: ComponentChildren;
  /** Stands in place of the search box. */
  toolbar?: ComponentChildren;
  title?: string;
  actions?: ComponentChildren;
}

export function ListCard<Row>({ label, query, toolbar, title, actions, ...table }: ListProps<Row>) {
  const search = queryParam('search');
  const noMatch = (
    <Empty
      icon={SearchX}
      title={`No ${label} match`}
      action={<Button onClick={() => setQuery({ search: '' })}>Clear the search</Button>}
    />
  );
  const hasSearch = !title && (search !== '' || query.isLoading || query.data?.totalCount !== 0);
  const onChange = (text: string) => setQuery({ search: text });
  const tools =
    toolbar ??
    (hasSearch && <SearchBox label={`Search ${label}`} value={search} onChange={onChange} />);
  return (
    <Card isFlush title={title} actions={actions}>
      {tools && <div class="toolbar">{tools}</div>}
      <Loaded query={query}>
        {({ result, totalCount }) => (
          <>
            <Table {...table} label={label} rows={result} empty={search ? noMatch : table.empty} />
            <Pager total={totalCount} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

/** Fields that few people need. It opens by itself to show one that is invalid. */
export function Fold({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <details
      onInvalidCapture={(event) => {
        event.currentTarget.open = true;
      }}
    >
      <summary>{title}</summary>
      <div class="stack">{children}</div>
    </details>
  );
}

interface OnceProps {
  title: string;
  what: 'token' | 'password' | 'link' | 'list';
  secret: string;
  onClose: () => void;
  children?: ComponentChildren;
}

/** A secret that the server has just generated. It would be lost, so Escape does not close it. */
export function ShownOnce({ title, what, secret, onClose, children }: OnceProps) {
  return (
    <Dialog title={title}>
      <Notice tone="warning">Copy the {what} now. It is not shown again.</Notice>
      <figure aria-label={`The ${what}`}>
        <Code text={secret} what={`the ${what}`} />
      </figure>
      {children}
      <div class="row">
        <Button kind="primary" onClick={onClose}>
          Done
        </Button>
      </div>
    </Dialog>
  );
}

/** A block of text with a caption. */
export function Example({ title, text }: { title: string; text: string }) {
  return (
    <figure class="command" aria-label={title}>
      <figcaption class="muted small">{title}</figcaption>
      <Code text={text} what={`“${title}”`} />
    </figure>
  );
}
