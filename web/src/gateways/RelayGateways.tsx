// The relay gateways of the Gateway Mesh. The card appears with the first heartbeat of one.
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { may, tenantId } from '../app/session.ts';
import { type Open, useDialog } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { number } from '../text/format.ts';
import {
  Ago,
  Button,
  Card,
  type Column,
  ConfirmDialog,
  Dialog,
  Form,
  Hex,
  Name,
  NumberField,
  Table,
  TextField,
  useValues,
} from '../ui/index.ts';
import { GatewayBadge } from './state.tsx';

type Relay = Schema<'RelayGatewayListItem'>;

const PATH = '/api/gateways/relay-gateways/{tenantId}/{relayId}';
/** The most that the API lists at once, and that one tenant has. */
const LISTED_MAX = 1_000;

const paramsOf = (one: Relay) => ({ path: { tenantId: one.tenantId, relayId: one.relayId } });

function EditRelay({ relay, onClose }: { relay: Relay; onClose: () => void }) {
  const { name, description, statsInterval } = relay;
  const { values, bind } = useValues({ name, description, statsInterval });
  const save = async () => {
    await call(api.PUT(PATH, { params: paramsOf(relay), body: { relayGateway: values } }));
    onClose();
  };
  const command = tern('gateway relay update', [relay.relayId], {
    rename: values.name,
    'stats-interval': `${values.statsInterval}s`,
  });
  return (
    <Dialog title={`Edit ${name}`} onClose={onClose}>
      <Form submit="Save" command={command} onSubmit={save} onCancel={onClose}>
        <TextField label="Name" isRequired hasFocus {...bind('name')} />
        <TextField label="Description" {...bind('description')} />
        <NumberField
          label="Status interval in seconds"
          hint="It is offline after twice this time without a heartbeat."
          min={1}
          max={86_400}
          {...bind('statsInterval')}
        />
      </Form>
    </Dialog>
  );
}

function Actions({ relay, open }: { relay: Relay; open: Open }) {
  if (!may('gateways', relay.tenantId)) return null;
  const edit = () => open((close) => <EditRelay relay={relay} onClose={close} />);
  const remove = () =>
    open((close) => (
      <ConfirmDialog
        title={`Delete ${relay.name}?`}
        confirm="Delete relay gateway"
        command={tern('gateway relay delete', [relay.relayId])}
        onConfirm={() => call(api.DELETE(PATH, { params: paramsOf(relay) }))}
        onClose={close}
      >
        <p>Its next heartbeat adds it again.</p>
      </ConfirmDialog>
    ));
  return (
    <div class="row">
      <Button isSmall label={`Edit ${relay.name}`} onClick={edit}>
        Edit
      </Button>
      <Button isSmall label={`Delete ${relay.name}`} onClick={remove}>
        Delete
      </Button>
    </div>
  );
}

export function RelayGateways() {
  const [dialog, open] = useDialog();
  const query = { tenantId: tenantId.value, limit: LISTED_MAX };
  const list = useQuery(
    (signal) => api.GET('/api/gateways/relay-gateways', { params: { query }, signal }),
    [query],
    { everyMs: 10_000 },
  ).data;
  if (!list?.totalCount) return null;
  const nameOf = (id: string) => list.result.find((one) => one.relayId === id)?.name ?? id;
  const pathOf = (one: Relay) => [...one.relayPath.map(nameOf), one.borderGatewayId].join(' › ');
  const columns: Column<Relay>[] = [
    { title: 'Name', cell: (one) => <Name value={one.name} isStrong /> },
    { title: 'State', cell: (one) => <GatewayBadge state={one.state} /> },
    { title: 'ID', isMinor: true, cell: (one) => <Hex value={one.relayId} /> },
    { title: 'Path', isMinor: true, cell: (one) => <Name value={pathOf(one)} /> },
    { title: 'Last heartbeat', cell: (one) => <Ago time={one.lastSeenAt} never="not yet" /> },
    { title: 'Actions', kind: 'actions', cell: (one) => <Actions relay={one} open={open} /> },
  ];
  return (
    <Card title="Relay gateways" isFlush>
      <Table
        label="Relay gateways"
        columns={columns}
        rows={list.result}
        rowKey={(one) => one.tenantId + one.relayId}
        empty={null}
      />
      {list.totalCount > LISTED_MAX && (
        <p class="gateway-note">These are the first {number(LISTED_MAX)}. Choose a tenant.</p>
      )}
      {dialog}
    </Card>
  );
}
