// The MAC state of a device: counters, radio settings, receive windows, open MAC requests.
import { Unplug } from 'lucide-preact';
import type { Schema } from '../api/client.ts';
import { count, number } from '../text/format.ts';
import { channelText, pingSlotText } from '../text/radio.ts';
import { Ago, Card, type Column, Empty, Facts, Hex, Name, Notice, Table } from '../ui/index.ts';
import type { Details } from './state.tsx';

type MacState = Schema<'MacState'>;

/** `[8, 9, 10, 65]` is "8–10, 65". */
function ranges(channels: readonly number[]): string {
  const firsts = channels.filter((one) => !channels.includes(one - 1));
  const lasts = channels.filter((one) => !channels.includes(one + 1));
  return firsts.map((one, at) => (one === lasts[at] ? `${one}` : `${one}–${lasts[at]}`)).join(', ');
}

function megahertz(hertz: readonly number[]): string {
  return hertz.length > 0 ? `${hertz.map((one) => one / 1e6).join(', ')} MHz` : '';
}

function requests(all: MacState['pendingRequests'], verb: string): string {
  return all.map((one) => `${one.name} (${verb} ${count(one.count, 'time')})`).join(', ');
}

function Counters({ session }: { session: MacState }) {
  const version = session.macVersion.replace('LORAWAN_', '').replaceAll('_', '.');
  const counter = version === '1.1.0' ? 'NFCntDown' : 'FCntDown';
  return (
    <Facts
      facts={[
        ['DevAddr', <Hex key="address" value={session.devAddr} />],
        ['Activation', session.isAbp ? 'By personalisation (ABP)' : 'Over the air (OTAA)'],
        ['LoRaWAN', version],
        ['Rejoin', session.rejoinStatus],
        ['Last uplink', <Ago key="last" time={session.lastUplinkAt} never="none yet" />],
        ['Next FCntUp', number(session.fCntUp)],
        [
          `${counter}, sent up to`,
          session.nFCntDown > 0 ? number(session.nFCntDown - 1) : 'none yet',
        ],
        ['AFCntDown, sent up to', session.aFCntDown > 0 && number(session.aFCntDown - 1)],
        [`First unreserved ${counter}`, number(session.fCntDownReserved)],
        ['Counters reserved for', session.owner && <Name key="owner" value={session.owner} />],
      ]}
    />
  );
}

function Radio({ session, region }: { session: MacState; region: string }) {
  const slots = session.pingSlots;
  const power =
    session.txPowerIndex === 0 ? 'Highest' : `${2 * session.txPowerIndex} dB below the highest`;
  return (
    <Facts
      facts={[
        ['Region', region],
        ['Class', session.classStatus],
        [
          'Ping slots',
          slots && `${pingSlotText(slots.periodicity)}, ${channelText(slots.dr, slots.frequency)}`,
        ],
        ['Data rate', session.lastUplinkAt && `DR${session.dr}`],
        ['ADR bit', session.lastUplinkAt && (session.adr ? 'Set' : 'Not set')],
        ['ADR', session.adrStatus],
        ['Limits', session.txParams],
        ['Transmit power', `${power} (TXPower ${session.txPowerIndex})`],
        ['Transmissions', `${session.nbTrans} of each uplink`],
        ['Channels', ranges(session.enabledChannels)],
        ['Extra frequencies', megahertz(session.extraFrequencies)],
        ['RX1', `After ${session.rx1Delay} s, data rate offset ${session.rx1DrOffset}`],
        [
          'RX2',
          `After ${session.rx1Delay + 1} s, DR${session.rx2Dr} on ${megahertz([session.rx2Frequency])}`,
        ],
        ['Unanswered requests', requests(session.pendingRequests, 'sent') || 'None'],
        ['Rejected requests', requests(session.rejectedRequests, 'rejected')],
      ]}
    />
  );
}

const OUTCOMES: Record<Schema<'AdrDecision'>['outcome'], string> = {
  UNANSWERED: 'No answer',
  ACCEPTED: 'Accepted',
  MASK_REFUSED: 'Channels refused',
  DATA_RATE_REFUSED: 'Data rate refused',
  POWER_REFUSED: 'Power refused',
  NOT_APPLIED: 'Accepted, but not used',
};

const DECISIONS: Column<Schema<'AdrDecision'>>[] = [
  { title: 'When', cell: (row) => <Ago time={row.time} /> },
  { title: 'Change', cell: (row) => row.change },
  { title: 'Reason', cell: (row) => row.reason },
  { title: 'Outcome', cell: (row) => OUTCOMES[row.outcome] },
];

export function Session({ details }: { details: Details }) {
  const { pendingSession, region } = details;
  const session = details.session ?? pendingSession;
  if (!session) {
    return (
      <Card isFlush>
        <Empty icon={Unplug} title="The device has no session">
          {details.supportsOtaa
            ? 'Its counters and radio settings appear here when it has joined.'
            : 'Its counters and radio settings appear here when it has been activated.'}
        </Empty>
      </Card>
    );
  }
  return (
    <>
      {pendingSession && (
        <Notice title="A join waits for its first uplink">
          Its DevAddr is <Hex value={pendingSession.devAddr} />.{' '}
          {details.session && 'Until then, the session below stays in use.'}
        </Notice>
      )}
      <div class="columns">
        <Card title="Session and counters">
          <Counters session={session} />
        </Card>
        <Card title="Radio">
          <Radio session={session} region={region} />
        </Card>
      </div>
      {session.adrDecisions.length > 0 && (
        <Card title="Decisions of ADR" isFlush>
          <Table
            label="decisions of ADR"
            rows={session.adrDecisions}
            columns={DECISIONS}
            rowKey={(row) => `${row.time} ${row.change}`}
            empty={null}
          />
        </Card>
      )}
    </>
  );
}
