// Who is logged in, what they may do, and which tenant they look at.
import { computed, effect, signal } from '@preact/signals';
import { api, call, type Schema, toApiError } from '../api/client.ts';
import { generation, isReachable, needsLogin } from '../api/connection.ts';
import { loadRegions } from './regions.ts';

const TENANTS_MAX = 1_000;
const RETRY_MS = 2_000;
const TENANT_KEY = 'tern.tenant';
const LOCAL_LOGOUT_KEY = 'tern.localLogout';

export const profile = signal<Schema<'Profile'> | undefined>(undefined);
export const tenants = signal<readonly Schema<'TenantListItem'>[]>([]);
/** Why the profile could not be read. */
export const sessionError = signal('');
/** Whether the last logout has deleted the cookie, but has not reached the cluster. */
export const wasLogoutLocal = sessionStorage.getItem(LOCAL_LOGOUT_KEY) !== null;
sessionStorage.removeItem(LOCAL_LOGOUT_KEY);
const chosenTenant = signal(localStorage.getItem(TENANT_KEY) ?? '');

/** The tenant that lists are narrowed to, or `undefined` for all that the user can see. */
export const tenantId = computed(() => {
  return tenants.value.find((tenant) => tenant.id === chosenTenant.value)?.id;
});

export function chooseTenant(id: string): void {
  localStorage.setItem(TENANT_KEY, id);
  chosenTenant.value = id;
}

export const isAdmin = computed(() => profile.value?.user.isAdmin ?? false);

/** `tenant`: its users, API keys and MQTT accounts. `devices`: also applications and profiles. */
export type Right = 'tenant' | 'devices' | 'gateways';

/** Whether the user has a right in a tenant: by default the chosen one, or else any. */
export function may(right: Right, tenant = tenantId.value): boolean {
  if (isAdmin.value) return true;
  return (profile.value?.tenants ?? []).some(
    (role) =>
      (tenant === undefined || role.tenantId === tenant) &&
      (role.isAdmin ||
        (right === 'devices' && role.isDeviceAdmin) ||
        (right === 'gateways' && role.isGatewayAdmin)),
  );
}

const writable = () => profile.value?.applications.filter((one) => !one.isReadOnly) ?? [];

/** Whether the user may change an application, with its devices, groups and integrations. */
export function mayChangeApplication(id: string, tenant: string): boolean {
  return may('devices', tenant) || writable().some((one) => one.applicationId === id);
}

/** Whether there is an application whose devices the user may change. */
export const mayChangeDevices = () => may('devices') || writable().length > 0;

async function readSession(): Promise<void> {
  const read = await call(api.GET('/api/internal/profile'));
  // Such a user may read nothing else.
  if (read.needsSecondFactor) {
    profile.value = read;
    return;
  }
  const [list] = await Promise.all([
    call(api.GET('/api/tenants', { params: { query: { limit: TENANTS_MAX } } })),
    loadRegions(),
  ]);
  // Another tab has logged in as somebody else: nothing of the old user's may stay on the page.
  const last = profile.peek();
  if (last && last.user.id !== read.user.id) location.reload();
  tenants.value = list.result;
  profile.value = read;
}

/** Reads the profile, which shows the login form if necessary, and again after each change. */
export async function loadSession(): Promise<void> {
  while (!profile.peek()) {
    await readSession().catch(async (error) => {
      sessionError.value = toApiError(error).message;
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    });
  }
  const loadedAt = generation.peek();
  effect(() => {
    // The banner tells of a node that does not answer, and the old profile serves until it does.
    if (generation.value !== loadedAt) readSession().catch(() => undefined);
  });
}

export async function logIn(email: string, password: string, code = ''): Promise<void> {
  await call(api.POST('/api/v1/session', { body: { email, password, code } }));
  needsLogin.value = false;
}

/** A node deletes the cookie even if it refuses the logout, so any answer clears the page. */
export async function logOut(): Promise<void> {
  await call(api.DELETE('/api/v1/session')).catch((error) => {
    if (!isReachable.peek()) throw error;
    if (toApiError(error).status !== 401) sessionStorage.setItem(LOCAL_LOGOUT_KEY, 'yes');
  });
  location.reload();
}
