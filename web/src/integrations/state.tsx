// Whether an integration delivers, and how far it is behind.
import { timeSpan } from '../text/format.ts';
import { Badge } from '../ui/index.ts';
import type { Details } from './IntegrationForms.tsx';

/** Time between two reads, for somebody who watches a target recover. */
export const EVERY_MS = 3_000;

export function State({ integration, lastError, delivered }: Details) {
  if (integration.isPaused) return <Badge>paused</Badge>;
  if (lastError) return <Badge tone="bad">fails</Badge>;
  return delivered > 0 ? <Badge tone="good">delivers</Badge> : <Badge>nothing delivered yet</Badge>;
}

export const lagText = ({ lagSeconds }: Details) =>
  lagSeconds > 0 ? timeSpan(lagSeconds) : 'none';
