// EliasDB's cluster terminal, at /db/cluster.html, with its controls under their names.
// Source: `server/pages.go` in the krotik/eliasdb repository.
import { Eraser, Settings2 } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { useQuery } from '../api/useQuery.ts';
import { queryParam } from '../app/router.ts';
import { count, sentence } from '../text/format.ts';
import { Badge, Button, Card, Facts, Loaded, Name, Notice, Page } from '../ui/index.ts';
import { ClusterTabs } from './ClusterTabs.tsx';
import { ConfigPanel, isCalled } from './ConfigPanel.tsx';
import { type Line, Lines } from './Log.tsx';
import { Replication } from './Replication.tsx';
import { role } from './status.tsx';
import { EVERY_MS, useCluster } from './useCluster.ts';
import { type Member, memberLink } from './verdict.ts';

type State = Schema<'EliasState'>;

/** EliasDB writes a map as a list of keys and values in turn. */
function pairs(list: readonly string[]): [string, string][] {
  return list.flatMap((key, at) => (at % 2 === 0 ? [[key, list[at + 1] ?? '']] : []));
}

function Tiles({ state, members }: { state: State; members: readonly Member[] }) {
  const failed = new Map(pairs(state.failed));
  const { data: infos } = useQuery(
    (signal) => api.GET('/db/v1/cluster/memberinfos', { signal }),
    [state.members, [...failed.keys()]],
    { keepsPrevious: true },
  );
  return (
    <ul class="cluster-grid" aria-label="Members">
      {pairs(state.members).map(([name, address]) => {
        const member = members.find((one) => one.name === name);
        const info = infos?.[name];
        const url = info && 'termurl' in info && info.termurl.startsWith('http://') && info.termurl;
        const error = failed.get(name);
        const lag = member?.lag;
        return (
          <li key={`${name} ${address}`} class={`card cluster-tile ${error ? 'failed' : ''}`}>
            <div class="row spread">
              <a href={memberLink({ name })}>
                <Name value={name} isStrong />
              </a>
              <Badge tone={error ? 'bad' : 'good'}>{error ? 'Failed' : 'Running'}</Badge>
            </div>
            <Facts
              facts={[
                ['Network Interface', address],
                ['Role', member && role(member)],
                ['Lag', typeof lag === 'number' && count(lag, 'log entry', 'log entries')],
                ['Term URL', url && <a href={url}>{url}</a>],
              ]}
            />
            {error && <p class="small name">{sentence(error)}</p>}
          </li>
        );
      })}
    </ul>
  );
}

function parseLine(text: string, key: number): Line {
  const [time = '', ...words] = text.split(' ');
  return { key, time: Number(time), message: words.join(' ') };
}

function MemberLog() {
  const [isLive, setLive] = useState(true);
  const query = useQuery((signal) => api.GET('/db/v1/cluster/log', { signal }), [], {
    everyMs: isLive ? EVERY_MS : Number.POSITIVE_INFINITY,
  });
  const clear = useAction(() => call(api.DELETE('/db/v1/cluster/log')));
  const actions = (
    <>
      <Button icon={Eraser} isBusy={clear.isBusy} onClick={clear.run}>
        Clear
      </Button>
      <Button onClick={() => setLive(!isLive)}>Live Log: {isLive ? 'On' : 'Off'}</Button>
    </>
  );
  return (
    <Card title="Member Log" actions={actions}>
      {clear.error && (
        <Notice tone="bad" isAlert>
          {sentence(clear.error.message)}
        </Notice>
      )}
      <Loaded query={query}>
        {(lines) => <Lines label="Member Log" lines={lines.map(parseLine)} empty="No lines." />}
      </Loaded>
    </Card>
  );
}

export function TerminalPage() {
  const [isPanelShown, setPanelShown] = useState(false);
  const query = useQuery((signal) => api.GET('/db/v1/cluster/', { signal }), [], {
    everyMs: EVERY_MS,
  });
  const members = useCluster().data?.members ?? [];
  const [own = '', address] = query.data?.members ?? [];
  const version = members.find((member) => member.name === own)?.report?.version;
  const joined = queryParam('joined');
  const hasJoined = members.some(({ name }) => name !== own && isCalled(name, joined));
  return (
    <Page
      title="Tern Cluster Terminal"
      status={version && <Badge>{version}</Badge>}
      subtitle={own && `Member ${own} · Network Interface ${address}`}
      actions={
        <Button icon={Settings2} onClick={() => setPanelShown(!isPanelShown)}>
          {isPanelShown ? 'Hide' : 'Show'} Config Panel
        </Button>
      }
    >
      <ClusterTabs />
      {hasJoined && <Notice tone="good">This instance joined the cluster of {joined}</Notice>}
      {isPanelShown && <ConfigPanel own={own} members={members} />}
      <Loaded query={query}>
        {(state) => (
          <>
            <Tiles state={state} members={members} />
            <Replication state={state} members={members} />
          </>
        )}
      </Loaded>
      <MemberLog />
    </Page>
  );
}
