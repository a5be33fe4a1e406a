// The frames of one device or gateway, for its page: the live ones, and those of the past.
import { Activity } from 'lucide-preact';
import { queryParam, setQuery } from '../app/router.ts';
import { Card, Choice, Empty, type Options } from '../ui/index.ts';
import { PastFrames } from './PastFrames.tsx';
import { Rows } from './Rows.tsx';
import { useFrames } from './useFrames.ts';

interface Props {
  devEui?: string;
  gatewayId?: string;
  limit?: number;
}

const VIEWS: Options = [
  ['', 'Live'],
  ['past', 'Past'],
];

/** It fills a flush card. */
export function FrameList({ devEui, gatewayId, limit = 50 }: Props) {
  const feed = useFrames({ devEui, gatewayId }, limit);
  const empty = (
    <Empty icon={Activity} title="No recent frames">
      The next frame appears here as it arrives. The history has the earlier ones.
    </Empty>
  );
  return <Rows feed={feed} empty={empty} />;
}

export function FramesTab({ devEui, gatewayId }: Props) {
  const view = queryParam('view') === 'past' ? 'past' : '';
  const choose = (chosen: string) => setQuery({ view: chosen, until: undefined });
  return (
    <>
      <div class="row">
        <Choice label="Which frames" options={VIEWS} value={view} onChange={choose} />
      </div>
      <Card isFlush>
        {view === 'past' ? (
          <PastFrames filter={{ devEui, gatewayId }} name={`frames-${devEui ?? gatewayId}`} />
        ) : (
          <FrameList devEui={devEui} gatewayId={gatewayId} />
        )}
      </Card>
    </>
  );
}
