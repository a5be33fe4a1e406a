// Changes one part of a profile or an application, without overwriting another person's change.
import { api, call, type Schema } from '../api/client.ts';

type Change<T> = (stored: T) => Partial<T>;

export async function changeProfile(id: string, change: Change<Schema<'DeviceProfile'>>) {
  const path = { id };
  const read = await call(api.GET('/api/device-profiles/{id}', { params: { path } }));
  const params = { path, query: { ifUpdatedAt: read.updatedAt ?? undefined } };
  const body = { deviceProfile: { ...read.deviceProfile, ...change(read.deviceProfile) } };
  await call(api.PUT('/api/device-profiles/{id}', { params, body }));
}

export async function changeApplication(id: string, change: Change<Schema<'Application'>>) {
  const path = { id };
  const read = await call(api.GET('/api/applications/{id}', { params: { path } }));
  const params = { path, query: { ifUpdatedAt: read.updatedAt ?? undefined } };
  const body = { application: { ...read.application, ...change(read.application) } };
  await call(api.PUT('/api/applications/{id}', { params, body }));
}
