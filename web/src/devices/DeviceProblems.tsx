// What the overview says about one device.
import { useProblems } from '../overview/queries.ts';
import { leftToRight } from '../text/direction.ts';
import { sentence } from '../text/format.ts';
import { Name, Notice } from '../ui/index.ts';

export function DeviceProblems({ devEui }: { devEui: string }) {
  const all = useProblems().data?.result ?? [];
  return all
    .filter((one) => one.subject === 'device' && one.subjectId === devEui)
    .map(({ kind, title, detail }) => (
      <Notice key={kind} tone="warning" title={leftToRight(title)}>
        <Name value={sentence(detail)} />
      </Notice>
    ));
}
