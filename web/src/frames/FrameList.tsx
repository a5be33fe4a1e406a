// The recent and live frames of one device or gateway, for its page. It fills a flush card.
import { Activity } from 'lucide-preact';
import { Empty } from '../ui/index.ts';
import { Rows } from './Rows.tsx';
import { useFrames } from './useFrames.ts';

interface Props {
  devEui?: string;
  gatewayId?: string;
  limit?: number;
}

export function FrameList({ devEui, gatewayId, limit = 50 }: Props) {
  const feed = useFrames({ devEui, gatewayId }, limit);
  const empty = (
    <Empty icon={Activity} title="No recent frames">
      The next frame appears here as it arrives. Each node remembers only its last 10,000.
    </Empty>
  );
  return <Rows feed={feed} empty={empty} />;
}
