// The frame around every view: navigation, the choice of a tenant, the user.
import {
  Activity,
  Bell,
  BookOpen,
  Boxes,
  Braces,
  Building,
  ClipboardList,
  Cpu,
  Gauge,
  Globe,
  HardDriveDownload,
  KeyRound,
  KeySquare,
  LogOut,
  Menu,
  MessagesSquare,
  Moon,
  Network,
  Radio,
  RadioTower,
  ScrollText,
  SlidersHorizontal,
  Sun,
  Users,
  Waves,
  Webhook,
} from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { AlertCount, type AlertCounts, useAlertCounts } from '../alerts/AlertCount.tsx';
import { toApiError } from '../api/client.ts';
import { SearchButton } from '../search/SearchButton.tsx';
import { Button, type Icon, Name, Select, toast } from '../ui/index.ts';
import { Banner } from './Banner.tsx';
import { Logo } from './Logo.tsx';
import { currentSection } from './manual.ts';
import { address } from './router.ts';
import { restoreScroll } from './scroll.ts';
import { chooseTenant, isAdmin, logOut, may, profile, tenantId, tenants } from './session.ts';
import { isDark, toggleTheme } from './theme.ts';

type Entry = [path: string, label: string, icon: Icon, isShown?: boolean];

function sections(): [string, Entry[]][] {
  const network: Entry[] = [
    ['/', 'Overview', Gauge],
    ['/alerts', 'Alerts', Bell],
    ['/frames', 'Frames', Activity],
    ['/devices', 'Devices', Cpu],
    ['/gateways', 'Gateways', RadioTower],
    ['/multicast', 'Multicast groups', Radio],
    ['/fuota', 'Firmware updates', HardDriveDownload],
    ['/events', 'Events', ScrollText],
    ['/cluster', 'Cluster', Network, isAdmin.value],
  ];
  const setup: Entry[] = [
    ['/applications', 'Applications', Boxes],
    ['/profiles', 'Device profiles', SlidersHorizontal],
    ['/codecs', 'Codecs', Braces],
    ['/integrations', 'Integrations', Webhook],
    ['/channel-plans', 'Channel plans', Waves],
    ['/join-servers', 'Join servers', KeySquare, isAdmin.value],
    ['/roaming', 'Roaming', Globe, isAdmin.value],
    ['/mqtt', 'MQTT', MessagesSquare, may('devices')],
  ];
  const access: Entry[] = [
    ['/tenants', 'Tenants', Building],
    ['/users', 'Users', Users, isAdmin.value],
    ['/api-keys', 'API keys', KeyRound, may('tenant')],
    ['/audit', 'Audit log', ClipboardList, may('tenant')],
  ];
  return [
    ['Network', network],
    ['Setup', setup],
    ['Access', access],
  ];
}

/** The addresses of ejabberd and EliasDB are tabs of the cluster's page. */
const PARENTS: Record<string, string> = { '/admin': '/cluster', '/db': '/cluster' };

function Links({ alerts }: { alerts: AlertCounts | undefined }) {
  const first = `/${address.value.path.split('/')[1]}`;
  const current = PARENTS[first] ?? first;
  return sections().map(([title, entries]) => (
    <div key={title} class="nav-section">
      <div class="nav-title">{title}</div>
      {entries
        .filter(([, , , isShown = true]) => isShown)
        .map(([path, label, Icon]) => (
          <a key={path} href={`#${path}`} aria-current={path === current ? 'page' : undefined}>
            <Icon size={17} aria-hidden="true" />
            {label}
            {path === '/alerts' && alerts && <AlertCount counts={alerts} />}
          </a>
        ))}
    </div>
  ));
}

/** On a phone the navigation is folded away, and its count with it. */
function AlertBell({ alerts }: { alerts: AlertCounts }) {
  return (
    <a href="#/alerts" class="button quiet side-alerts">
      <Bell size={18} aria-hidden="true" />
      <span class="visually-hidden">Alerts</span>
      <AlertCount counts={alerts} />
    </a>
  );
}

function Account() {
  const leave = () => logOut().catch((error) => toast(toApiError(error).message, 'bad'));
  return (
    <div class="nav-account">
      <a href="#/account" class="truncate" title="Your account">
        <Name value={profile.value?.user.email ?? ''} />
      </a>
      <Button
        kind="quiet"
        icon={isDark.value ? Sun : Moon}
        label={isDark.value ? 'Light theme' : 'Dark theme'}
        onClick={toggleTheme}
      />
      <Button kind="quiet" icon={LogOut} label="Log out" onClick={leave} />
    </div>
  );
}

export function Shell({ children }: { children: ComponentChildren }) {
  const { path } = address.value;
  const [openAt, setOpenAt] = useState<string>();
  const isOpen = openAt === path;
  const main = useRef<HTMLElement>(null);
  const shownPath = useRef(path);
  useEffect(() => {
    if (shownPath.current === path) return;
    shownPath.current = path;
    setOpenAt(undefined);
    restoreScroll();
    if (!main.current?.contains(document.activeElement))
      main.current?.focus({ preventScroll: true });
  }, [path]);
  const alerts = useAlertCounts();
  const pages = sections().flatMap(([, entries]) => entries);
  const choices = tenants.value.map((tenant) => [tenant.id, tenant.name] as const);
  return (
    <div class="shell">
      <header class="side" data-open={isOpen}>
        <button type="button" class="button skip" onClick={() => main.current?.focus()}>
          Skip to the content
        </button>
        <div class="side-head">
          <a href="#/">
            <Logo />
          </a>
          <SearchButton navigation={pages.map(([to, label, , isShown]) => [to, label, isShown])} />
          {alerts && <AlertBell alerts={alerts} />}
          <button
            type="button"
            class="button quiet icon-only menu-button"
            aria-label="Menu"
            aria-expanded={isOpen}
            onClick={() => setOpenAt(isOpen ? undefined : path)}
          >
            <Menu size={20} aria-hidden="true" />
          </button>
        </div>
        <nav aria-label="Main">
          {choices.length > 1 && (
            <Select
              label="Show tenant"
              options={[['', 'All tenants'], ...choices]}
              value={tenantId.value ?? ''}
              onChange={chooseTenant}
            />
          )}
          <Links alerts={alerts} />
          <div class="nav-section">
            <a href={currentSection()} target="_blank" rel="noopener">
              <BookOpen size={17} aria-hidden="true" />
              Manual
            </a>
          </div>
          <Account />
        </nav>
      </header>
      <main ref={main} tabIndex={-1}>
        <Banner />
        {children}
      </main>
    </div>
  );
}
