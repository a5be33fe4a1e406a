// Chooses the application and the profile of new devices, and makes those that are missing.
import { useState } from 'preact/hooks';
import { ApiError, api, call, type Schema } from '../../api/client.ts';
import { useQuery } from '../../api/useQuery.ts';
import { findRegion, regionOptions } from '../../app/regions.ts';
import { mayChangeApplication, tenantId, tenants } from '../../app/session.ts';
import { tern } from '../../text/command.ts';
import { naturalOrder } from '../../text/format.ts';
import { ApplicationField, SelectField, TenantField, TextField } from '../../ui/index.ts';

/** The most that a choice lists. */
const LIMIT = 5_000;
/** The value of the choice that makes a profile. */
const NEW = 'new';
/** As on the command line. */
const DEFAULT_NAME = 'default';

type Profile = Schema<'DeviceProfileListItem'>;

export interface Place {
  applicationId: string;
  deviceProfileId: string;
}

function describe({ region, macVersion, ...one }: Profile): string {
  const name = one.name.replace(one.vendorName, '').trim() || one.name;
  return `${name} (${region}, ${macVersion.replace('LORAWAN_', '').replaceAll('_', '.')})`;
}

function freeName(wanted: string, taken: readonly Profile[]): string {
  let name = wanted;
  for (let number = 2; taken.some((one) => one.name === name); number += 1) {
    name = `${wanted}-${number}`;
  }
  return name;
}

function useApplication(first: string) {
  const [chosen, setChosen] = useState(first);
  const [newName, setNewName] = useState(DEFAULT_NAME);
  const [newTenant, setNewTenant] = useState('');
  const query = { limit: LIMIT, tenantId: tenantId.value };
  const list = useQuery(
    (signal) => api.GET('/api/applications', { params: { query }, signal }),
    [query],
  );
  const usable = list.data?.result.filter((one) => mayChangeApplication(one.id, one.tenantId));
  const id = chosen || (usable?.length === 1 && usable[0]?.id) || '';
  const listed = usable?.find((one) => one.id === id);
  // A search can find an application beyond the first page.
  const searched = useQuery(
    (signal) => api.GET('/api/applications/{id}', { params: { path: { id } }, signal }),
    [id],
    { isEnabled: Boolean(id && usable && !listed) },
  );
  const found = listed ?? searched.data?.application;
  const isMissing = usable?.length === 0 && !id;
  const tenant = isMissing ? newTenant : (found?.tenantId ?? tenantId.value);

  const ensure = async () => {
    if (!isMissing) return id;
    const body = { application: { name: newName, tenantId: newTenant } };
    const made = await call(api.POST('/api/applications', { body }));
    setChosen(made.id);
    return made.id;
  };
  const field = isMissing ? (
    <>
      <TenantField right="devices" value={newTenant} onChange={setNewTenant} />
      <TextField
        label="New application"
        hint="It groups devices and their data."
        isRequired
        value={newName}
        onChange={setNewName}
      />
    </>
  ) : (
    <ApplicationField value={id} onChange={setChosen} />
  );
  const name = isMissing ? newName : (found?.name ?? '');
  return { id, name, tenant, isMissing, isKnown: Boolean(usable), ensure, field };
}

/** With profiles of makers, the maker is chosen first. */
function useMaker(all: readonly Profile[], onChange: () => void) {
  const [maker, setMaker] = useState('');
  const makers = [...new Set(all.map((one) => one.vendorName).filter(Boolean))].sort(naturalOrder);
  const field = makers.length > 0 && (
    <SelectField
      label="Maker"
      options={[['', 'Own profiles'], ...makers.map((name) => [name, name] as const)]}
      value={maker}
      onChange={(name) => {
        setMaker(name);
        onChange();
      }}
    />
  );
  return { maker, field };
}

/** A server without a default region needs one for each new profile. */
function useRegion(isNeeded: boolean) {
  const [chosen, setChosen] = useState('');
  const { data } = useQuery((signal) => api.GET('/api/v1/node', { signal }), [], {
    everyMs: Number.POSITIVE_INFINITY,
    isEnabled: isNeeded,
  });
  const isAsked = isNeeded && data !== undefined && !data.region;
  const field = isAsked && (
    <SelectField
      label="Region"
      hint="The data sheet names it. Europe has EU868, and North America US915."
      isRequired
      options={[['', 'Choose…'], ...regionOptions()]}
      value={chosen}
      onChange={setChosen}
    />
  );
  return { region: isAsked ? findRegion(chosen)?.name : undefined, field };
}

