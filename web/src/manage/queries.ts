// Reads the application or the profile that another object names. An empty id reads nothing.
import { api } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';

export function useApplication(id: string) {
  return useQuery(
    (signal) => api.GET('/api/applications/{id}', { params: { path: { id } }, signal }),
    [id],
    { isEnabled: id !== '' },
  );
}

export function useProfile(id: string) {
  return useQuery(
    (signal) => api.GET('/api/device-profiles/{id}', { params: { path: { id } }, signal }),
    [id],
    { isEnabled: id !== '' },
  );
}
