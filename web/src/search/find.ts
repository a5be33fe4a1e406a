// Asks the API's lists for the objects that fit a text.
import { api, call, toApiError } from '../api/client.ts';
import { link } from '../app/router.ts';
import { isAdmin } from '../app/session.ts';
import { reversed } from '../devices/add/label.ts';
import { naturalOrder, number, sentence, share } from '../text/format.ts';
import { parseHex } from '../text/hex.ts';

const HITS_MAX = 5;
/** No list of the page filters by tag, so the search itself shows more. */
const TAGGED_MAX = 100;

export interface Hit {
  name: string;
  href: string;
  eui?: string;
}

export interface Group {
  title: string;
  hits: Hit[];
  /** Why this kind of object could not be searched. */
  error?: string;
}

const KINDS = [
  { title: 'Devices', view: 'devices', path: '/api/v1/devices', hasEui: true },
  { title: 'Gateways', view: 'gateways', path: '/api/gateways', hasEui: true },
  { title: 'Applications', view: 'applications', path: '/api/applications' },
  { title: 'Device profiles', view: 'profiles', path: '/api/device-profiles' },
  { title: 'Multicast groups', view: 'multicast', path: '/api/multicast-groups' },
  { title: 'Firmware updates', view: 'fuota', path: '/api/fuota-deployments' },
  { title: 'Channel plans', view: 'channel-plans', path: '/api/v1/channel-plans', isGlobal: true },
  { title: 'Tenants', view: 'tenants', path: '/api/tenants', isGlobal: true },
  { title: 'Users', view: 'users', path: '/api/users', isGlobal: true },
] as const;

type Kind = (typeof KINDS)[number];
type Filter = { search?: string; tags?: Record<string, string> };
type Item = Partial<Record<'id' | 'devEui' | 'gatewayId' | 'name' | 'email', string>>;
type List = { totalCount: number; result: Item[] };

/** What a text can mean for a device or a gateway. The first meaning that finds one counts. */
function meanings(text: string): Filter[] {
  const eui = parseHex(text, 8);
  // Source code often has an EUI backwards.
  const spellings = new Set([text, eui, eui && reversed(eui), parseHex(text, 4)]);
  const searches = [...spellings].flatMap((search) => (search ? [{ search }] : []));
  const [, name, value = ''] = text.match(/^([^=]+?)\s*=\s*(.*)$/) ?? [];
  return name ? [{ tags: { [name]: value } }, ...searches] : searches;
}

function groupOf({ title, view }: Kind, { search }: Filter, { totalCount, result }: List): Group {
  const hits = result.map((one): Hit => {
    const eui = one.devEui ?? one.gatewayId;
    return { name: one.name ?? one.email ?? '', eui, href: link([view, eui ?? one.id ?? '']) };
  });
  hits.sort((one, other) => naturalOrder(one.name, other.name));
  if (totalCount <= hits.length) return { title, hits };
  if (!search) return { title: `${title} (${share(hits.length, totalCount)})`, hits };
  const name = `Show all ${number(totalCount)} ${title.toLowerCase()}`;
  return { title, hits: [...hits, { name, href: link([view], { search }) }] };
}

/** One group for each kind of object that the user may list. */
export function findObjects(text: string, tenant: string | undefined, signal: AbortSignal) {
  const find = async (kind: Kind): Promise<Group> => {
    const filters: Filter[] = 'hasEui' in kind ? meanings(text) : [{ search: text }];
    const tenantId = 'isGlobal' in kind ? undefined : tenant;
    try {
      for (const filter of filters) {
        const query = { ...filter, tenantId, limit: filter.tags ? TAGGED_MAX : HITS_MAX };
        const list = await call<List>(api.GET(kind.path, { params: { query }, signal }));
        if (list.totalCount > 0) return groupOf(kind, filter, list);
      }
      return { title: kind.title, hits: [] };
    } catch (error) {
      return { title: kind.title, hits: [], error: sentence(toApiError(error).message) };
    }
  };
  return Promise.all(KINDS.filter(({ view }) => view !== 'users' || isAdmin.value).map(find));
}
