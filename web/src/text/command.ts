// Writes command lines that are safe to paste into a POSIX shell, whatever a name contains.
// The types admit only the commands, options and routes that the program has.
import type { paths } from '../api/schema.d.ts';
import type { Commands } from './tern.d.ts';

/** The value of an option. */
export type Value<T = string | number> = T | readonly T[] | '' | false | null | undefined;

export type CommandName = keyof Commands;
export type Operands<C extends CommandName> = Commands[C]['operands'];
export type CommandOptions<C extends CommandName> = Commands[C]['options'];

type Keys<T> = T extends object ? keyof T : never;

/** Refuses the options in `O` that the command lacks. TypeScript alone does so only in literals. */
export type OnlyKnown<C extends CommandName, O> = NoInfer<
  Record<Exclude<Keys<O>, keyof CommandOptions<C>>, never>
>;

/** An argument that can be left out if `Needed` has no required field. */
type Last<Needed, T = Needed> = Partial<Needed> extends Needed ? [T?] : [T];

export function quote(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  // A pasted control character would act on the terminal, so it is written as an escape.
  if (/\p{Cc}/u.test(word)) {
    const escaped = word
      .replace(/[\\']/g, '\\$&')
      .replace(/\p{Cc}/gu, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`);
    return `$'${escaped}'`;
  }
  return `'${word.replaceAll("'", "'\\''")}'`;
}

function option(name: string, value: Value | true): string[] {
  if (value === true) return [`--${name}`];
  if (value === false || value === null || value === undefined || value === '') return [];
  const text = String(value);
  return text.startsWith('-') ? [quote(`--${name}=${text}`)] : [`--${name}`, quote(text)];
}

/**
 * `tern('gateway add', [eui], { name: 'the roof' })` is `tern gateway add EUI --name 'the roof'`.
 * Empty and false options are left out; a list repeats its option.
 */
export function tern<C extends CommandName, O extends CommandOptions<C>>(
  command: C,
  operands: Operands<C>,
  ...options: Last<CommandOptions<C>, O & OnlyKnown<C, O>>
): string;
export function tern(
  command: string,
  operands: readonly string[],
  options: Readonly<Record<string, Value | true>> = {},
): string {
  const flags = Object.entries(options).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => option(name, value)),
  );
  const words = operands.map(quote);
  const looksLikeOption = operands.some((word) => word.startsWith('-'));
  const rest = looksLikeOption ? [...flags, '--', ...words] : [...words, ...flags];
  return ['tern', command, ...rest].join(' ');
}

/** Options with `KEY` as their value, so that no key ends up in a shell's history by a copy. */
export function keyPlaceholders<Name extends string>(names: readonly Name[]) {
  return Object.fromEntries(names.map((name) => [name, 'KEY'])) as Record<Name, string>;
}

/** Names a command in a sentence. */
export const mention = (command: CommandName) => `tern ${command}`;

type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';
type Route<M extends Method> = {
  [R in keyof paths]: paths[R][Lowercase<M>] extends object ? R : never;
}[keyof paths];
type PathOf<Call> = Call extends { parameters: { path: infer Path } } ? { path: Path } : unknown;
type BodyOf<Call> = Call extends { requestBody: { content: { 'application/json': infer Body } } }
  ? { body: Body }
  : { body?: never };
type RequestOf<Call> = PathOf<Call> & BodyOf<Call>;

/** The command line of an action that only the API has. `root` is the server's address. */
export function curl<M extends Method, R extends Route<M>>(
  root: URL,
  method: M,
  route: R,
  ...request: Last<RequestOf<paths[R][Lowercase<M>]>>
): string;
export function curl(
  root: URL,
  method: string,
  route: string,
  { path = {}, body }: { path?: Record<string, string>; body?: unknown } = {},
): string {
  const filled = route.replace(/\{(\w+)\}/g, (_, name) => encodeURIComponent(path[name] ?? ''));
  const data = body === undefined ? [] : ['-d', quote(JSON.stringify(body))];
  const url = quote(new URL(`.${filled}`, root).href);
  return ['curl -X', method, '-H "Authorization: Bearer $TERN_TOKEN"', url, ...data].join(' ');
}
