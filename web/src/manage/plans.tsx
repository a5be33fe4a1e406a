// What other views need of channel plans: a link, a field to choose one, and a proposal.
import { api, call, type Schema } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { SelectField } from '../ui/index.ts';
import { NameLink } from './parts.tsx';

const WEEK_MS = 7 * 24 * 3600 * 1000;
/** No plan has this name, because a name has no space. */
const USUAL = ' ';

export function PlanLink({ name }: { name: string }) {
  return <NameLink name={name} href={link(['channel-plans', name])} />;
}

interface FieldProps {
  /** Without it, the plans of all regions are offered. */
  region?: Schema<'ChannelPlan'>['region'];
  hint: string;
  /** `undefined` leaves the choice to the server. */
  value: string | undefined;
  hasDefault?: boolean;
  onChange: (name: string | undefined) => void;
}

export function PlanField({ region, hint, value, hasDefault, onChange }: FieldProps) {
  const params = { query: { limit: 1000 } };
  const list = useQuery((signal) => api.GET('/api/v1/channel-plans', { params, signal }), [], {
    everyMs: Number.POSITIVE_INFINITY,
  });
  const plans = (list.data?.result ?? []).filter((plan) => !region || plan.region === region);
  const names = new Set([...plans.map((plan) => plan.name), ...(value ? [value] : [])]);
  const usual = hasDefault || value === undefined ? [[USUAL, 'The usual one'] as const] : [];
  return (
    <SelectField
      label="Channel plan"
      hint={hint}
      options={[
        ...usual,
        ['', 'None'] as const,
        ...[...names].map((name) => [name, name] as const),
      ]}
      value={value ?? USUAL}
      onChange={(name) => onChange(name === USUAL ? undefined : name)}
    />
  );
}

/** The smallest plan that has all frequencies which a gateway has heard in the last week. */
export function ProposedPlan({ gatewayId }: { gatewayId: string }) {
  const proposal = useQuery(
    async (signal) => {
      const end = new Date();
      const start = new Date(end.getTime() - WEEK_MS);
      const span = {
        start: start.toISOString(),
        end: end.toISOString(),
        aggregation: 'DAY',
      } as const;
      const { rxPacketsPerFreq } = await call(
        api.GET('/api/gateways/{gatewayId}/metrics', {
          params: { path: { gatewayId }, query: span },
          signal,
        }),
      );
      const heard = rxPacketsPerFreq.datasets.map((set) => set.label).filter((hz) => hz !== '0');
      const query = { limit: Math.min(heard.length, 1), frequencies: heard.join(',') };
      return api.GET('/api/v1/channel-plans', { params: { query }, signal });
    },
    [gatewayId],
    { everyMs: 60_000 },
  );
  const best = proposal.data?.result[0];
  if (!best) return <>none</>;
  return (
    <>
      none; what it hears fits <PlanLink name={best.name} />
    </>
  );
}
