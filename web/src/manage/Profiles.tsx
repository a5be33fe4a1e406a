// The list of device profiles, and one profile.

import { Pencil, Plus, SlidersHorizontal, Trash2 } from 'lucide-preact';
import { Changes } from '../access/Records.tsx';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { findRegion } from '../app/regions.ts';
import { go, link } from '../app/router.ts';
import { may, tenantId } from '../app/session.ts';
import { CodecEditor } from '../codecs/CodecEditor.tsx';
import { mayChange, runtimeName } from '../codecs/codec.ts';
import { tern } from '../text/command.ts';
import { count, number } from '../text/format.ts';
import { channelText, pingSlotText } from '../text/radio.ts';
import {
  Ago,
  Button,
  Card,
  type Column,
  Command,
  ConfirmDialog,
  Empty,
  Facts,
  Hex,
  Loaded,
  Name,
  Notice,
  Page,
  Tags,
  toast,
} from '../ui/index.ts';
import { Measurements } from '../values/Measurements.tsx';
import { SavedDownlinks } from '../values/SavedDownlinks.tsx';
import { AddProfile, EditProfile } from './ProfileForms.tsx';
import { packagesText } from './packages.ts';
import {
  chosenTenantName,
  ListCard,
  listQuery,
  NameLink,
  type Open,
  tenantName,
  useDialog,
} from './parts.tsx';
import { PlanLink } from './plans.tsx';
import {
  activationName,
  adrText,
  draftOf,
  LABELS,
  REVISIONS,
  rejoinText,
  VERSIONS,
} from './profile.ts';
import { useProfile } from './queries.ts';

type Profile = Schema<'DeviceProfile'>;
type Details = Schema<'DeviceProfileDetails'>;

const COLUMNS: Column<Schema<'DeviceProfileListItem'>>[] = [
  { title: 'Name', cell: (row) => <NameLink name={row.name} href={link(['profiles', row.id])} /> },
  { title: 'Region', cell: (row) => row.region },
  { title: 'LoRaWAN', cell: (row) => VERSIONS[row.macVersion] },
  { title: 'Activation', cell: (row) => activationName(row.supportsOtaa) },
  { title: 'Changed', cell: (row) => <Ago time={row.updatedAt} />, isMinor: true },
];

export function ProfileList() {
  const [dialog, open] = useDialog();
  const query = { ...listQuery(), tenantId: tenantId.value };
  const list = useQuery(
    (signal) => api.GET('/api/device-profiles', { params: { query }, signal }),
    [query],
    { keepsPrevious: true },
  );
  const node = useQuery((signal) => api.GET('/api/v1/node', { signal }), [], {
    everyMs: Number.POSITIVE_INFINITY,
  });
  const usual = findRegion(node.data?.region)?.name;
  const region = usual ?? list.data?.result[0]?.region ?? 'EU868';
  const add = () => open((close) => <AddProfile region={region} onClose={close} />);
  const options = { tenant: chosenTenantName(), search: query.search };
  return (
    <Page
      title="Device profiles"
      subtitle="The settings that all devices of one model share."
      actions={
        may('devices') && (
          <Button kind="primary" icon={Plus} onClick={add}>
            Add profile
          </Button>
        )
      }
    >
      <ListCard
        label="device profiles"
        query={list}
        columns={COLUMNS}
        rowKey={(row) => row.id}
        empty={
          <Empty icon={SlidersHorizontal} title="No device profiles yet">
            Every device has one. It holds the region and the LoRaWAN version from the data sheet.
          </Empty>
        }
      />
      <Command text={tern('profile list', [], options)} />
      {dialog}
    </Page>
  );
}

function useDeviceCount(deviceProfileId: string) {
  const query = { limit: 1, deviceProfileId };
  return useQuery((signal) => api.GET('/api/devices', { params: { query }, signal }), [query]);
}

function DevicesLink({ id, total }: { id: string; total: number }) {
  return <a href={link(['devices'], { deviceProfileId: id })}>{count(total, 'device')}</a>;
}

function DeleteProfile({ profile, onClose }: { profile: Profile; onClose: () => void }) {
  const { id, name } = profile;
  const devices = useDeviceCount(id);
  const remove = async () => {
    await call(api.DELETE('/api/device-profiles/{id}', { params: { path: { id } } }));
    toast('The device profile is deleted.');
    go(link(['profiles']));
  };
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      confirm="Delete profile"
      command={tern('profile delete', [id])}
      isDisabled={devices.data?.totalCount !== 0}
      onConfirm={remove}
      onClose={onClose}
    >
      <Loaded query={devices}>
        {({ totalCount }) =>
          totalCount === 0 ? (
            <p>No device uses it. This cannot be undone.</p>
          ) : (
            <Notice tone="warning" title="This profile is in use">
              First choose another profile for its <DevicesLink id={id} total={totalCount} />.
            </Notice>
          )
        }
      </Loaded>
    </ConfirmDialog>
  );
}

