// One frame from its bytes to its answer.
import './frames.css';
import type { ComponentChildren } from 'preact';
import type { Schema } from '../api/client.ts';
import { link } from '../app/router.ts';
import { count, dateAndTime, sentence } from '../text/format.ts';
import { hexOfBase64 } from '../text/hex.ts';
import { Badge, Code, type Column, Hex, Name, Notice, Table } from '../ui/index.ts';
import { type Field, fieldsOf } from './layout.ts';
import { registerButton } from './Register.tsx';
import type { Frame } from './useFrames.ts';
import { badgeOf, measure, megahertz, valuesOf, windowName } from './words.ts';

function Step(props: { title: string; note?: ComponentChildren; children?: ComponentChildren }) {
  return (
    <li class="frame-step stack tight">
      <div>
        <h3>{props.title}</h3>
        {props.note && <p class="muted">{props.note}</p>}
      </div>
      {props.children}
    </li>
  );
}

function Remedy({ text }: { text: string }) {
  return text.startsWith('tern ') ? <code>{text}</code> : sentence(text);
}

function Bytes({ hex, fields }: { hex: string; fields: Field[] | undefined }) {
  return (
    <>
      <Code text={hex} what="the bytes" />
      {fields && (
        <dl class="frame-fields">
          {fields.map(({ name, hex, meaning }) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd class="mono muted">{hex.replace(/..(?!$)/g, '$& ')}</dd>
              <dd>{meaning}</dd>
            </div>
          ))}
        </dl>
      )}
    </>
  );
}

function Gateway({ frame, id }: { frame: Frame; id: string }) {
  const name = frame.receptions.find((one) => one.gatewayId === id)?.gatewayName;
  if (!name) return <Hex value={id} />;
  return (
    <a href={link(['gateways', id])}>
      <Name value={name} />
    </a>
  );
}

const channel = (one: { frequency: number; dataRate: string }) => (
  <span class="nowrap">{`${megahertz(one.frequency)}, ${one.dataRate}`}</span>
);

function Receptions({ frame }: { frame: Frame }) {
  const { receptions } = frame;
  const columns: Column<Schema<'FrameReception'>>[] = [
    { title: 'Gateway', cell: (one) => <Gateway frame={frame} id={one.gatewayId} /> },
    { title: 'RSSI', kind: 'number', cell: (one) => measure(one.rssi, 'dBm') },
    { title: 'SNR', kind: 'number', cell: (one) => measure(one.snr, 'dB') },
    { title: 'Channel', cell: channel },
    { title: 'Through node', isMinor: true, cell: (one) => <Name value={one.node} /> },
    { title: 'Delay', kind: 'number', isMinor: true, cell: (one) => measure(one.afterMs, 'ms') },
  ];
  const gateways = new Set(receptions.map((one) => one.gatewayId)).size;
  return (
    <Step title={`Heard by ${count(gateways, 'gateway')}`}>
      <Table
        label="Receptions"
        columns={columns}
        rows={receptions}
        rowKey={(one) => String(receptions.indexOf(one))}
        empty={null}
      />
    </Step>
  );
}

function Answer({ frame, answer }: { frame: Frame; answer: Schema<'FrameAnswer'> }) {
  const columns: Column<Schema<'FrameAttempt'>>[] = [
    { title: 'Gateway', cell: (one) => <Gateway frame={frame} id={one.gatewayId} /> },
    { title: 'Window', cell: (one) => windowName(one.window) },
    { title: 'Channel', cell: channel },
    { title: 'Power', kind: 'number', isMinor: true, cell: (one) => measure(one.power, 'dBm') },
    { title: 'To spare', kind: 'number', cell: (one) => measure(one.spareMs, 'ms') },
    {
      title: 'TX_ACK',
      cell: ({ txAck }) => <Badge tone={txAck === 'OK' ? 'good' : 'bad'}>{txAck ?? 'None'}</Badge>,
    },
  ];
  const hex = hexOfBase64(answer.phyPayload);
  const fields = answer.fields
    ? fieldsOf(hex, answer.fields, { fCnt: answer.fCntDown })
    : undefined;
  return (
    <Step title={answer.sent ? 'Answered' : 'Not answered'} note={sentence(answer.verdict)}>
      <Table
        label="Requests to gateways"
        columns={columns}
        rows={answer.attempts}
        rowKey={(one) => String(answer.attempts.indexOf(one))}
        empty={null}
      />
      {hex && <Bytes hex={hex} fields={fields} />}
    </Step>
  );
}

function Sent({ frame }: { frame: Frame }) {
  const hex = hexOfBase64(frame.phyPayload);
  const known = { fCnt: frame.fCnt, plaintext: frame.data ? hexOfBase64(frame.data) : undefined };
  const size = hex
    ? `${count(hex.length / 2, 'byte')}, ${measure(frame.airtimeMs, 'ms')} on the air.`
    : 'Its bytes were not kept.';
  const note = (
    <>
      {frame.devEui && frame.deviceName && (
        <>
          <a href={link(['devices', frame.devEui])}>
            <Name value={frame.deviceName} />
          </a>
          {': '}
        </>
      )}
      {size}
    </>
  );
  return (
    <Step title={`Sent at ${dateAndTime(frame.time)}`} note={note}>
      {frame.values?.length > 0 && <p>{valuesOf(frame)}</p>}
      {hex && (
        <Bytes hex={hex} fields={frame.fields ? fieldsOf(hex, frame.fields, known) : undefined} />
      )}
    </Step>
  );
}

export function Story({ frame }: { frame: Frame }) {
  const { answer, decidedAfterMs } = frame;
  const { verdict, remedy } = answer?.sent === false ? answer : frame;
  const when = decidedAfterMs ? `${measure(decidedAfterMs, 'ms')} after it arrived` : 'at once';

  return (
    <div class="frame-story stack">
      <Notice tone={badgeOf(frame)[1]} title={sentence(verdict)} action={registerButton(frame)}>
        {remedy && <Remedy text={remedy} />}
      </Notice>
      <ol>
        <Sent frame={frame} />
        {frame.receptions.length > 0 && <Receptions frame={frame} />}
        <Step title={`Verdict: ${frame.outcome}`} note={`Node ${frame.node} decided ${when}.`} />
        {answer ? <Answer frame={frame} answer={answer} /> : <Step title="No answer was due" />}
      </ol>
    </div>
  );
}
