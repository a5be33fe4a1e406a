// The options of an import. One is offered when it matters for some row of the file.
import { useState } from 'preact/hooks';
import { CheckField } from '../ui/index.ts';
import type { Choices, Flag, Report } from './upload.ts';

const FLAGS: readonly (readonly [flag: Flag, label: string, hint: string])[] = [
  ['reverseEuis', 'Reverse EUIs that are written backwards', 'As they often are in source code.'],
  ['allowKeyless', 'Register devices without a key', 'They cannot join until they get one.'],
  ['newOnly', 'Leave existing devices as they are', 'Only new devices are written.'],
  [
    'replaceKeys',
    'Replace the keys of activated devices',
    'If the file is older, they can no longer join.',
  ],
  [
    'replaceSession',
    'Replace sessions and queues',
    'If the file is older, those devices are no longer heard.',
  ],
];

interface Props {
  report: Report | undefined;
  choices: Choices;
  onChange: (changes: Partial<Choices>) => void;
}

export function Flags({ report, choices, onChange }: Props) {
  const helping = new Set(report?.rows.flatMap((row) => row.remedies));
  if (report?.changed) helping.add('newOnly');
  const change = (flag: Flag, isOn: boolean) => {
    // To leave existing devices alone, and to replace what they have, exclude each other.
    const replaces = flag === 'replaceKeys' || flag === 'replaceSession';
    const others = flag === 'newOnly' ? { replaceKeys: false, replaceSession: false } : {};
    onChange({ ...(replaces ? { newOnly: false } : others), [flag]: isOn });
  };
  // An option stays once it was offered, because switching it on removes its reason.
  const [seen] = useState(() => new Set<Flag>());
  for (const [flag] of FLAGS) if (helping.has(flag)) seen.add(flag);
  return (
    <>
      {FLAGS.filter(([flag]) => seen.has(flag)).map(([flag, label, hint]) => (
        <CheckField
          key={flag}
          label={label}
          hint={hint}
          value={choices[flag]}
          onChange={(isOn) => change(flag, isOn)}
        />
      ))}
    </>
  );
}
