// Downloads the devices as a file that an import reads.
import { Upload } from 'lucide-preact';
import { ApiError, api, callRaw, saveFile } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link, queryParam } from '../app/router.ts';
import { may, mayChangeApplication, mayChangeDevices, tenantId, tenants } from '../app/session.ts';
import { tern } from '../text/command.ts';
import { size } from '../text/format.ts';
import {
  Button,
  Card,
  CheckField,
  Form,
  Notice,
  Page,
  SelectField,
  toast,
  useValues,
} from '../ui/index.ts';

/** The most that the API lists at once. */
const LIMIT = 1_000;

const FORMATS = [
  ['csv', 'CSV, for spreadsheets'],
  ['jsonl', 'JSON, one device a line'],
] as const;

interface Choices {
  applicationId: string;
  format: (typeof FORMATS)[number][0];
  keys: boolean;
  sessions: boolean;
}

async function download({ format, ...choices }: Choices): Promise<void> {
  const query = { ...choices, tenantId: tenantId.value };
  const response = await callRaw(`/api/v1/devices/export.${format}`, query);
  const content = await response.blob().catch(() => {
    throw new ApiError(0, 'the download broke off, and no file was saved');
  });
  saveFile(`devices.${format}`, content);
  toast(`devices.${format} is downloaded (${size(content.size)}).`);
}

function ExportForm() {
  const { values, bind } = useValues<Choices>({
    applicationId: queryParam('applicationId'),
    format: 'csv',
    keys: false,
    sessions: false,
  });
  const query = { limit: LIMIT, tenantId: tenantId.value };
  const list = useQuery(
    (signal) => api.GET('/api/applications', { params: { query }, signal }),
    [query],
  );
  const applications = list.data?.result ?? [];
  const chosen = applications.find((one) => one.id === values.applicationId);
  const options = [
    ['', 'All applications'] as const,
    ...applications.map((one) => [one.id, one.name] as const),
  ];
  const maySeeKeys = chosen ? mayChangeApplication(chosen.id, chosen.tenantId) : may('devices');
  const [keys, sessions] = [maySeeKeys && values.keys, maySeeKeys && values.sessions];
  const application = chosen?.name ?? values.applicationId;
  const tenant = tenants.value.find((one) => one.id === tenantId.value)?.name;
  const flags = { tenant, application, keys, sessions };
  return (
    <Form
      submit="Download"
      onSubmit={() => download({ ...values, keys, sessions })}
      command={tern('device export', [`devices.${values.format}`], flags)}
    >
      <div class="field-row">
        <SelectField {...bind('applicationId')} label="Application" options={options} />
        <SelectField {...bind('format')} label="Format" options={FORMATS} />
      </div>
      {maySeeKeys && (
        <>
          <CheckField {...bind('keys')} label="With root keys" hint="Devices need them to join." />
          <CheckField
            {...bind('sessions')}
            label="With sessions"
            hint="Addresses, session keys and frame counters, as they are now."
          />
        </>
      )}
      {(keys || sessions) && (
        <Notice tone="warning" title="The file holds keys in plain text">
          Whoever has it can read and imitate these devices. It lacks their nonces, so use a backup
          to move a whole server.
        </Notice>
      )}
    </Form>
  );
}

export function ExportPage() {
  const actions = mayChangeDevices() && (
    <Button icon={Upload} href={link(['devices', 'import'])}>
      Import a file
    </Button>
  );
  return (
    <Page title="Export devices" parent={['Devices', link(['devices'])]} actions={actions} isNarrow>
      <Card>
        <ExportForm />
      </Card>
    </Page>
  );
}
