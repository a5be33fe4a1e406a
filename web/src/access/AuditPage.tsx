// The audit log, with its filters, its export and its target.
import { Lock } from 'lucide-preact';
import { callRaw } from '../api/client.ts';
import { queryParam, setQuery } from '../app/router.ts';
import { isAdmin, may, tenantId } from '../app/session.ts';
import { Download } from '../history/Download.tsx';
import { chosenTenantName } from '../manage/parts.tsx';
import { tern } from '../text/command.ts';
import { Card, Command, Empty, type Options, Page, SearchBox, Select } from '../ui/index.ts';
import { AuditTarget } from './AuditTarget.tsx';
import { Records } from './Records.tsx';

const TITLE = 'Audit log';
const OUTCOMES: Options = [
  ['', 'Done and refused'],
  ['done', 'Only done'],
  ['refused', 'Only refused'],
];
const PERIODS: Options = [
  ['', 'Any time'],
  ['24h', 'Last 24 hours'],
  ['7d', 'Last 7 days'],
  ['30d', 'Last 30 days'],
];

const bind = (name: string) => ({
  value: queryParam(name),
  onChange: (value: string) => setQuery({ [name]: value }),
});

export function AuditPage() {
  if (!may('tenant')) {
    return (
      <Page title={TITLE}>
        <Empty icon={Lock} title="The audit log is for administrators of a tenant" />
      </Page>
    );
  }
  const [actor, object, action, outcome, last] = [
    'actor',
    'object',
    'action',
    'outcome',
    'last',
  ].map((name) => queryParam(name) || undefined);
  const filter = { tenantId: tenantId.value, actor, object, action, outcome, last };
  const options = { tenant: chosenTenantName(), actor, object, action, since: last };
  return (
    <Page
      title={TITLE}
      subtitle="Who has changed what, who has logged in or read keys, and what was refused."
      actions={<Download name="audit" read={() => callRaw('/api/v1/audit/csv', filter)} />}
    >
      <Card isFlush>
        <div class="toolbar">
          <SearchBox label="User or key" {...bind('actor')} />
          <SearchBox label="Object: name or EUI" {...bind('object')} />
          <SearchBox label="Action, like delete" {...bind('action')} />
          <Select label="Outcome" options={OUTCOMES} {...bind('outcome')} />
          <Select label="Period" options={PERIODS} {...bind('last')} />
        </div>
        <Records key={JSON.stringify(filter)} filter={filter} limit={50} />
      </Card>
      {isAdmin.value && <AuditTarget />}
      <Command text={tern('audit list', [], { ...options, refused: outcome === 'refused' })} />
    </Page>
  );
}
