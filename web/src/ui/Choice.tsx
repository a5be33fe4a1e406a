// A few options side by side, of which one is chosen: radio buttons that look like one bar.
import { useId } from 'preact/hooks';
import type { Options } from './fields.tsx';

interface Props<T extends string> {
  /** Only read out, so the options must speak for themselves. */
  label: string;
  options: Options<T>;
  value: T;
  onChange: (value: T) => void;
}

export function Choice<T extends string>({ label, options, value, onChange }: Props<T>) {
  const name = useId();
  return (
    <div class="choice" role="radiogroup" aria-label={label}>
      {options.map(([option, text]) => (
        <label key={option}>
          <input
            type="radio"
            name={name}
            checked={option === value}
            onChange={() => onChange(option)}
          />
          <span>{text}</span>
        </label>
      ))}
    </div>
  );
}
