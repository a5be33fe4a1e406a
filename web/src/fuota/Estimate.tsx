// How long a firmware update takes, and the dialog that starts it.
import { api, call, type Schema } from '../api/client.ts';
import { type QueryState, useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { amount, count, number, sentence, size, timeSpan } from '../text/format.ts';
import { Card, ConfirmDialog, Facts, Loaded, Notice, toast } from '../ui/index.ts';
import type { Details } from './state.tsx';

type Estimate = Schema<'FuotaEstimate'>;

function useEstimate(id: string) {
  const params = { path: { id } };
  return useQuery(
    (signal) => api.GET('/api/fuota-deployments/{id}/estimate', { params, signal }),
    [id],
  );
}

function factsOf(one: Estimate) {
  const limit =
    one.dutyCyclePermille === null ? 'No limit' : amount(one.dutyCyclePermille / 10, '%');
  const fragments = `${number(one.fragments)} of ${count(one.fragmentSize, 'byte')}`;
  return [
    ['In all', <strong key="all">{`About ${timeSpan(one.totalSeconds)}, without repairs`}</strong>],
    ['Setup', timeSpan(one.setupSeconds)],
    [
      'Transfer',
      `${timeSpan(one.transferSeconds)}${one.isPaced ? ', slowed by the duty cycle' : ''}`,
    ],
    ['Status reports', timeSpan(one.totalSeconds - one.setupSeconds - one.transferSeconds)],
    ['Fragments', `${fragments}, and ${number(one.parityFragments)} for parity`],
    ['Gateways', number(one.gatewayCount)],
    ['Air time of each', timeSpan(one.airtimeSeconds)],
    ['Duty cycle', `${limit} on ${one.frequency / 1e6} MHz`],
  ] as const;
}

function Figures({ query }: { query: QueryState<Estimate> }) {
  if (query.error && !query.error.isTransient) {
    return (
      <Notice tone="warning" title="The update cannot start">
        {sentence(query.error.message)}
      </Notice>
    );
  }
  return (
    <Loaded query={query}>
      {(estimate) => (
        <>
          <Facts facts={factsOf(estimate)} />
          {estimate.warnings.map((text) => (
            <Notice key={text} tone="warning">
              {sentence(text)}
            </Notice>
          ))}
        </>
      )}
    </Loaded>
  );
}

export function EstimateCard({ details }: { details: Details }) {
  const query = useEstimate(details.deployment.id);
  return (
    <Card title={details.startedAt ? 'Estimate at the start' : 'Estimate'}>
      <Figures query={query} />
    </Card>
  );
}

export function StartDialog({ details, onClose }: { details: Details; onClose: () => void }) {
  const { id, name } = details.deployment;
  const query = useEstimate(id);
  const start = async () => {
    await call(
      api.POST('/api/fuota-deployments/{id}/start', { params: { path: { id } }, body: {} }),
    );
    toast('The update runs on the server. You can close this page.');
  };
  return (
    <ConfirmDialog
      title={`Start ${name}?`}
      confirm="Start update"
      isDangerous={false}
      isDisabled={!query.data}
      command={tern('fuota start', [id])}
      onConfirm={start}
      onClose={onClose}
    >
      <p>
        This sends {size(details.payloadSize)} to {count(details.progress.deviceCount, 'device')}.
        After the start, the update cannot be changed.
      </p>
      <Figures query={query} />
    </ConfirmDialog>
  );
}
