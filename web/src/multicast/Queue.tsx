// Queues a downlink for a multicast group, and lists those that wait.
import { Send } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, call, type Schema, toApiError } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { useDialog } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { count, number } from '../text/format.ts';
import { base64OfHex, hexOfBase64, parsePayload } from '../text/hex.ts';
import {
  Ago,
  Button,
  Card,
  type Column,
  ConfirmDialog,
  Empty,
  Form,
  Hex,
  Loaded,
  NumberField,
  Pager,
  pageQuery,
  Table,
  TextField,
  toast,
  useValues,
} from '../ui/index.ts';
import { Figures, type GroupProps } from './Overview.tsx';

const ROUTE = '/api/multicast-groups/{id}/queue';

const COLUMNS: Column<Schema<'MulticastQueueItem'>>[] = [
  { title: 'Payload', cell: (row) => (row.data ? <Hex value={hexOfBase64(row.data)} /> : 'None') },
  { title: 'Port', cell: (row) => row.fPort },
  { title: 'FCnt', cell: (row) => number(row.fCnt) },
  { title: 'Expires', cell: (row) => <Ago time={row.expiresAt} />, isMinor: true },
];

function QueueForm({ group: { id }, status }: GroupProps) {
  const [dialog, open] = useDialog();
  const { values, bind } = useValues({ data: '', fPort: 1 });
  const { fPort } = values;
  const hex = parsePayload(values.data);
  const command = tern('multicast send', [id], { fport: fPort, hex: hex ?? values.data });
  const [last, setLast] = useState<{ command: string; outcome: string }>();
  const send = async () => {
    if (hex === undefined)
      throw new Error('The payload must be whole bytes in hexadecimal, like 01 ff');
    const body = { queueItem: { fPort, data: base64OfHex(hex) } };
    try {
      const { fCnt } = await call(api.POST(ROUTE, { params: { path: { id } }, body }));
      setLast({ command, outcome: `It has been queued already, with FCnt ${number(fCnt)}.` });
      toast('The downlink is queued');
    } catch (error) {
      const outcome = 'Your earlier attempt, whose answer was lost, may have queued it.';
      if (toApiError(error).isInDoubt) setLast({ command, outcome });
      throw error;
    }
  };
  // An item has no id by which the server could tell a repeat, so the user decides.
  const ask = async () =>
    open((close) => (
      <ConfirmDialog
        title="The same downlink again?"
        confirm="Queue it once more"
        isDangerous={false}
        command={command}
        onConfirm={send}
        onClose={close}
      >
        <p>{last?.outcome}</p>
      </ConfirmDialog>
    ));
  const length = hex ? count(hex.length / 2, 'byte') : 'Bytes in hexadecimal';
  return (
    <Card title="New downlink">
      <Form
        submit="Queue downlink"
        onSubmit={last?.command === command ? ask : send}
        command={command}
      >
        <TextField
          label="Payload"
          isCode
          placeholder="01 ff"
          hint={`${length}. Up to ${status.maxPayloadSize} fit.`}
          {...bind('data')}
        />
        <NumberField label="Port" min={1} max={223} isRequired {...bind('fPort')} />
      </Form>
      {dialog}
    </Card>
  );
}

function Waiting({ group: { id }, status }: GroupProps) {
  const [dialog, open] = useDialog();
  const params = { path: { id } };
  const queue = useQuery(
    (signal) => api.GET(ROUTE, { params, signal }),
    [id, status.queued, status.sent],
    { keepsPrevious: true },
  );
  const flush = () =>
    open((close) => (
      <ConfirmDialog
        title="Empty the queue"
        confirm="Empty"
        command={tern('multicast flush', [id])}
        onConfirm={() =>
          call(api.DELETE(ROUTE, { params })).then(() => toast('The queue is emptied'))
        }
        onClose={close}
      >
        <p>{`This drops ${count(status.queued, 'downlink')}. Some members may have got the first.`}</p>
      </ConfirmDialog>
    ));
  const { offset, limit } = pageQuery();
  return (
    <Card
      title="Queued downlinks"
      isFlush
      actions={
        status.canChange &&
        status.queued > 0 && (
          <Button isSmall onClick={flush}>
            Empty the queue
          </Button>
        )
      }
    >
      <Loaded query={queue}>
        {({ items }) => (
          <>
            <Table
              label="Queued downlinks"
              columns={COLUMNS}
              rows={items.slice(offset, offset + limit)}
              rowKey={(row) => `${row.fCnt}`}
              empty={
                <Empty icon={Send} title="The queue is empty">
                  The gateways send each downlink in turn. No member acknowledges it.
                </Empty>
              }
            />
            <Pager total={items.length} />
          </>
        )}
      </Loaded>
      {dialog}
    </Card>
  );
}

export function Queue(props: GroupProps) {
  return (
    <>
      <Figures {...props} />
      <div class="columns">
        {props.status.canChange && <QueueForm {...props} />}
        <Waiting {...props} />
      </div>
    </>
  );
}
