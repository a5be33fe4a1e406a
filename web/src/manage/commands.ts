// Chooses the command line of a form: `tern` if it has options for all that was entered, or curl.
import {
  type CommandName,
  type CommandOptions,
  type OnlyKnown,
  type Operands,
  tern,
} from '../text/command.ts';
import { changedFields } from '../text/merge.ts';

type Tags = Readonly<Record<string, string>>;

/** Stands for a password. It is too short to be accepted if somebody pastes the line as it is. */
export const PASSWORD_PLACEHOLDER = '<new>';

/** For each field that the command can set: its options, or `undefined` for a value it cannot. */
export type Spellings<T, C extends CommandName> = {
  [K in keyof T]?: (value: T[K], old: T[K]) => CommandOptions<C> | undefined;
};

/** The options that the spellings `S` can give. */
type Spelled<S> = ReturnType<Extract<S[keyof S], (...values: never[]) => unknown>>;

/** An option with a value. `tern(..)` leaves an empty one out, so it cannot clear a field. */
export function option<Name extends string>(name: Name) {
  return (value: string | number) =>
    value === '' ? undefined : ({ [name]: value } as Record<Name, string | number>);
}

export function yesOrNo<Name extends string>(name: Name) {
  return (value: boolean) => ({ [name]: value ? 'yes' : 'no' }) as Record<Name, string>;
}

/** `--tag NAME=VALUE` sets a tag, and nothing removes one. */
export function tagOptions(tags: Tags, old: Tags) {
  const names = changedFields(old, tags);
  if (names.some((name) => !Object.hasOwn(tags, name) || name.includes('='))) return undefined;
  return { tag: names.map((name) => `${name}=${tags[name]}`) };
}

interface Change<T, C extends CommandName, S> {
  command: C;
  operands: Operands<C>;
  /** What the object holds if no option is given. */
  from: T;
  to: T;
  spellings: S;
  /** The curl line, for a change that has no spelling. */
  fallback: string;
}

export function commandOf<T extends object, C extends CommandName, S extends Spellings<T, C>>(
  change: Change<T, C, S> & OnlyKnown<C, Spelled<S>>,
): string {
  const { command, operands, from, to, spellings, fallback } = change;
  const options = changedFields(from, to).map((name) => spellings[name]?.(to[name], from[name]));
  if (options.includes(undefined)) return fallback;
  return tern(command as CommandName, operands, Object.assign({}, ...options));
}

/** The spelling of a field that is the command's operand. */
export const asOperand = () => ({});
