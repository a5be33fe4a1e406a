// The typed client of the public API, and its errors. The types come from /openapi.json.
import createClient from 'openapi-fetch';
import { noteFailure, noteResponse, root, waitForLogin } from './connection.ts';
import type { components, paths } from './schema.d.ts';

/** A schema of the API by its name: `Schema<'Device'>`. */
export type Schema<Name extends keyof components['schemas']> = components['schemas'][Name];

/** The gRPC code of a change that the cluster may or may not have committed. */
const UNKNOWN_OUTCOME = 2;

/** A call that failed. `status` is 0 if no answer came. */
export class ApiError extends Error {
  readonly status: number;
  /** Why the server refused a field, by the field's name. */
  readonly fields: Readonly<Record<string, string>>;
  /** Whether the change may have been made all the same. */
  isInDoubt: boolean;

  constructor(status: number, message: string, fields: Record<string, string> = {}) {
    super(message);
    this.status = status;
    this.fields = fields;
    this.isInDoubt = status === 0;
  }

  /** Whether the same call may succeed later. */
  get isTransient(): boolean {
    return this.status === 0 || this.status === 429 || this.status >= 502;
  }
}

/** Turns anything that was thrown into an `ApiError`. */
export function toApiError(error: unknown): ApiError {
  if (error instanceof ApiError) return error;
  return new ApiError(400, error instanceof Error ? error.message : String(error));
}

/** Builds the error for a response whose body has been read. */
export function errorOf(response: Response, body: unknown): ApiError {
  const { code, message, details = [] } = Object(body) as Partial<Schema<'Error'>>;
  const fields = Object.fromEntries(details.map((one) => [one.field, one.description]));
  const error = new ApiError(response.status, message ?? `HTTP status ${response.status}`, fields);
  // An answer without a code is a proxy's, which may have passed the request on.
  error.isInDoubt = response.status >= 502 && (code ?? UNKNOWN_OUTCOME) === UNKNOWN_OUTCOME;
  return error;
}

async function sendOnce(request: Request): Promise<Response> {
  try {
    const response = await fetch(request);
    noteResponse(response);
    return response;
  } catch (error) {
    if (request.signal.aborted) throw error;
    noteFailure();
    const doubt = request.method === 'GET' ? '' : ' The change may or may not have been made.';
    throw new ApiError(0, `The node does not answer.${doubt}`);
  }
}

/** Sends a request. If the login has ended, it asks for the password and sends it again. */
export async function send(request: Request): Promise<Response> {
  // The server takes the cookie for a change only with this header, which no other site can set.
  request.headers.set('X-Requested-With', 'tern');
  const again = request.clone();
  const response = await sendOnce(request);
  const isLogin = new URL(request.url).pathname.endsWith('/api/v1/session');
  if (response.status !== 401 || isLogin) return response;
  await waitForLogin();
  return sendOnce(again);
}

export const api = createClient<paths>({ baseUrl: root.href.replace(/\/$/, ''), fetch: send });

/** What a method of `api` resolves to. */
export interface Result<T> {
  data?: T;
  error?: unknown;
  response: Response;
}

/** Returns the data of a call, or throws its `ApiError`: `await call(api.GET(..))`. */
export async function call<T>(pending: Promise<Result<T>>): Promise<T> {
  const { data, error, response } = await pending;
  if (!response.ok) throw errorOf(response, error);
  return data as T;
}

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

/** Writes `?a=1&b=2`, without the empty values. */
export function queryText(query: Query): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== '');
  const text = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return text && `?${text}`;
}

/**
 * Calls a route whose body or answer is not one JSON value: an upload, a download, a stream.
 * `query` also has the parameters of the path.
 */
export async function callRaw(
  path: keyof paths,
  query: Query = {},
  init: RequestInit = {},
): Promise<Response> {
  const rest = { ...query };
  const filled = path.replace(/\{(\w+)\}/g, (_, name: string) => {
    rest[name] = undefined;
    return encodeURIComponent(query[name] ?? '');
  });
  const response = await send(new Request(new URL(`.${filled}${queryText(rest)}`, root), init));
  if (!response.ok) throw errorOf(response, await response.json().catch(() => undefined));
  return response;
}

/** Hands a file to the browser's downloads. */
export function saveFile(name: string, content: Blob): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(content);
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
