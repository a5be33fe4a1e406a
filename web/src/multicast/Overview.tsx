// The first tab of a multicast group: its figures, its settings, and whom its gateways reach.
import { RadioTower } from 'lucide-preact';
import { useState } from 'preact/hooks';
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { GatewayLink } from '../gateways/state.tsx';
import { tern } from '../text/command.ts';
import { count, number, sentence } from '../text/format.ts';
import { channelText, pingSlotText } from '../text/radio.ts';
import {
  Ago,
  Button,
  Card,
  type Column,
  Command,
  Empty,
  Facts,
  Hex,
  keyFact,
  Notice,
  Reveal,
  Stat,
  Table,
} from '../ui/index.ts';
import { ApplicationLink } from './parts.tsx';

export interface GroupProps {
  group: Schema<'MulticastGroup'>;
  status: Schema<'MulticastStatus'>;
}

const COVER: Column<Schema<'MulticastGateway'>>[] = [
  {
    title: 'Gateway',
    cell: (row) => (row.name ? <GatewayLink gateway={row} /> : <Hex value={row.gatewayId} />),
  },
  { title: 'Members covered', cell: (row) => number(row.deviceCount), kind: 'number' },
];

const UNCOVERED: Column<{ devEui: string; why: string }>[] = [
  {
    title: 'Device',
    cell: ({ devEui }) => (
      <a class="mono" href={link(['devices', devEui])}>
        {devEui}
      </a>
    ),
  },
  { title: 'Reason', cell: (row) => sentence(row.why) },
];

export function Figures({ group, status }: GroupProps) {
  const { uncoveredCount, partlySent, lastSentAt, lastError } = status;
  const tab = (name: string) => link(['multicast', group.id], { tab: name });
  return (
    <>
      <div class="stats">
        <Stat
          label="Members"
          value={number(status.deviceCount)}
          note={uncoveredCount > 0 && `${number(uncoveredCount)} not covered`}
          tone="warning"
          href={tab('members')}
        />
        <Stat label="Queued" value={number(status.queued)} href={tab('downlinks')} />
        <Stat
          label="Sent"
          value={number(status.sent)}
          note={lastSentAt && <Ago time={lastSentAt} />}
        />
        <Stat
          label="Dropped"
          value={number(status.dropped)}
          note={partlySent > 0 && `${number(partlySent)} sent to some members only`}
          tone="warning"
        />
      </div>
      {lastError && (
        <Notice
          tone="warning"
          title={
            <>
              A downlink missed members <Ago time={status.lastErrorAt} />
            </>
          }
        >
          {sentence(lastError)}
        </Notice>
      )}
    </>
  );
}

function Settings({ group, status }: GroupProps) {
  const [isShown, setShown] = useState(false);
  const key = (name: string, value: string) => keyFact(name, isShown || !value ? value : undefined);
  return (
    <Card
      title="Settings"
      actions={group.mcAppSKey && <Reveal what="keys" isShown={isShown} onChange={setShown} />}
    >
      <Facts
        facts={[
          ['Application', <ApplicationLink key="application" id={group.applicationId} />],
          ['Region', group.region],
          ['Channel', channelText(group.dr, group.frequency)],
          [
            'Ping slots',
            group.groupType === 'CLASS_B' && pingSlotText(group.classBPingSlotPeriodicity),
          ],
          ['Longest payload', count(status.maxPayloadSize, 'byte')],
          ['McAddr', <Hex key="address" value={group.mcAddr} />],
          key('McNwkSKey', group.mcNwkSKey),
          key('McAppSKey', group.mcAppSKey),
          ['Next frame counter', number(group.fCnt)],
          ['ID', <Hex key="id" value={group.id} />],
        ]}
      />
    </Card>
  );
}

function Cover({ status }: Pick<GroupProps, 'status'>) {
  const { uncovered, uncoveredCount, uncoveredReasons } = status;
  const rows = uncovered.map((devEui, at) => ({ devEui, why: uncoveredReasons[at] ?? '' }));
  const part = rows.length < uncoveredCount ? `, the first ${rows.length}` : '';
  const source = status.hasOwnGateways ? 'The group’s own' : 'Chosen by the server';
  return (
    <div class="stack">
      <Card title="Gateways that send" isFlush actions={<span class="muted">{source}</span>}>
        <Table
          label="Gateways that send"
          columns={COVER}
          rows={status.gateways}
          rowKey={(row) => row.gatewayId}
          empty={
            <Empty icon={RadioTower} title="No gateway would send">
              The group needs a member that a gateway has heard, or gateways of its own.
            </Empty>
          }
        />
      </Card>
      {uncoveredCount > 0 && (
        <Card title={`Members that are not covered${part}`} isFlush>
          <Table
            label="Members that are not covered"
            columns={UNCOVERED}
            rows={rows}
            rowKey={(row) => row.devEui}
            empty={null}
          />
        </Card>
      )}
    </div>
  );
}

export function Overview({ group, status }: GroupProps) {
  const update = status.fuotaDeploymentId;
  return (
    <>
      {update && (
        <Notice action={<Button href={link(['fuota', update])}>See the update</Button>}>
          A firmware update has made this group, and deletes it at its end.
        </Notice>
      )}
      <Figures group={group} status={status} />
      <div class="columns">
        <Settings group={group} status={status} />
        <Cover status={status} />
      </div>
      <Command text={tern('multicast status', [group.id])} />
    </>
  );
}
