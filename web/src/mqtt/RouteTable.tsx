// Which nodes have subscribers of which topic filters, and whether all nodes agree about that.
import { ListChecks, Split } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { useQuery } from '../api/useQuery.ts';
import { queryParam, setQuery } from '../app/router.ts';
import { tern } from '../text/command.ts';
import { count, sentence, timeOfDay } from '../text/format.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  Command,
  Empty,
  Loaded,
  Name,
  Notice,
  Table,
} from '../ui/index.ts';
import { MqttPage, NoAnswer } from './MqttPage.tsx';

function Verdict({ check, at }: { check: Schema<'RouteCheck'>; at: number }) {
  const { routeCount, differences, unanswered } = check;
  const who = unanswered.length > 0 ? 'The nodes that answered' : 'All nodes';
  return (
    <>
      <NoAnswer nodes={unanswered}>Their tables were not compared.</NoAnswer>
      {differences.length === 0 ? (
        <Notice tone={unanswered.length > 0 ? 'info' : 'good'} title={`${who} agree`}>
          {count(routeCount, 'route')}, compared at {timeOfDay(at)}.
        </Notice>
      ) : (
        <Notice tone="warning" title={`The tables differed at ${timeOfDay(at)}`}>
          {differences.map(({ holder, owner }) => (
            <p key={`${holder} ${owner}`}>
              <Name value={holder} /> has a wrong copy of the routes of <Name value={owner} />.
            </p>
          ))}
          <p>That is normal for a moment while clients subscribe. Compare again.</p>
        </Notice>
      )}
    </>
  );
}

function Check() {
  const [last, setLast] = useState<{ check: Schema<'RouteCheck'>; at: number }>();
  const { run, isBusy, error } = useAction(async () => {
    setLast(undefined);
    setLast({ check: await call(api.GET('/api/v1/mqtt/routes/check')), at: Date.now() });
  });
  return (
    <Card
      title="Do the nodes agree?"
      actions={
        <Button isSmall icon={ListChecks} isBusy={isBusy} onClick={run}>
          Compare the tables
        </Button>
      }
    >
      <div class="stack" role="status">
        {last ? (
          <Verdict {...last} />
        ) : (
          <p>A node sends a message on only to the nodes that its table names for the topic.</p>
        )}
        {error && <Notice tone="bad">{sentence(error.message)}</Notice>}
      </div>
      <Command text={tern('routes check', [])} />
    </Card>
  );
}

function columns(masked: string[]): Column<Schema<'MqttRoute'>>[] {
  const badge = (node: string) => (
    <Badge key={node} tone={masked.includes(node) ? 'warning' : 'neutral'}>
      {masked.includes(node) ? `${node}, unreachable` : node}
    </Badge>
  );
  return [
    { title: 'Topic filter', cell: (row) => <span class="mono name">{row.filter}</span> },
    {
      title: 'Subscribers on',
      cell: (row) => <span class="row tight">{row.nodes.map(badge)}</span>,
    },
  ];
}

const EMPTY = (
  <Empty icon={Split} title="No routes">
    A route appears when a connected client subscribes to a topic filter.
  </Empty>
);

export function RouteTable() {
  const afterFilter = queryParam('after');
  const page = useQuery(
    (signal) => api.GET('/api/v1/mqtt/routes', { params: { query: { afterFilter } }, signal }),
    [afterFilter],
  );
  const turn = (after: string, label: string) => (
    <Button onClick={() => setQuery({ after })}>{label}</Button>
  );
  return (
    <MqttPage>
      <Check />
      <NoAnswer nodes={page.data?.masked}>Their routes may be out of date.</NoAnswer>
      {page.data?.partial && (
        <Notice>
          This node holds only a part of the table, because <code>routing.mode</code> is{' '}
          <code>ring</code>.
        </Notice>
      )}
      <Card isFlush title="The table of this node">
        <Loaded query={page}>
          {({ routes, masked, nextFilter }) => (
            <>
              <Table
                label="routes"
                columns={columns(masked)}
                rows={routes}
                rowKey={(row) => row.filter}
                empty={EMPTY}
              />
              {(afterFilter || nextFilter) && (
                <div class="pager">
                  {afterFilter && turn('', 'First page')}
                  {nextFilter && turn(nextFilter, 'Next page')}
                </div>
              )}
            </>
          )}
        </Loaded>
      </Card>
      <Command text={tern('routes list', [])} />
    </MqttPage>
  );
}
