// One firmware update: before its start the estimate, and after it the progress.

import { Pencil, Play, Trash2 } from 'lucide-preact';
import { Changes } from '../access/Records.tsx';
import { api, call } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { go, link, queryParam } from '../app/router.ts';
import { NameLink, type Open, useDialog } from '../manage/parts.tsx';
import { useApplication, useProfile } from '../manage/queries.ts';
import { ApplicationLink } from '../multicast/parts.tsx';
import { tern } from '../text/command.ts';
import { count } from '../text/format.ts';
import { channelText, className, pingSlotText } from '../text/radio.ts';
import {
  Button,
  Card,
  Command,
  ConfirmDialog,
  Facts,
  Hex,
  Loaded,
  Notice,
  Page,
  Tabs,
  Tags,
  tabsOf,
  toast,
} from '../ui/index.ts';
import { draftOf, LABELS, STATUS_REQUESTS, timeoutText } from './draft.ts';
import { EstimateCard, StartDialog } from './Estimate.tsx';
import { Jobs, Progress } from './Progress.tsx';
import { type Details, EVERY_MS, UpdateBadge } from './state.tsx';
import { EditUpdate } from './UpdateForms.tsx';
import { UpdateDevices, UpdateGateways } from './UpdateMembers.tsx';

/** The last two appear with the start. */
const TABS = [
  ['', 'Overview'],
  ['gateways', 'Gateways'],
  ['jobs', 'Jobs'],
  ['settings', 'Settings'],
] as const;

function DeleteUpdate({ details, onClose }: { details: Details; onClose: () => void }) {
  const { id, name } = details.deployment;
  const isRunning = details.progress.state === 'RUNNING';
  const remove = async () => {
    await call(api.DELETE('/api/fuota-deployments/{id}', { params: { path: { id } } }));
    toast('The update is deleted.');
    go(link(['fuota']));
  };
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      confirm={isRunning ? 'Stop and delete' : 'Delete update'}
      typed={isRunning ? name : undefined}
      command={tern('fuota delete', [id])}
      onConfirm={remove}
      onClose={onClose}
    >
      {isRunning && (
        <Notice tone="warning">The update is running. It stops, and cannot be continued.</Notice>
      )}
      <p>This deletes the file and the results of the devices. It cannot be undone.</p>
    </ConfirmDialog>
  );
}

function Actions({ details, open }: { details: Details; open: Open }) {
  const show = (Shown: typeof DeleteUpdate) => () =>
    open((close) => <Shown details={details} onClose={close} />);
  return (
    <>
      {!details.startedAt && (
        <>
          <Button
            kind="primary"
            icon={Play}
            isDisabled={details.progress.deviceCount === 0}
            onClick={show(StartDialog)}
          >
            Start
          </Button>
          <Button icon={Pencil} onClick={show(EditUpdate)}>
            Edit
          </Button>
        </>
      )}
      <Button icon={Trash2} onClick={show(DeleteUpdate)}>
        Delete
      </Button>
    </>
  );
}

function Settings({ details }: { details: Details }) {
  const one = draftOf(details.deployment);
  const {
    multicastGroupType: type,
    onCompleteSetDeviceTags: tags,
    fragmentationDescriptor: descriptor,
  } = one;
  const profile = useProfile(one.deviceProfileId).data?.deviceProfile;
  return (
    <Card title="Settings">
      <Facts
        facts={[
          ['Application', <ApplicationLink key="application" id={one.applicationId} />],
          [
            'Device profile',
            profile && <NameLink name={profile.name} href={link(['profiles', profile.id])} />,
          ],
          ['File', count(details.payloadSize, 'byte')],
          ['SHA-256', <Hex key="hash" value={details.payloadSha256} />],
          [LABELS.fragmentationDescriptor, descriptor && <Hex value={descriptor} />],
          [
            'Channel',
            `${className(type)}, ${channelText(one.multicastDr, one.multicastFrequency)}`,
          ],
          [
            'Ping slots',
            type === 'CLASS_B' && pingSlotText(one.multicastClassBPingSlotPeriodicity),
          ],
          [
            LABELS.multicastTimeout,
            one.multicastTimeout > 0 && timeoutText(one.multicastTimeout, type),
          ],
          ['Redundancy', `${one.fragmentationRedundancyPercentage} %`],
          [
            LABELS.requestFragmentationSessionStatus,
            STATUS_REQUESTS[one.requestFragmentationSessionStatus]?.label,
          ],
          [LABELS.onCompleteSetDeviceTags, Object.keys(tags).length > 0 && <Tags tags={tags} />],
        ]}
      />
    </Card>
  );
}

function Parts({ details }: { details: Details }) {
  const { id } = details.deployment;
  const offered = details.startedAt ? TABS : TABS.slice(0, 2);
  const { tab, tabs } = tabsOf(offered, (name) => link(['fuota', id], { tab: name }));
  const plan = (
    <div class="columns">
      <EstimateCard details={details} />
      <Settings details={details} />
    </div>
  );
  return (
    <>
      <Tabs tabs={tabs} />
      {tab === '' && (
        <>
          {details.startedAt ? <Progress details={details} /> : plan}
          <UpdateDevices details={details} />
          <Command text={tern(details.startedAt ? 'fuota status' : 'fuota estimate', [id])} />
        </>
      )}
      {tab === 'gateways' && <UpdateGateways details={details} />}
      {tab === 'jobs' && <Jobs id={id} />}
      {tab === 'settings' && plan}
    </>
  );
}

export function UpdatePage({ id }: { id: string }) {
  const [dialog, open] = useDialog();
  const params = { path: { id }, query: { withoutPayload: true } };
  const query = useQuery(
    (signal) => api.GET('/api/fuota-deployments/{id}', { params, signal }),
    [id],
    { everyMs: EVERY_MS },
  );
  const { data } = query;
  const owner = useApplication(data?.deployment.applicationId ?? '').data?.application.tenantId;
  return (
    <Page
      title={data?.deployment.name ?? 'Firmware update'}
      parent={['Firmware updates', link(['fuota'])]}
      status={data && <UpdateBadge progress={data.progress} />}
      actions={data?.canChange && <Actions details={data} open={open} />}
    >
      <Loaded query={query}>{(details) => <Parts details={details} />}</Loaded>
      {data && !queryParam('tab') && <Changes object={data.deployment.id} tenantId={owner} />}
      {dialog}
    </Page>
  );
}
