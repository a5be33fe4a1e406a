// Limits a user or an API key to some applications of a tenant.
import { api, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { Fold } from '../manage/parts.tsx';
import { count } from '../text/format.ts';
import { CheckField, Loaded, SelectField } from '../ui/index.ts';

/** The most that the API lists at once. */
const LIMIT = 1_000;
const LEVELS = [
  ['', 'Hidden'],
  ['read', 'Can read it'],
  ['write', 'Can change it and its devices'],
] as const;

export interface Grants {
  isLimited: boolean;
  applications: Schema<'ApplicationGrant'>[];
  deviceProfiles: Schema<'ProfileGrant'>[];
}
type Given = { [Name in keyof Grants]?: Grants[Name] | null };

export function grantsOf({ isLimited, applications, deviceProfiles }: Given = {}): Grants {
  return {
    isLimited: isLimited ?? false,
    applications: applications ?? [],
    deviceProfiles: deviceProfiles ?? [],
  };
}

/** The options of `tern` that give the same grants. */
export function grantOptions({ applications, deviceProfiles }: Grants) {
  const ids = (isReadOnly: boolean) =>
    applications.filter((one) => one.isReadOnly === isReadOnly).map((one) => one.applicationId);
  const profile = deviceProfiles.map((one) => one.deviceProfileId);
  return { application: ids(false), 'read-application': ids(true), profile };
}

/** Empty if all applications are reached. */
export function reachText(given: Given): string {
  return given.isLimited ? `only ${count(given.applications?.length ?? 0, 'application')}` : '';
}

interface Props {
  tenantId: string;
  value: Grants;
  onChange: (grants: Grants) => void;
}

function Applications({ tenantId, value, onChange }: Props) {
  const query = { limit: LIMIT, tenantId };
  const list = useQuery(
    (signal) => api.GET('/api/applications', { params: { query }, signal }),
    [query],
  );
  const field = ({ id, name }: { id: string; name: string }) => {
    const grant = value.applications.find((one) => one.applicationId === id);
    const choose = (level: string) => {
      const others = value.applications.filter((one) => one !== grant);
      const own = level ? [{ applicationId: id, isReadOnly: level === 'read' }] : [];
      onChange({ ...value, applications: [...others, ...own] });
    };
    const level = grant?.isReadOnly ? 'read' : 'write';
    return (
      <SelectField
        key={id}
        label={name}
        options={LEVELS}
        value={grant ? level : ''}
        onChange={choose}
      />
    );
  };
  return (
    <Loaded query={list}>{({ result }) => <div class="stack">{result.map(field)}</div>}</Loaded>
  );
}

function Profiles({ tenantId, value, onChange }: Props) {
  const query = { limit: LIMIT, tenantId, tenantOnly: true };
  const list = useQuery(
    (signal) => api.GET('/api/device-profiles', { params: { query }, signal }),
    [query],
  );
  const own = list.data?.result ?? [];
  const field = ({ id, name }: { id: string; name: string }) => {
    const others = value.deviceProfiles.filter((one) => one.deviceProfileId !== id);
    const choose = (isGiven: boolean) =>
      onChange({
        ...value,
        deviceProfiles: isGiven ? [...others, { deviceProfileId: id }] : others,
      });
    return (
      <CheckField
        key={id}
        label={name}
        value={others.length < value.deviceProfiles.length}
        onChange={choose}
      />
    );
  };
  return (
    own.length > 0 && <Fold title="Device profiles that can be changed">{own.map(field)}</Fold>
  );
}

export function GrantsField(props: Props) {
  const { isLimited } = props.value;
  return (
    <>
      <CheckField
        label="Only some applications"
        hint="The others are hidden, with their devices and values."
        value={isLimited}
        onChange={(chosen) => props.onChange(grantsOf({ isLimited: chosen }))}
      />
      {isLimited && <Applications {...props} />}
      {isLimited && <Profiles {...props} />}
    </>
  );
}
