// Says that an answer from the history may be outdated or incomplete, and who has not answered.
import { sentence } from '../text/format.ts';
import { Notice } from '../ui/index.ts';

/** Each warning is one of the server's sentences, or several with semicolons between them. */
export function Warnings({ warnings }: { warnings: readonly (string | undefined)[] }) {
  const [first, ...others] = warnings.flatMap((one) => (one ? one.split('; ').map(sentence) : []));
  if (!first) return null;
  return (
    <div role="status">
      <Notice tone="warning" title={first.replace(/\.$/, '')}>
        {others.join(' ')}
      </Notice>
    </div>
  );
}
