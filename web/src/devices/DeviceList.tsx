// The devices of all applications: search, filters, order, and a selection to move or delete.
import { Cpu, Download, FolderInput, Plus, SearchX, Trash2, Upload } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link, queryParam } from '../app/router.ts';
import { mayChangeApplication, mayChangeDevices } from '../app/session.ts';
import { count, number } from '../text/format.ts';
import {
  Ago,
  Button,
  Card,
  type Column,
  Empty,
  Hex,
  Loaded,
  Name,
  Page,
  Pager,
  pageQuery,
  Table,
} from '../ui/index.ts';
import { valueColumns } from '../values/value.tsx';
import { DeleteDialog, MoveDialog } from './BatchDialog.tsx';
import type { Selection } from './batch.ts';
import { ClearFilters, currentFilter, Filters, isFiltered } from './Filters.tsx';
import { Battery, type Device, StateBadge } from './state.tsx';

const COLUMNS: Column<Device>[] = [
  {
    title: 'Name',
    orderBy: 'NAME',
    cell: ({ devEui, name }) => (
      <a href={link(['devices', devEui])}>
        <Name value={name} />
      </a>
    ),
  },
  { title: 'DevEUI', orderBy: 'DEV_EUI', isMinor: true, cell: (one) => <Hex value={one.devEui} /> },
  { title: 'State', cell: (one) => <StateBadge state={one.state} /> },
  { title: 'Last seen', orderBy: 'LAST_SEEN_AT', cell: (one) => <Ago time={one.lastSeenAt} /> },
  { title: 'Battery', orderBy: 'BATTERY', cell: (one) => <Battery device={one} /> },
  { title: 'Application', isMinor: true, cell: (one) => <Name value={one.applicationName} /> },
  {
    title: 'Profile',
    orderBy: 'DEVICE_PROFILE_NAME',
    isMinor: true,
    cell: (one) => <Name value={one.deviceProfileName} />,
  },
];

const VALUE_COLUMNS_MAX = 3;

/** The values stand behind the name, and take the room of the DevEUI. */
function columnsOf(devices: readonly Device[]): Column<Device>[] {
  const values = valueColumns(devices, VALUE_COLUMNS_MAX);
  return values.length === 0 ? COLUMNS : [...COLUMNS.slice(0, 1), ...values, ...COLUMNS.slice(2)];
}

function AddButtons() {
  if (!mayChangeDevices()) return null;
  return (
    <>
      <Button icon={Upload} href={link(['devices', 'import'])}>
        Import
      </Button>
      <Button
        kind="primary"
        icon={Plus}
        href={link(['devices', 'new'], { applicationId: queryParam('applicationId') })}
      >
        Add device
      </Button>
    </>
  );
}

function NoDevices() {
  if (isFiltered()) {
    return (
      <Empty icon={SearchX} title="No device matches" action={<ClearFilters />}>
        The search finds part of a name or of a DevEUI, and a whole DevAddr.
      </Empty>
    );
  }
  return (
    <Empty icon={Cpu} title="No devices yet" action={mayChangeDevices() && <AddButtons />}>
      {mayChangeDevices()
        ? 'Add one with the text on its label, or import a file with many.'
        : 'A device administrator can add them.'}
    </Empty>
  );
}

interface Chosen {
  /** The filter under which it was made. Another filter drops it, so that nothing hidden changes. */
  filter: string;
  keys: ReadonlySet<string>;
  isAll: boolean;
}

interface BarProps {
  chosen: Chosen;
  total: number;
  onChange: (changes: Partial<Chosen>) => void;
  onAction: (action: 'move' | 'delete') => void;
}

function SelectionBar({ chosen: { keys, isAll }, total, onChange, onAction }: BarProps) {
  return (
    <div class="device-selection row spread">
      <div class="row">
        <strong role="status">{`${number(isAll ? total : keys.size)} selected`}</strong>
        {!isAll && total > keys.size && (
          <Button kind="quiet" isSmall onClick={() => onChange({ isAll: true })}>
            {`Select all ${number(total)}`}
          </Button>
        )}
        <Button kind="quiet" isSmall onClick={() => onChange({ keys: new Set(), isAll: false })}>
          Select none
        </Button>
      </div>
      <div class="row">
        <Button isSmall icon={FolderInput} onClick={() => onAction('move')}>
          Move
        </Button>
        <Button isSmall icon={Trash2} onClick={() => onAction('delete')}>
          Delete
        </Button>
      </div>
    </div>
  );
}

function useChosen(filter: string) {
  const none: Chosen = { filter, keys: new Set(), isAll: false };
  const [last, setChosen] = useState(none);
  if (last.filter !== filter) setChosen(none);
  const chosen = last.filter === filter ? last : none;
  const change = (changes: Partial<Chosen>) => setChosen({ ...chosen, ...changes });
  return { chosen, change, clear: () => setChosen(none) };
}

export function DeviceList() {
  const filter = currentFilter();
  const order = { orderBy: queryParam('orderBy'), orderByDesc: queryParam('desc') === 'true' };
  const query = { ...filter, ...order, ...pageQuery(), withValues: true };
  const list = useQuery(
    (signal) => api.GET('/api/v1/devices', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const { chosen, change, clear } = useChosen(JSON.stringify(filter));
  const [dialog, setDialog] = useState<{ action: 'move' | 'delete'; selection: Selection }>();
  const rows = list.data?.result ?? [];
  const total = list.data?.totalCount ?? 0;

  const open = (action: 'move' | 'delete') => {
    const shown = rows.filter((row) => chosen.isAll || chosen.keys.has(row.devEui));
    const owners = new Set(shown.map((row) => row.tenantId));
    const tenant = owners.size === 1 ? shown[0]?.tenantId : undefined;
    const devices = chosen.isAll ? { filter, total } : [...chosen.keys];
    setDialog({ action, selection: { devices, tenant } });
  };
  const selection = {
    keys: chosen.isAll ? new Set(rows.map((row) => row.devEui)) : chosen.keys,
    onChange: (keys: Set<string>) => change({ keys, isAll: false }),
    isLoading: list.isLoading,
  };
  const Batch = dialog?.action === 'move' ? MoveDialog : DeleteDialog;
  const exportLink = link(['devices', 'export'], { applicationId: filter.applicationId });
  const isBare = list.data !== undefined && total === 0 && !isFiltered() && !list.isLoading;
  return (
    <Page
      title="Devices"
      subtitle={list.data && !isBare && `${count(total, 'device')}${isFiltered() ? ' found' : ''}`}
      actions={
        !isBare && (
          <>
            <Button icon={Download} href={exportLink}>
              Export
            </Button>
            <AddButtons />
          </>
        )
      }
    >
      <Card isFlush>
        {!isBare && <Filters />}
        <Loaded query={list}>
          {() => (
            <>
              <Table
                label="Devices"
                columns={columnsOf(rows)}
                rows={rows}
                rowKey={(row) => row.devEui}
                empty={<NoDevices />}
                selection={
                  rows.some((row) => mayChangeApplication(row.applicationId, row.tenantId))
                    ? selection
                    : undefined
                }
              />
              <Pager total={total} />
            </>
          )}
        </Loaded>
        {(chosen.isAll || chosen.keys.size > 0) && (
          <SelectionBar chosen={chosen} total={total} onChange={change} onAction={open} />
        )}
      </Card>
      {dialog && (
        <Batch
          selection={dialog.selection}
          onChanged={clear}
          onClose={() => setDialog(undefined)}
        />
      )}
    </Page>
  );
}
