// Writes command lines that are safe to paste into a POSIX shell, whatever a name contains.

type Value = string | number | boolean | null | undefined;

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

function option(name: string, value: Value): string[] {
  if (value === true) return [`--${name}`];
  if (value === false || value === null || value === undefined || value === '') return [];
  const text = String(value);
  return text.startsWith('-') ? [quote(`--${name}=${text}`)] : [`--${name}`, quote(text)];
}

/**
 * `tern('gateway add', [eui], { name: 'the roof' })` is `tern gateway add EUI --name 'the roof'`.
 * Empty and false options are left out; a list repeats its option.
 */
export function tern(
  command: string,
  operands: readonly string[] = [],
  options: Readonly<Record<string, Value | readonly Value[]>> = {},
): string {
  const flags = Object.entries(options).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => option(name, value)),
  );
  const words = operands.map(quote);
  const looksLikeOption = operands.some((word) => word.startsWith('-'));
  const rest = looksLikeOption ? [...flags, '--', ...words] : [...words, ...flags];
  return ['tern', command, ...rest].join(' ');
}

/** The command line of an action that only the API has. `root` is the server's address. */
export function curl(root: URL, method: string, path: string, body?: unknown): string {
  const data = body === undefined ? [] : ['-d', quote(JSON.stringify(body))];
  const url = quote(new URL(`.${path}`, root).href);
  return ['curl -X', method, '-H "Authorization: Bearer $TERN_TOKEN"', url, ...data].join(' ');
}