function useProfile(tenant: string | undefined, isOtaa: boolean | undefined) {
  const [chosen, setChosen] = useState('');
  const query = { limit: LIMIT, tenantId: tenant || undefined };
  const list = useQuery(
    (signal) => api.GET('/api/device-profiles', { params: { query }, signal }),
    [query],
  );
  const all = list.data?.result;
  const usable = all?.filter((one) => isOtaa === undefined || one.supportsOtaa === isOtaa) ?? [];
  const { maker, field: makerField } = useMaker(usable, () => setChosen(''));
  const fitting = usable.filter((one) => one.vendorName === maker);
  const only = fitting.length === 1 ? fitting[0] : undefined;
  const isMissing = all !== undefined && (chosen === NEW || fitting.length === 0);
  const found = isMissing ? undefined : (fitting.find((one) => one.id === chosen) ?? only);
  const name = found?.name ?? freeName(isOtaa === false ? 'abp' : DEFAULT_NAME, all ?? []);
  const { region, field: regionField } = useRegion(isMissing);

  const ensure = async () => {
    if (!isMissing) return found?.id ?? '';
    const deviceProfile = { name, region, tenantId: tenant, supportsOtaa: isOtaa ?? true };
    const made = await call(api.POST('/api/device-profiles', { body: { deviceProfile } }));
    setChosen(made.id);
    return made.id;
  };
  const options = fitting.map((one) => [one.id, describe(one)] as const);
  if (!found && !isMissing) options.unshift(['', all ? 'Choose…' : 'Loading…']);
  if (all && !maker) options.push([NEW, isMissing ? `New profile “${name}”` : 'New profile']);
  const field = (
    <SelectField
      label={maker ? 'Model' : 'Device profile'}
      hint={isMissing && `LoRaWAN 1.0.3${regionField ? '' : ', in the region of the server'}.`}
      error={all ? undefined : list.error?.message}
      isRequired
      options={options}
      value={isMissing ? NEW : (found?.id ?? '')}
      onChange={setChosen}
    />
  );
  const isNamed = found || isMissing;
  return {
    found,
    name: isNamed ? name : '',
    isMissing,
    isKnown: Boolean(all),
    ensure,
    field,
    makerField,
    region,
    regionField,
  };
}

interface Options {
  /** If given, only the profiles for that kind of activation are offered. */
  isOtaa?: boolean;
  /** The application that is chosen at first. */
  applicationId?: string;
}

export function usePlacement({ isOtaa, applicationId = '' }: Options = {}) {
  const application = useApplication(applicationId);
  const profile = useProfile(application.tenant, isOtaa);
  // The command line makes an application by itself only if no tenant has one.
  const tenant = tenants.value.length > 1 ? application.tenant : undefined;
  const addsApplication = application.isMissing && Boolean(tenant);
  const commands = [
    addsApplication && tern('application add', [application.name], { tenant }),
    profile.isMissing &&
      tern('profile add', [profile.name], {
        abp: isOtaa === false,
        tenant,
        region: profile.region,
      }),
  ];
  return {
    /** What exists and has been chosen. An id is empty otherwise. */
    place: { applicationId: application.id, deviceProfileId: profile.found?.id ?? '' } as Place,
    /** For a command line. Ids where they exist, because two tenants can use the same name. */
    names: {
      application: addsApplication ? 'APPLICATION_ID' : application.id || application.name,
      profile: profile.found?.id ?? profile.name,
    },
    /** The command lines that make what is missing. */
    commands: commands.filter((line) => line !== false),
    missing: [application.isMissing && 'application', profile.isMissing && 'profile'].filter(
      (word) => word !== false,
    ),
    isKnown: application.isKnown && profile.isKnown,
    /** Whether the profile has LoRaWAN 1.1. */
    is11: profile.found?.macVersion.startsWith('LORAWAN_1_1') ?? false,
    /** Makes what is missing. */
    ensure: async (): Promise<Place> => {
      if (!application.isKnown) throw new ApiError(503, 'the applications could not be read yet');
      return { applicationId: await application.ensure(), deviceProfileId: await profile.ensure() };
    },
    fields: (
      <div class="field-row">
        {application.field}
        {profile.makerField}
        {profile.field}
        {profile.regionField}
      </div>
    ),
  };
}
