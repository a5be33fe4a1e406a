// Decodes the stored uplinks of a profile anew, for the history and for integrations.
import { useState } from 'preact/hooks';
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { number } from '../text/format.ts';
import { Dialog, Form, Notice, NumberField, SelectField, useValues } from '../ui/index.ts';

const HOUR_MS = 3_600_000;

type Report = Schema<'RedecodeReport'>;

function sum(before: Report | undefined, page: Report): Report {
  return {
    ...page,
    changed: page.changed + (before?.changed ?? 0),
    unchanged: page.unchanged + (before?.unchanged ?? 0),
    failed: page.failed + (before?.failed ?? 0),
    error: before?.error || page.error,
    warning: before?.warning || page.warning,
  };
}

function Progress({ report }: { report: Report }) {
  const { changed, unchanged, failed, error, warning, cursor } = report;
  const counts = `${number(changed)} changed, ${number(unchanged)} unchanged, ${number(failed)} failed.`;
  return (
    <Notice tone={failed || warning ? 'warning' : 'good'} title={cursor ? 'So far' : 'Done'}>
      {[`Uplinks in the history: ${counts}`, error, warning].filter(Boolean).join(' ')}
    </Notice>
  );
}

export function RedecodeDialog({ profileId, onClose }: { profileId: string; onClose: () => void }) {
  const { values, bind } = useValues({ hours: 24, integration: '' });
  const [report, setReport] = useState<Report>();
  const [openedAt] = useState(Date.now);
  const since = new Date(openedAt - (values.hours || 0) * HOUR_MS).toISOString();
  const integrations = useQuery(
    (signal) => api.GET('/api/v1/integrations', { params: { query: { limit: 256 } }, signal }),
    [],
  ).data?.result;
  const options = (integrations ?? []).map(({ integration: { id, name } }) => [id, name] as const);
  const run = async () => {
    const redecode = { deviceProfileId: profileId };
    if (values.integration) {
      const params = { path: { id: values.integration } };
      await call(
        api.POST('/api/v1/integrations/{id}/replay', { params, body: { since, redecode } }),
      );
    }
    let total: Report | undefined;
    do {
      const body = { ...redecode, since, cursor: total?.cursor ?? '' };
      total = sum(total, await call(api.POST('/api/v1/codecs/redecode', { body })));
      setReport(total);
    } while (total.cursor);
  };
  const flags = { profile: profileId, since, integration: values.integration };
  return (
    <Dialog title="Decode stored uplinks anew" onClose={onClose}>
      <Form
        submit="Decode"
        command={tern('codec redecode', [], flags)}
        onSubmit={run}
        onCancel={onClose}
      >
        <p>The graphs of this profile’s devices get what the saved codec makes of their uplinks.</p>
        <NumberField label="The last hours" min={1} {...bind('hours')} />
        <SelectField<string>
          label="Also deliver them again to"
          options={[['', 'No integration'], ...options]}
          {...bind('integration')}
        />
        {report && <Progress report={report} />}
      </Form>
    </Dialog>
  );
}
