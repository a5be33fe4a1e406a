// The filters of the device list. The address keeps them, under the API's names.
import { api } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { queryParam, setQuery } from '../app/router.ts';
import { tenantId } from '../app/session.ts';
import { duration } from '../text/format.ts';
import { Button, type Options, SearchBox, Select } from '../ui/index.ts';
import { STATES } from './state.tsx';

const NAMES = ['search', 'state', 'battery', 'silentFor', 'applicationId', 'deviceProfileId'];
const OPTIONS_MAX = 1_000;

const BATTERIES: Options = [
  ['LOW', 'Battery low'],
  ['OK', 'Battery good'],
  ['EXTERNAL', 'External power'],
  ['UNKNOWN', 'Battery unknown'],
];
const SILENCES: Options = [
  ['3600', 'Quiet for an hour'],
  ['86400', 'Quiet for a day'],
  ['604800', 'Quiet for a week'],
];

export type Filter = ReturnType<typeof currentFilter>;

/** The API's query for the filters in the address. */
export function currentFilter() {
  const given = (name: string) => queryParam(name) || undefined;
  const applicationId = given('applicationId');
  return {
    search: given('search'),
    state: given('state'),
    battery: given('battery'),
    silentFor: given('silentFor') ? Number(given('silentFor')) : undefined,
    applicationId,
    deviceProfileId: given('deviceProfileId'),
    // A link to an application must work whichever tenant is chosen.
    tenantId: applicationId ? undefined : tenantId.value,
  };
}

export function isFiltered(): boolean {
  return NAMES.some((name) => queryParam(name) !== '');
}

export function ClearFilters() {
  const clear = () => setQuery(Object.fromEntries(NAMES.map((name) => [name, undefined])));
  return <Button onClick={clear}>Clear filters</Button>;
}

interface ChoiceProps {
  name: string;
  label: string;
  all: string;
  options: Options;
  /** Names a value from the address that is not among the options. */
  other?: (value: string) => string;
}

function Choice({ name, label, all, options, other = String }: ChoiceProps) {
  const value = queryParam(name);
  const isListed = value === '' || options.some(([option]) => option === value);
  const unlisted: Options = isListed ? [] : [[value, other(value)]];
  return (
    <Select
      label={label}
      value={value}
      options={[['', all], ...unlisted, ...options]}
      onChange={(chosen) => setQuery({ [name]: chosen })}
    />
  );
}

function useNames(path: '/api/applications' | '/api/device-profiles'): Options {
  const query = { limit: OPTIONS_MAX, tenantId: tenantId.value };
  const { data } = useQuery<{ result: { id: string; name: string }[] }>(
    (signal) => api.GET(path, { params: { query }, signal }),
    [path, query],
    { everyMs: Number.POSITIVE_INFINITY },
  );
  return (data?.result ?? []).map(({ id, name }) => [id, name]);
}

export function Filters() {
  const applications = useNames('/api/applications');
  const profiles = useNames('/api/device-profiles');
  const states: Options = Object.entries(STATES).map(([state, [label]]) => [state, label]);
  return (
    <div class="toolbar device-filters">
      <SearchBox
        label="Search devices"
        value={queryParam('search')}
        onChange={(search) => setQuery({ search })}
      />
      <Choice name="state" label="State" all="Any state" options={states} />
      <Choice name="battery" label="Battery" all="Any battery" options={BATTERIES} />
      <Choice
        name="silentFor"
        label="Silence"
        all="Any last frame"
        options={SILENCES}
        other={(seconds) => (Number(seconds) > 0 ? `Quiet for ${duration(+seconds)}` : seconds)}
      />
      <Choice
        name="applicationId"
        label="Application"
        all="All applications"
        options={applications}
      />
      <Choice name="deviceProfileId" label="Device profile" all="All profiles" options={profiles} />
    </div>
  );
}
