// Fields that choose a tenant, an application or a device profile.
import { useEffect, useState } from 'preact/hooks';
import { api } from '../api/client.ts';
import { type QueryState, useQuery } from '../api/useQuery.ts';
import { may, mayChangeApplication, type Right, tenantId, tenants } from '../app/session.ts';
import { type FieldProps, SearchBox, SelectField } from './fields.tsx';

/** The most that the API lists at once. Beyond it, a field offers a search. */
const LIMIT = 1_000;

interface Item {
  id: string;
  name: string;
}

type Props = Omit<FieldProps<string>, 'label'> & { label?: string };

/** Chooses by itself if there is only one item. */
function Picker({ items, ...props }: FieldProps<string> & { items: readonly Item[] | undefined }) {
  const only = items?.length === 1 && !props.value ? items[0]?.id : undefined;
  useEffect(() => {
    if (only) props.onChange(only);
  }, [only, props.onChange]);
  const options = (items ?? []).map((item) => [item.id, item.name] as const);
  if (!options.some(([id]) => id === props.value)) {
    const prompt = items?.length === 0 ? 'There is none yet' : props.value || 'Choose…';
    options.unshift([props.value, items ? prompt : 'Loading…']);
  }
  return <SelectField isRequired {...props} options={options} />;
}

/** Offers the tenants in which the user has `right`. With only one, it chooses and shows nothing. */
export function TenantField({ right, label = 'Tenant', ...props }: Props & { right: Right }) {
  const items = tenants.value.filter((tenant) => may(right, tenant.id));
  const usual = items.length === 1 ? items[0] : items.find(({ id }) => id === tenantId.value);
  useEffect(() => {
    if (usual && !props.value) props.onChange(usual.id);
  }, [usual, props.value, props.onChange]);
  return items.length === 1 ? null : <Picker {...props} label={label} items={items} />;
}

interface SearchableProps extends FieldProps<string> {
  query: QueryState<{ totalCount: number; result: Item[] }>;
  search: [string, (text: string) => void];
}

function Searchable({ query, search: [text, setText], ...props }: SearchableProps) {
  const isLong = text !== '' || (query.data?.totalCount ?? 0) > LIMIT;
  const error = props.error ?? (query.data ? undefined : query.error?.message);
  return (
    <div class="stack tight">
      <Picker {...props} error={error} items={query.data?.result} />
      {isLong && <SearchBox label={`Search: ${props.label}`} value={text} onChange={setText} />}
    </div>
  );
}

/** Offers the applications of `tenant`, or of the chosen tenant, whose devices the user may change. */
export function ApplicationField({ tenant, ...props }: Props & { tenant?: string }) {
  const search = useState('');
  const query = { limit: LIMIT, tenantId: tenant || tenantId.value, search: search[0] };
  const list = useQuery(
    (signal) => api.GET('/api/applications', { params: { query }, signal }),
    [query],
  );
  const isAmbiguous = !query.tenantId && tenants.value.length > 1;
  const result = list.data?.result
    .filter((one) => mayChangeApplication(one.id, one.tenantId))
    .map(({ id, name, tenantId: owner }) => {
      const of = isAmbiguous && tenants.value.find((one) => one.id === owner)?.name;
      return { id, name: of ? `${name} (${of})` : name };
    });
  const data = list.data && result && { ...list.data, result };
  return <Searchable label="Application" {...props} query={{ ...list, data }} search={search} />;
}

/** Offers the device profiles that `tenant`, or the chosen tenant, can use. */
export function ProfileField({ tenant, ...props }: Props & { tenant?: string }) {
  const search = useState('');
  const query = { limit: LIMIT, tenantId: tenant || tenantId.value, search: search[0] };
  const list = useQuery(
    (signal) => api.GET('/api/device-profiles', { params: { query }, signal }),
    [query],
  );
  return <Searchable label="Device profile" {...props} query={list} search={search} />;
}
