// The devices or the gateways of a multicast group or a firmware update: list, add and remove.
import { Plus, SearchX } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { api, call, toApiError } from '../api/client.ts';
import { type QueryState, useQuery } from '../api/useQuery.ts';
import { useDialog } from '../manage/parts.tsx';
import { count, number } from '../text/format.ts';
import {
  Button,
  Card,
  CheckField,
  type Column,
  ConfirmDialog,
  Empty,
  Hex,
  Loaded,
  Name,
  Pager,
  SearchBox,
  Table,
  toast,
} from '../ui/index.ts';

/** The most that the API lists, adds or removes in one call. */
const BATCH = 1_000;
const CANDIDATES_SHOWN = 100;
const ALL_MAX = 20_000;

type List<Row> = { totalCount: number; result: Row[] };
type Candidate = { eui: string; name: string };
type Search = (query: {
  search: string;
  limit: number;
  offset: number;
}) => Promise<List<Candidate>>;
type Verb = 'add' | 'remove';

export interface Membership {
  kind: 'device' | 'gateway';
  candidates: Search;
  /** Can be repeated: to add a member again changes nothing. */
  change: (verb: Verb, euis: string[]) => Promise<unknown>;
  command: (verb: Verb, euis: string[]) => string;
  /** What the user should know before each change. */
  notes: Record<Verb, string>;
}

export function devicesOf(filter: { applicationId: string; deviceProfileId?: string }): Search {
  return async (page) => {
    const list = await call(api.GET('/api/devices', { params: { query: { ...page, ...filter } } }));
    return { ...list, result: list.result.map(({ devEui, name }) => ({ eui: devEui, name })) };
  };
}

/** The gateways of the application's tenant. */
export function gatewaysOf(applicationId: string): Search {
  return async (page) => {
    const path = { id: applicationId };
    const { application } = await call(api.GET('/api/applications/{id}', { params: { path } }));
    const query = { ...page, tenantId: application.tenantId };
    const list = await call(api.GET('/api/gateways', { params: { query } }));
    return {
      ...list,
      result: list.result.map(({ gatewayId, name }) => ({ eui: gatewayId, name })),
    };
  };
}

async function allMatches({ candidates }: Membership, search: string): Promise<string[]> {
  const euis: string[] = [];
  for (let offset = 0; ; offset += BATCH) {
    const { totalCount, result } = await candidates({ search, limit: BATCH, offset });
    if (totalCount > ALL_MAX) throw new Error(`at most ${number(ALL_MAX)} are added at once`);
    euis.push(...result.map(({ eui }) => eui));
    if (offset + BATCH >= totalCount) return euis;
  }
}

async function changeAll({ kind, change }: Membership, verb: Verb, euis: string[]): Promise<void> {
  const done = (total: number) => `${verb === 'add' ? 'Added' : 'Removed'} ${count(total, kind)}`;
  // A group takes its gateways one by one.
  const step = kind === 'gateway' ? 1 : BATCH;
  for (let at = 0; at < euis.length; at += step) {
    await change(verb, euis.slice(at, at + step)).catch((thrown) => {
      const error = toApiError(thrown);
      if (at > 0) error.message = `${done(at)}, and then stopped: ${error.message}`;
      throw error;
    });
  }
  toast(done(euis.length));
}

const CANDIDATE_COLUMNS: Column<Candidate>[] = [
  { title: 'Name', cell: (row) => <Name value={row.name} /> },
  { title: 'EUI', cell: (row) => <Hex value={row.eui} /> },
];

function AddMembers({ of, onClose }: { of: Membership; onClose: () => void }) {
  const { kind } = of;
  const [search, setSearch] = useState('');
  const [keys, setKeys] = useState(new Set<string>());
  const [wantsAll, setWantsAll] = useState(false);
  const query = { search, limit: CANDIDATES_SHOWN, offset: 0 };
  const list = useQuery(
    async () => ({ data: await of.candidates(query), response: new Response() }),
    [query],
    { keepsPrevious: true },
  );
  const matches = list.data?.totalCount ?? 0;
  const isAll = wantsAll && matches > CANDIDATES_SHOWN;
  const total = isAll ? matches : keys.size;
  return (
    <ConfirmDialog
      title={`Add ${kind}s`}
      confirm={total > 0 ? `Add ${count(total, kind)}` : 'Add'}
      isDangerous={false}
      isDisabled={total === 0 || list.isLoading}
      command={of.command('add', isAll || total === 0 ? [kind.toUpperCase()] : [...keys])}
      onConfirm={async () => changeAll(of, 'add', isAll ? await allMatches(of, search) : [...keys])}
      onClose={onClose}
    >
      <p>{of.notes.add}</p>
      <div class="row">
        <SearchBox label={`Search ${kind}s`} value={search} onChange={setSearch} />
      </div>
      <Loaded query={list}>
        {({ result }) => (
          <div class="candidates" hidden={isAll}>
            <Table
              label={`${kind}s to add`}
              columns={CANDIDATE_COLUMNS}
              rows={result}
              rowKey={(row) => row.eui}
              selection={{ keys, onChange: setKeys, isLoading: list.isLoading }}
              empty={<Empty icon={SearchX} title={`No ${kind}s found`} />}
            />
          </div>
        )}
      </Loaded>
      {matches > CANDIDATES_SHOWN && (
        <CheckField
          label={`All ${number(matches)} that match`}
          hint={`The list shows the first ${CANDIDATES_SHOWN}.`}
          value={wantsAll}
          onChange={setWantsAll}
        />
      )}
    </ConfirmDialog>
  );
}

interface Props<Row> {
  title: string;
  of: Membership;
  canChange: boolean;
  query: QueryState<List<Row>>;
  columns: readonly (Column<Row> | false)[];
  /** Returns the EUI. */
  rowKey: (row: Row) => string;
  empty: ComponentChildren;
}

export function Members<Row>({ title, of, canChange, query, ...table }: Props<Row>) {
  const [dialog, open] = useDialog();
  const [keys, setKeys] = useState(new Set<string>());
  const removal = `Remove ${count(keys.size, of.kind)}`;
  const add = () => open((close) => <AddMembers of={of} onClose={close} />);
  const remove = () =>
    open((close) => (
      <ConfirmDialog
        title={`${removal}?`}
        confirm="Remove"
        command={of.command('remove', [...keys])}
        onConfirm={() => changeAll(of, 'remove', [...keys]).then(() => setKeys(new Set()))}
        onClose={close}
      >
        <p>{of.notes.remove}</p>
      </ConfirmDialog>
    ));
  const actions = (
    <>
      {keys.size > 0 && (
        <Button isSmall onClick={remove}>
          {removal}
        </Button>
      )}
      <Button isSmall icon={Plus} onClick={add}>{`Add ${of.kind}s`}</Button>
    </>
  );
  const selection = canChange ? { keys, onChange: setKeys, isLoading: query.isLoading } : undefined;
  return (
    <Card title={title} isFlush actions={canChange && actions}>
      <Loaded query={query}>
        {({ result, totalCount }) => (
          <>
            <Table {...table} label={title} rows={result} selection={selection} />
            <Pager total={totalCount} />
          </>
        )}
      </Loaded>
      {dialog}
    </Card>
  );
}
