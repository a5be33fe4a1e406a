// One frame at an address of its own, which can be passed to a colleague.
import { api } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { link } from '../app/router.ts';
import { tern } from '../text/command.ts';
import { Card, Command, Loaded, Page } from '../ui/index.ts';
import { Story } from './Story.tsx';
import { titleOf } from './words.ts';

export function FramePage({ id }: { id: string }) {
  const query = useQuery(
    (signal) => api.GET('/api/v1/frames/{id}', { params: { path: { id } }, signal }),
    [id],
    { everyMs: Number.POSITIVE_INFINITY },
  );
  const title = query.data ? titleOf(query.data) : 'Frame';
  return (
    <Page title={title} parent={['Frames', link(['frames'])]}>
      <Card title={`Frame ${id}`}>
        <Loaded query={query}>
          {(frame) => (
            <>
              <Story frame={frame} />
              <Command text={tern('watch', [], { frame: id })} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
