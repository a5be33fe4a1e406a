// Keys of devices and groups: hidden until they are asked for, and checked before they are sent.
import { Eye, EyeOff } from 'lucide-preact';
import { ApiError } from '../api/client.ts';
import { parseHex } from '../text/hex.ts';
import { Button } from './Button.tsx';
import { CopyButton } from './Copy.tsx';
import { Hex } from './values.tsx';

/** A row of `Facts`. Without a value it shows dots, and with an empty one it is left out. */
export function keyFact(name: string, value: string | undefined) {
  const shown = (
    <span class="secret">
      <Hex value={value ?? '•'.repeat(16)} />
      {value && <CopyButton text={value} what={`the ${name}`} />}
    </span>
  );
  return [name, value !== '' && shown] as const;
}

export function Reveal(props: {
  what: string;
  isShown: boolean;
  onChange: (isShown: boolean) => void;
}) {
  const { what, isShown, onChange } = props;
  return (
    <Button isSmall icon={isShown ? EyeOff : Eye} onClick={() => onChange(!isShown)}>
      {`${isShown ? 'Hide' : 'Show'} ${what}`}
    </Button>
  );
}

/** Throws as the server would, so that the form marks the field `name`. */
export function digits(name: string, label: string, text: string, bytes: number): string {
  const hex = parseHex(text, bytes);
  if (hex) return hex;
  const why = `${bytes * 2} hexadecimal digits are needed`;
  throw new ApiError(400, `${label}: ${why}`, { [name]: why });
}