function About({
  details: { deviceProfile: profile, createdAt, updatedAt },
}: {
  details: Details;
}) {
  const { id, tenantId: owner, tags } = profile;
  const devices = useDeviceCount(id).data;
  const tenant = owner && <NameLink name={tenantName(owner)} href={link(['tenants', owner])} />;
  return (
    <Card title="Details">
      <Facts
        facts={[
          ['Used by', devices ? <DevicesLink id={id} total={devices.totalCount} /> : '…'],
          ['Tenant', tenant || 'Shared by all tenants'],
          ['ID', <Hex key="id" value={id} />],
          ['Tags', Object.keys(tags).length > 0 && <Tags tags={tags} />],
          ['Added', <Ago key="added" time={createdAt} />],
          ['Changed', updatedAt !== createdAt && <Ago time={updatedAt} />],
        ]}
      />
    </Card>
  );
}

function classesText(profile: Profile): string {
  const classes = [
    profile.supportsClassB && `B, with a timeout of ${profile.classBTimeout} s`,
    profile.supportsClassC && `C, with a timeout of ${profile.classCTimeout} s`,
  ];
  return classes.filter(Boolean).join('; ') || 'A';
}

function pingSlotsText(profile: Profile): string {
  const channel = channelText(profile.classBPingSlotDr, profile.classBPingSlotFreq);
  return `${pingSlotText(profile.classBPingSlotPeriodicity)}, ${channel}`;
}

function Settings({ profile }: { profile: Profile }) {
  const isAbp = !profile.supportsOtaa;
  const or = (value: number, zero: string) => (value === 0 ? zero : number(value));
  return (
    <Card title="Settings">
      <Facts
        facts={[
          [LABELS.region, profile.region],
          [LABELS.macVersion, VERSIONS[profile.macVersion]],
          [LABELS.regParamsRevision, REVISIONS[profile.regParamsRevision]],
          [LABELS.supportsOtaa, activationName(profile.supportsOtaa)],
          [LABELS.uplinkInterval, or(profile.uplinkInterval, 'not given')],
          [LABELS.channelPlan, profile.channelPlan && <PlanLink name={profile.channelPlan} />],
          [LABELS.adr, adrText(profile.adr)],
          ['Class', classesText(profile)],
          [LABELS.classBPingSlotPeriodicity, profile.supportsClassB && pingSlotsText(profile)],
          [LABELS.classBDownlinkOnly, profile.classBDownlinkOnly && 'yes'],
          [LABELS.appLayerParams, packagesText(profile.appLayerParams)],
          [LABELS.rejoin, rejoinText(profile.rejoin)],
          [LABELS.maxDutyCycle, profile.maxDutyCycle > 0 && `1 / ${2 ** profile.maxDutyCycle}`],
          [LABELS.channels, profile.channels],
          [LABELS.extraChannels, draftOf(profile).extraChannels],
          [LABELS.rx1Delay, profile.rx1Delay],
          [LABELS.abpRx1Delay, isAbp && profile.abpRx1Delay],
          [LABELS.abpRx1DrOffset, isAbp && profile.abpRx1DrOffset],
          [LABELS.abpRx2Dr, isAbp && or(profile.abpRx2Dr, profile.abpRx2Freq ? '0' : 'default')],
          [LABELS.abpRx2Freq, isAbp && or(profile.abpRx2Freq, 'default')],
          [LABELS.deviceStatusReqInterval, or(profile.deviceStatusReqInterval, 'none')],
          [LABELS.confirmedTimeout, or(profile.confirmedTimeout, 'until the next uplink')],
          [LABELS.confirmedRetries, profile.confirmedRetries > 0 && profile.confirmedRetries],
          [LABELS.flushQueueOnActivate, profile.flushQueueOnActivate ? 'yes' : 'no'],
          [LABELS.allowRoaming, profile.allowRoaming && 'allowed'],
          [LABELS.localDownlinks, profile.localDownlinks && 'yes'],
          ['Payload codec', runtimeName(profile.payloadCodecRuntime)],
        ]}
      />
    </Card>
  );
}

function Actions({ details, open }: { details: Details; open: Open }) {
  const profile = details.deviceProfile;
  if (!mayChange(profile)) return null;
  const edit = () => open((close) => <EditProfile details={details} onClose={close} />);
  const remove = () => open((close) => <DeleteProfile profile={profile} onClose={close} />);
  return (
    <>
      <Button icon={Pencil} onClick={edit}>
        Edit
      </Button>
      <Button icon={Trash2} onClick={remove}>
        Delete
      </Button>
    </>
  );
}

export function ProfilePage({ id }: { id: string }) {
  const [dialog, open] = useDialog();
  const query = useProfile(id);
  const profile = query.data?.deviceProfile;
  return (
    <Page
      title={profile?.name ?? 'Device profile'}
      parent={['Device profiles', link(['profiles'])]}
      subtitle={profile?.description && <Name value={profile.description} />}
      actions={query.data && <Actions details={query.data} open={open} />}
    >
      <Loaded query={query}>
        {(details) => (
          <>
            <div class="columns">
              <Settings profile={details.deviceProfile} />
              <About details={details} />
            </div>
            <CodecEditor details={details} />
            <Measurements profile={details.deviceProfile} open={open} />
            <SavedDownlinks profile={details.deviceProfile} open={open} />
            <Changes object={details.deviceProfile.id} tenantId={details.deviceProfile.tenantId} />
            <Command text={tern('profile get', [details.deviceProfile.id])} />
          </>
        )}
      </Loaded>
      {dialog}
    </Page>
  );
}
