// The address behind the `#`: which view is shown, with which filters. The server sees none of it,
// so the page needs no help to work below a sub-path.
import { signal } from '@preact/signals';
import type { ComponentChild } from 'preact';
import { type Query, queryText } from '../api/client.ts';

export interface Route {
  /** Like `/devices/:devEui`. The first route that matches is shown. */
  path: string;
  /** `param` returns a part of the path by its name. */
  view: (param: (name: string) => string) => ComponentChild;
  /** Whether only a global administrator may open it. */
  isForAdmins?: boolean;
}

function read(): { path: string; query: URLSearchParams } {
  const text = location.hash.slice(1) || (document.documentElement.dataset.start ?? '/');
  const [path = '/', ...query] = text.split('?');
  return { path: path.replace(/(.)\/$/, '$1'), query: new URLSearchParams(query.join('?')) };
}

export const address = signal(read());
addEventListener('hashchange', () => {
  address.value = read();
});

/** `link(['devices', eui], { tab: 'queue' })` is `#/devices/EUI?tab=queue`. */
export function link(parts: readonly string[], query: Query = {}): string {
  return `#/${parts.map(encodeURIComponent).join('/')}${queryText(query)}`;
}

export function go(href: string): void {
  location.hash = href;
}

/** Returns a parameter of the address, or ''. A component that reads it follows its changes. */
export function queryParam(name: string): string {
  return address.value.query.get(name) ?? '';
}

/** Changes parameters without a step in the history. A new filter goes back to the first page. */
export function setQuery(changes: Query): void {
  const { path, query } = address.peek();
  // `hashchange` comes some time after a click, and the view that was left must not undo that.
  if (read().path !== path) return;
  const next = { ...Object.fromEntries(query), page: undefined, ...changes };
  history.replaceState(null, '', `#${path}${queryText(next)}`);
  address.value = read();
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** Returns the parameters of `path` if it fits `pattern`. */
export function match(pattern: string, path: string): Map<string, string> | undefined {
  const [wanted, given] = [pattern.split('/'), path.split('/').map(decode)];
  if (wanted.length !== given.length) return undefined;
  const params = new Map<string, string>();
  for (const [index, part] of wanted.entries()) {
    const value = given[index] ?? '';
    // In the path of a request, "." and ".." would lead to another route.
    if (part.startsWith(':') && !/^\.{0,2}$/.test(value)) params.set(part.slice(1), value);
    else if (part !== value) return undefined;
  }
  return params;
}
