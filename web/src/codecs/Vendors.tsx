// Browses the imported profiles by vendor and model.
import { Factory } from 'lucide-preact';
import { api } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link, queryParam } from '../app/router.ts';
import { ListCard, NameLink } from '../manage/parts.tsx';
import { Empty, Name, pageQuery } from '../ui/index.ts';
import { CodecTable } from './CodecTable.tsx';

type Item = { id: string; name: string };

const hrefOf = (vendor?: string, model?: string) =>
  link(['codecs'], { tab: 'vendors', vendor, model });

/** The models of `vendorId`, or without it the vendors. */
function Choices({ vendorId }: { vendorId: string }) {
  const query = pageQuery();
  const list = useQuery<{ totalCount: number; result: Item[] }>(
    (signal) =>
      vendorId
        ? api.GET('/api/device-profiles/devices', {
            params: { query: { ...query, vendorId } },
            signal,
          })
        : api.GET('/api/device-profiles/vendors', { params: { query }, signal }),
    [query, vendorId],
  );
  const cell = ({ id, name }: Item) => (
    <NameLink name={name} href={vendorId ? hrefOf(vendorId, id) : hrefOf(id)} />
  );
  return (
    <ListCard
      label={vendorId ? 'models' : 'vendors'}
      query={list}
      toolbar={false}
      columns={[{ title: vendorId ? 'Model' : 'Vendor', cell }]}
      rowKey={(row) => row.id}
      empty={
        <Empty icon={Factory} title="No vendors’ profiles yet">
          An administrator of the server can upload ChirpStack’s collection, with its codecs.
        </Empty>
      }
    />
  );
}

export function Vendors() {
  const [id, modelId] = [queryParam('vendor'), queryParam('model')];
  const name = useQuery(
    (signal) => api.GET('/api/device-profiles/vendors/{id}', { params: { path: { id } }, signal }),
    [id],
    { isEnabled: id !== '' },
  ).data?.vendor?.name;
  return (
    <>
      {id && (
        <nav class="row" aria-label="Vendor">
          <a href={hrefOf()}>All vendors</a>
          <span aria-hidden="true">›</span>
          {name && (modelId ? <NameLink name={name} href={hrefOf(id)} /> : <Name value={name} />)}
        </nav>
      )}
      {modelId ? <CodecTable modelId={modelId} /> : <Choices vendorId={id} />}
    </>
  );
}
