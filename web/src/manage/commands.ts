// Chooses the command line of a form: `tern` if it has options for all that was entered, or curl.
import { curl, tern } from '../text/command.ts';
import { changedFields } from '../text/merge.ts';

type Options = NonNullable<Parameters<typeof tern>[2]>;
type Tags = Readonly<Record<string, string>>;

/** Stands for a password. It is too short to be accepted if somebody pastes the line as it is. */
export const PASSWORD_PLACEHOLDER = '<new>';

/** For each field that the command can set: its options, or `undefined` for a value it cannot. */
export type Spellings<T> = { [K in keyof T]?: (value: T[K], old: T[K]) => Options | undefined };

/** An option with a value. `tern(..)` leaves an empty one out, so it cannot clear a field. */
export function option(name: string) {
  return (value: string | number): Options | undefined =>
    value === '' ? undefined : { [name]: value };
}

export function yesOrNo(name: string) {
  return (value: boolean): Options => ({ [name]: value ? 'yes' : 'no' });
}

/** `--tag NAME=VALUE` sets a tag, and nothing removes one. */
export function tagOptions(tags: Tags, old: Tags): Options | undefined {
  const names = changedFields(old, tags);
  if (names.some((name) => !Object.hasOwn(tags, name) || name.includes('='))) return undefined;
  return { tag: names.map((name) => `${name}=${tags[name]}`) };
}

interface Change<T> {
  /** Like `tenant update`. */
  command: string;
  operand: string;
  moreOperands?: string[];
  /** What the object holds if no option is given. */
  from: T;
  to: T;
  spellings: Spellings<T>;
  request: [root: URL, method: string, path: string, body: unknown];
}

export function commandOf<T extends object>(change: Change<T>): string {
  const { from, to, spellings, moreOperands = [] } = change;
  const options = changedFields(from, to).map((name) => spellings[name]?.(to[name], from[name]));
  if (options.includes(undefined)) return curl(...change.request);
  return tern(
    change.command,
    [change.operand || 'NAME', ...moreOperands],
    Object.assign({}, ...options),
  );
}

/** The spelling of a field that is the command's operand. */
export const asOperand = (): Options => ({});
