// The addresses of tenants, users, applications, device profiles and API keys.
import type { Route } from '../app/router.ts';
import { Account } from './Account.tsx';
import { ApiKeys } from './ApiKeys.tsx';
import { ApplicationList, ApplicationPage } from './Applications.tsx';
import { ChannelPlanList, ChannelPlanPage } from './ChannelPlans.tsx';
import { JoinServerList } from './JoinServers.tsx';
import { ProfileList, ProfilePage } from './Profiles.tsx';
import { RoamingPartnerList } from './RoamingPartners.tsx';
import { TenantList, TenantPage } from './Tenants.tsx';
import { UserList, UserPage } from './Users.tsx';

export const routes: Route[] = [
  { path: '/tenants', view: () => <TenantList /> },
  { path: '/tenants/:id', view: (param) => <TenantPage id={param('id')} /> },
  { path: '/users', view: () => <UserList />, isForAdmins: true },
  { path: '/users/:id', view: (param) => <UserPage id={param('id')} />, isForAdmins: true },
  { path: '/account', view: () => <Account /> },
  { path: '/applications', view: () => <ApplicationList /> },
  { path: '/applications/:id', view: (param) => <ApplicationPage id={param('id')} /> },
  { path: '/profiles', view: () => <ProfileList /> },
  { path: '/profiles/:id', view: (param) => <ProfilePage id={param('id')} /> },
  { path: '/channel-plans', view: () => <ChannelPlanList /> },
  { path: '/channel-plans/:id', view: (param) => <ChannelPlanPage id={param('id')} /> },
  { path: '/join-servers', view: () => <JoinServerList />, isForAdmins: true },
  { path: '/roaming', view: () => <RoamingPartnerList />, isForAdmins: true },
  { path: '/api-keys', view: () => <ApiKeys /> },
];
