// Records of the audit log as a table: all that match a filter, or those of one object.
import { ClipboardList } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { may } from '../app/session.ts';
import { count, dateAndTime, sentence } from '../text/format.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  Hex,
  Loaded,
  Name,
  Notice,
  Table,
} from '../ui/index.ts';
import { actionText, actorKind, placeText } from './words.ts';

type Row = Schema<'AuditRecord'>;
export type Filter = Partial<
  Record<'tenantId' | 'actor' | 'object' | 'action' | 'outcome' | 'last', string>
>;

const EVERY_MS = 30_000;

function Who({ row }: { row: Row }) {
  return (
    <div>
      <Name value={row.actorName || actorKind(row)} />
      <div class="muted small">
        {[row.actorName && actorKind(row), placeText(row)].filter(Boolean).join(' · ')}
      </div>
    </div>
  );
}

function What({ row }: { row: Row }) {
  const more = [row.fields.join(', '), row.detail].filter(Boolean).join(' · ');
  return (
    <div>
      {actionText(row.action)} {row.outcome === 'refused' && <Badge tone="bad">Refused</Badge>}
      {more && (
        <div class="muted small">
          <Name value={more} />
        </div>
      )}
    </div>
  );
}

function Target({ row }: { row: Row }) {
  const { objectKind, objectId, objectName, devEuis } = row;
  if (!objectId)
    return <Name value={devEuis.length > 0 ? count(devEuis.length, 'named device') : objectName} />;
  return (
    <div>
      <a href={link(['audit'], { object: objectId })}>
        <Name value={objectName || objectId} />
      </a>
      {objectName && ['device', 'gateway'].includes(objectKind) && (
        <div class="muted small">
          <Hex value={objectId} />
        </div>
      )}
    </div>
  );
}

/** Its key must change with the filter, so that it begins at the newest record again. */
export function Records({
  filter,
  limit,
  isOfOne,
}: {
  filter: Filter;
  limit: number;
  isOfOne?: boolean;
}) {
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const query = { ...filter, limit, cursor: cursors.at(-1) };
  const list = useQuery(
    (signal) => api.GET('/api/v1/audit', { params: { query }, signal }),
    [query],
    { everyMs: EVERY_MS },
  );
  const columns: (Column<Row> | false)[] = [
    { title: 'Time', cell: (row) => <span class="nowrap">{dateAndTime(row.time)}</span> },
    { title: 'Who', cell: (row) => <Who row={row} /> },
    { title: 'What', cell: (row) => <What row={row} /> },
    !isOfOne && { title: 'Object', cell: (row) => <Target row={row} /> },
  ];
  return (
    <Loaded query={list}>
      {({ records, cursor, warning }) => (
        <>
          {warning && <Notice tone="warning">{sentence(warning)}</Notice>}
          <Table
            label="audit records"
            columns={columns}
            rows={records}
            rowKey={(row) => row.id}
            empty={
              <Empty
                icon={ClipboardList}
                title={
                  cursor ? 'None so far: the older records are not searched yet' : 'No records'
                }
              />
            }
          />
          {(cursor || cursors.length > 0) && (
            <div class="pager">
              <Button
                isDisabled={cursors.length === 0}
                onClick={() => setCursors(cursors.slice(0, -1))}
              >
                Newer
              </Button>
              <Button isDisabled={!cursor} onClick={() => setCursors([...cursors, cursor])}>
                Older
              </Button>
            </div>
          )}
        </>
      )}
    </Loaded>
  );
}

/** What has been done to one object, for those who may read the audit log of `tenantId`. */
export function Changes({ object, tenantId = '' }: { object: string; tenantId?: string }) {
  if (!may('tenant', tenantId)) return null;
  const all = (
    <Button isSmall href={link(['audit'], { object })}>
      In the audit log
    </Button>
  );
  return (
    <Card title="Changes" actions={all} isFlush>
      <Records key={object} filter={{ object }} limit={10} isOfOne />
    </Card>
  );
}
