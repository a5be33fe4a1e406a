// Changes a part of the settings of logins, which the API replaces as a whole.
import { api, call, type Schema } from '../api/client.ts';
import { root } from '../api/connection.ts';

export type Settings = Schema<'LoginSettings'>;

/** The address at which this browser has the page. */
export const suggestedUrl = root.href.replace(/\/$/, '');

/** Reads them anew, so that an open dialog does not undo what somebody else has changed. */
export async function changeSettings(change: (old: Settings) => Settings): Promise<void> {
  const old = await call(api.GET('/api/v1/login-settings'));
  await call(api.PUT('/api/v1/login-settings', { body: change(old) }));
}
