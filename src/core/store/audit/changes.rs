//! Says for each command whether it is a change that the audit log records, and describes it.
//!
//! Actions, kinds, fields and details are codes, by which people search the audit log. They are
//! part of the replicated state, and are never reworded.

use lorawan::DevEui;

use super::fields::Fields;
use super::{AuditCommand, Object, Subject as S};
use crate::access::{AccessCommand, Proof};
use crate::fuota::{FuotaCommand, Settings};
use crate::integrations::{DeliveryStep, Integration};
use crate::model::{
    Application, CredentialChange, Device, DeviceProfile, Gateway, MqttAccount, Tenant, TenantUser,
    User,
};
use crate::multicast::{MulticastCommand, MulticastGroup};
use crate::relay_gateways::RelayGatewayCommand;
use crate::roaming::{Partner, RoamingCommand};
use crate::{Command, Id, ImportedDevice, MemberStatus, State, Update};

/// So many devices of a batch are named. A row has room for no more.
const DEVICES_MAX: usize = 512;

/// What a command is about to do.
pub(super) struct Change {
    pub(super) action: String,
    pub(super) object: Object,
    pub(super) fields: Vec<&'static str>,
    pub(super) detail: String,
}

impl Change {
    fn with_detail(self, detail: impl ToString) -> Self {
        Self { detail: detail.to_string(), ..self }
    }

    fn with_devices(mut self, devices: impl ExactSizeIterator<Item = DevEui>) -> Self {
        self.detail = format!("devices: {}", devices.len());
        self.object.devices = devices.take(DEVICES_MAX).collect();
        self
    }

    fn named(mut self, name: &str, tenant: Option<Id>) -> Self {
        (self.object.name, self.object.tenant) = (name.to_owned(), tenant.map(|id| id.0));
        self
    }
}

impl State {
    fn change(&self, action: &str, subject: S) -> Change {
        let object = self.audit_object(&subject);
        Change { action: action.to_owned(), object, fields: Vec::new(), detail: String::new() }
    }

    /// Describes the creation of an object, or its update.
    fn put<T: Fields>(&self, subject: S, old: Option<&T>, new: &T) -> Change {
        let change = self.change(if old.is_some() { "update" } else { "create" }, subject);
        let fields = old.map(|old| old.changed_to(new)).unwrap_or_default();
        Change { action: format!("{}_{}", change.action, change.object.kind), fields, ..change }
    }

    /// A batch of one device is recorded like a change of that device. One with devices of several
    /// tenants is only for global administrators to see.
    fn batch(&self, action: &str, devices: &[(DevEui, Id)]) -> Change {
        let mut tenants = devices.iter().map(|(_, application)| self.tenant_of(*application));
        let tenant = tenants.next().flatten().filter(|first| tenants.all(|it| it == Some(*first)));
        let mut change = self.change(action, S::Cluster);
        change.object = match devices {
            [(dev_eui, _)] => self.audit_object(&S::Device(*dev_eui)),
            _ => Object { kind: "device".into(), ..Object::default() },
        };
        change.object.tenant = tenant.map(|id| id.0);
        change.with_devices(devices.iter().map(|(dev_eui, _)| *dev_eui))
    }

    pub(super) fn change_of(&self, command: &Command) -> Option<Change> {
        use Command as C;
        Some(match command {
            C::PutTenant(put) => self.tenant_change(&put.value),
            C::PutUser(put) => self.user_change(&put.value),
            C::PutMqttAccount(put) => self.account_change(&put.value),
            C::PutApplication(put) => self.application_change(&put.value),
            C::PutDeviceProfile(put) => self.profile_change(&put.value),
            C::PutChannelPlan(put) => self.plan_change(&put.value),
            C::PutDevice(put) => self.device_change(&put.value),
            C::PutGateway(put) => self.gateway_change(&put.value),
            C::PutIntegration(put) => self.integration_change(&put.value),
            C::UpdateIfUnchanged { update, .. } | C::PutWithEqualName(update) => {
                self.update_change(update)
            }
            C::DeleteTenant(id) => self.change("delete_tenant", S::Tenant(*id)),
            C::SetTenantUser { tenant_id, user_id, rights } => {
                self.rights_change(*tenant_id, *user_id, rights.as_ref())
            }
            C::SetPassword { user_id, .. } => self.change("set_password", S::User(*user_id)),
            C::LogOut { user_id, .. } => self.change("log_out", S::User(*user_id)),
            C::DeleteUser(id) => self.change("delete_user", S::User(*id)),
            C::CreateApiKey(key) => {
                self.change("create_api_key", S::ApiKey(key.id)).named(&key.name, key.tenant_id)
            }
            C::DeleteApiKey(id) => self.change("delete_api_key", S::ApiKey(*id)),
            C::DeleteMqttAccount(name) => {
                self.change("delete_mqtt_user", S::MqttAccount(name.clone()))
            }
            C::DeleteApplication(id) => self.change("delete_application", S::Application(*id)),
            C::DeleteDeviceProfile(id) => {
                self.change("delete_device_profile", S::DeviceProfile(*id))
            }
            C::DeleteChannelPlan(name) => {
                self.change("delete_channel_plan", S::ChannelPlan(name.clone()))
            }
            C::DeleteIntegration(id) => self.change("delete_integration", S::Integration(*id)),
            C::DeleteGateway(id) => self.change("delete_gateway", S::Gateway(*id)),
            C::SetGatewayCredentials(id, change) => {
                self.change(credential_action(change)?, S::Gateway(*id))
            }
            C::DeleteDevice(id) => self.change("delete_device", S::Device(*id)),
            C::SetDeviceKeys { dev_eui, .. } => self.change("set_device_keys", S::Device(*dev_eui)),
            C::DeleteDeviceKeys(id) => self.change("delete_device_keys", S::Device(*id)),
            C::FlushDevNonces(id) => self.change("flush_dev_nonces", S::Device(*id)),
            C::Activate { dev_eui, .. } => self.change("activate_device", S::Device(*dev_eui)),
            C::Deactivate(id) => self.change("deactivate_device", S::Device(*id)),
            C::ForceRejoin(id, _) => self.change("force_rejoin", S::Device(*id)),
            C::Enqueue { dev_eui, item } => self.downlink_change(*dev_eui, item.id),
            C::PublishQos2(publish) => {
                let (dev_eui, item) = publish.downlink.as_ref()?;
                self.downlink_change(*dev_eui, item.id)
            }
            C::FlushQueue(id) => self.change("flush_downlink", S::Device(*id)),
            C::CancelItem { dev_eui, item_id } => {
                self.change("cancel_downlink", S::Device(*dev_eui)).with_detail(item_id)
            }
            C::ImportDevices(devices) => self.import_change(devices),
            C::DeleteDeviceBatch(devices) => self.batch("delete_device", devices),
            C::DeleteDevices { application_id, dev_euis } => {
                let devices: Vec<_> = dev_euis.iter().map(|id| (*id, *application_id)).collect();
                self.batch("delete_device", &devices)
            }
            C::MoveDevices { devices, application_id, device_profile_id } => {
                let fields =
                    [(application_id, "applicationId"), (device_profile_id, "deviceProfileId")];
                let fields = fields.into_iter().filter_map(|(id, name)| id.map(|_| name)).collect();
                Change { fields, ..self.batch("update_device", devices) }
            }
            C::PutJoinServer(put) => self.join_server_change(&put.value),
            C::DeleteJoinServer(name) => {
                self.change("delete_join_server", S::JoinServer(name.clone()))
            }
            C::AddRelayDevice(_, device) => self.change("add_to_relay", S::Device(*device)),
            C::RemoveRelayDevice(_, device) => self.change("remove_from_relay", S::Device(*device)),
            C::Roaming(command) => match &**command {
                RoamingCommand::Put(put) => self.partner_change(&put.value),
                RoamingCommand::Delete(net_id) => {
                    self.change("delete_roaming_partner", S::Partner(*net_id))
                }
                RoamingCommand::Report(_) => return None,
            },
            C::RelayGateway(command) => self.relay_gateway_change(command)?,
            C::SetAlertRecipients(id, _) => self.change("set_alert_recipients", S::Tenant(*id)),
            C::StepDelivery(id, step) => self.change(delivery_action(step)?, S::Integration(*id)),
            C::Multicast(command) => self.multicast_change(command)?,
            C::Fuota(command) => self.fuota_change(command)?,
            C::Access(command) => self.access_change(command)?,
            C::Audit(command) if matches!(**command, AuditCommand::SetTarget(_)) => {
                self.change("set_audit_target", S::Cluster)
            }
            C::SetClusterSettings(new) => Change {
                fields: self.cluster_settings().changed_to(new),
                ..self.change("set_cluster_settings", S::Cluster)
            },
            C::SetBackupSchedule(_) => self.change("set_backup_schedule", S::Cluster),
            C::SetReplicationFactor(_) => self.change("set_replication_factor", S::Cluster),
            C::SetCopy { node, .. } | C::SetSchemaCopy { node, .. } => {
                self.change("set_copy", S::Member(*node))
            }
            C::AdmitMember { identity, .. } | C::AdmitRamMember { identity, .. } => {
                self.change("admit_member", S::Cluster).with_detail(&identity.name)
            }
            C::SetMemberStatus { node, status: MemberStatus::Revoked } => {
                self.change("revoke_member", S::Member(*node))
            }
            C::MergeDevices(_) => self.change("merge_devices", S::Cluster),
            // What devices, gateways and MQTT clients do in their daily work.
            C::AcceptUplink(_)
            | C::AcceptJoin(_)
            | C::AcceptLocalJoin(_)
            | C::PlanDownlink(_)
            | C::RecordTxAck(_)
            | C::FinishDecodes(_)
            | C::CorrectValues(_)
            | C::WriteLog(_)
            | C::ReportGateway(..)
            | C::OpenClientSession { .. }
            | C::CloseClientSession { .. }
            | C::EndClientSessions(_)
            | C::Subscribe { .. }
            | C::AckMessages { .. }
            | C::PublishMessage(_)
            | C::AckQos2 { .. }
            | C::SetWill { .. }
            | C::EndWill { .. }
            // The node that took these downlinks without a quorum has made their records.
            | C::AcceptLocalQueue(_)
            // The cluster's own bookkeeping.
            | C::Bootstrap { .. }
            | C::Boot { .. }
            | C::ReserveRanges(..)
            | C::RaiseFeatureLevel(_)
            | C::RaiseWithoutOldMembers(_)
            | C::SetMemberSite(..)
            | C::SetMemberStatus { .. }
            | C::RemoveMember { .. }
            | C::LimitSparedBytes(..)
            | C::SetTimeBack(_)
            | C::SetTimeForward(_)
            | C::SkipFCnts(_)
            | C::Settled { .. }
            | C::Dissolve { .. }
            | C::MergeEvents { .. }
            | C::RecordAlerts(_)
            | C::RecordAlertDelivery(..)
            | C::RecordTenantDelivery(..)
            | C::UpdateLayout(_)
            | C::Audit(_) => return None,
        })
    }

    fn update_change(&self, update: &Update) -> Change {
        match update {
            Update::Tenant(put) => self.tenant_change(&put.value),
            Update::User(put) => self.user_change(&put.value),
            Update::Application(put) => self.application_change(&put.value),
            Update::DeviceProfile(put) => self.profile_change(&put.value),
            Update::Device(put) => self.device_change(&put.value),
            Update::Gateway(put) => self.gateway_change(&put.value),
            Update::MqttAccount(put) => self.account_change(&put.value),
            Update::ChannelPlan(put) => self.plan_change(&put.value),
            Update::Integration(put) => self.integration_change(&put.value),
            Update::Partner(put) => self.partner_change(&put.value),
            Update::JoinServer(put) => self.join_server_change(&put.value),
            Update::DeviceKeys(id, _) => self.change("set_device_keys", S::Device(*id)),
            Update::MulticastGroup(put) => self.group_change(&put.value),
            Update::Deployment(id, settings) => self.deployment_change(*id, settings),
        }
    }

    fn tenant_change(&self, new: &Tenant) -> Change {
        self.put(S::Tenant(new.id), self.tenant(new.id), new).named(&new.name, Some(new.id))
    }

    fn user_change(&self, new: &User) -> Change {
        self.put(S::User(new.id), self.user(new.id), new).named(&new.email, None)
    }

    fn rights_change(&self, tenant: Id, user: Id, new: Option<&TenantUser>) -> Change {
        let (old, none) = (self.tenant_user(tenant, user), TenantUser::default());
        let action = match (old, new) {
            (_, None) => "delete_tenant_user",
            (None, Some(_)) => "add_tenant_user",
            (Some(_), Some(_)) => "update_tenant_user",
        };
        let mut change = self.change(action, S::User(user));
        change.object.tenant = Some(tenant.0);
        change.fields = new.map(|new| old.unwrap_or(&none).changed_to(new)).unwrap_or_default();
        if new.is_some_and(TenantUser::is_from_provider) {
            change.detail = "as the identity provider says".to_owned();
        }
        change
    }

    fn account_change(&self, new: &MqttAccount) -> Change {
        let change = self.put(S::MqttAccount(new.name.clone()), self.mqtt_account(&new.name), new);
        change.named(&new.name, self.tenant_of_scope(new.scope))
    }

    fn application_change(&self, new: &Application) -> Change {
        let change = self.put(S::Application(new.id), self.application(new.id), new);
        change.named(&new.name, Some(new.tenant_id))
    }

    fn profile_change(&self, new: &DeviceProfile) -> Change {
        let old = self.device_profile(new.id);
        let mut change = self.put(S::DeviceProfile(new.id), old, new);
        change.fields.extend(old.into_iter().flat_map(|old| old.mac.changed_to(&new.mac)));
        change.named(&new.name, new.tenant_id)
    }

    fn plan_change(&self, new: &mac::ChannelPlan) -> Change {
        let old = self.channel_plans.get(&new.name).map(AsRef::as_ref);
        self.put(S::ChannelPlan(new.name.clone()), old, new)
    }

    fn partner_change(&self, new: &Partner) -> Change {
        self.put(S::Partner(new.net_id), self.partner(new.net_id), new).named(&new.name, None)
    }

    fn join_server_change(&self, new: &crate::join_servers::JoinServer) -> Change {
        self.put(S::JoinServer(new.name.clone()), self.join_server(&new.name), new)
    }

    fn relay_gateway_change(&self, command: &RelayGatewayCommand) -> Option<Change> {
        match command {
            RelayGatewayCommand::Heartbeat { .. } => None,
            RelayGatewayCommand::Put(tenant, id, new) => {
                let old = self.relay_gateway(*tenant, *id).map(|old| &old.settings);
                Some(
                    self.put(S::RelayGateway(*tenant, *id), old, new)
                        .named(&new.name, Some(*tenant)),
                )
            }
            RelayGatewayCommand::Delete(tenant, id) => {
                Some(self.change("delete_relay_gateway", S::RelayGateway(*tenant, *id)))
            }
        }
    }

    fn device_change(&self, new: &Device) -> Change {
        let change = self.put(S::Device(new.dev_eui), self.device(new.dev_eui), new);
        change.named(&new.name, self.tenant_of(new.application_id))
    }

    fn downlink_change(&self, dev_eui: DevEui, item: Id) -> Change {
        self.change("enqueue_downlink", S::Device(dev_eui)).with_detail(item)
    }

    fn import_change(&self, imported: &[ImportedDevice]) -> Change {
        let placed =
            imported.iter().map(|one| (one.put.value.dev_eui, one.put.value.application_id));
        let mut change = self.batch("import_device", &placed.collect::<Vec<_>>());
        for ImportedDevice { put, keys, session, .. } in imported {
            change.fields.extend(self.device_change(&put.value).fields);
            change.fields.extend(keys.as_ref().map(|_| "deviceKeys"));
            change.fields.extend(session.as_ref().map(|_| "session"));
        }
        change.fields.sort_unstable();
        change.fields.dedup();
        if let [only] = imported {
            change.object.name.clone_from(&only.put.value.name);
        }
        change
    }

    fn gateway_change(&self, new: &Gateway) -> Change {
        let change = self.put(S::Gateway(new.gateway_id), self.gateway(new.gateway_id), new);
        change.named(&new.name, Some(new.tenant_id))
    }

    fn integration_change(&self, new: &Integration) -> Change {
        let change = self.put(S::Integration(new.id), self.integration(new.id), new);
        change.named(&new.name, self.tenant_of(new.application_id))
    }

    fn group_change(&self, new: &MulticastGroup) -> Change {
        let change = self.put(S::MulticastGroup(new.id), self.multicast_group(new.id), new);
        change.named(&new.name, self.tenant_of(new.application_id))
    }

    fn deployment_change(&self, id: Id, new: &Settings) -> Change {
        let old = self.fuota_deployment(id).map(|one| &one.settings);
        self.put(S::Deployment(id), old, new).named(&new.name, self.tenant_of(new.application_id))
    }

    fn multicast_change(&self, command: &MulticastCommand) -> Option<Change> {
        use MulticastCommand as C;
        let of = |action, id: &Id| self.change(action, S::MulticastGroup(*id));
        Some(match command {
            C::Put(put) => self.group_change(&put.value),
            C::Delete(id) => of("delete_multicast_group", id),
            C::AddDevices(id, all) => {
                of("add_multicast_devices", id).with_devices(all.iter().copied())
            }
            C::RemoveDevices(id, all) => {
                of("remove_multicast_devices", id).with_devices(all.iter().copied())
            }
            C::AddGateways(id, _) => of("add_multicast_gateways", id),
            C::RemoveGateways(id, _) => of("remove_multicast_gateways", id),
            C::Enqueue(id, _) => of("enqueue_downlink", id),
            C::FlushQueue(id) => of("flush_downlink", id),
            C::Step(..) | C::MergeFCnts(_) => return None,
        })
    }

    fn fuota_change(&self, command: &FuotaCommand) -> Option<Change> {
        use FuotaCommand as C;
        let of = |action, id: &Id| self.change(action, S::Deployment(*id));
        Some(match command {
            C::Create { id, settings } | C::Update { id, settings } => {
                self.deployment_change(*id, settings)
            }
            C::Delete(id) => of("delete_fuota_deployment", id),
            C::Start(id) => of("start_fuota_deployment", id),
            C::AddDevices { id, dev_euis } => {
                of("add_fuota_devices", id).with_devices(dev_euis.iter().copied())
            }
            C::RemoveDevices { id, dev_euis } => {
                of("remove_fuota_devices", id).with_devices(dev_euis.iter().copied())
            }
            C::AddGateways { id, .. } => of("add_fuota_gateways", id),
            C::RemoveGateways { id, .. } => of("remove_fuota_gateways", id),
            C::Step { .. } => return None,
        })
    }

    fn access_change(&self, command: &AccessCommand) -> Option<Change> {
        use AccessCommand as C;
        let of = |action, id: &Id| self.change(action, S::User(*id));
        Some(match command {
            C::LogIn { user_id, proof, .. } => of("log_in", user_id).with_detail(match proof {
                Some(Proof::Step(_)) => "with a second factor",
                Some(Proof::RecoveryCode(_)) => "with a recovery code",
                None => "",
            }),
            C::EndLogins(id) => of("end_logins", id),
            C::SetSecondFactor { user_id, factor: Some(_), .. } => of("set_second_factor", user_id),
            C::SetSecondFactor { user_id, .. } => of("delete_second_factor", user_id),
            C::SetPasswordOnce(id, ..) => of("set_password", id).with_detail("by a link"),
            C::Invite(new) => {
                let mut change = self.change("create_invitation", S::Invitation(new.id));
                change.fields = TenantUser::default().changed_to(&new.rights);
                change.named(&new.email, Some(new.tenant_id))
            }
            C::Uninvite(id) => self.change("delete_invitation", S::Invitation(*id)),
            C::AcceptInvitation { id, .. } => self.change("accept_invitation", S::Invitation(*id)),
            C::PutProviderUser(new) => {
                let old = self.user(new.id);
                let fields = [
                    (old.and_then(User::identity).is_none(), "identity"),
                    (old.is_some_and(|old| old.is_admin) != new.is_admin, "isAdmin"),
                    (!self.rights_changed_by(new).is_empty(), "tenants"),
                ];
                let fields =
                    fields.into_iter().filter_map(|(is, name)| is.then_some(name)).collect();
                let action = if old.is_some() { "update_user" } else { "create_user" };
                let change =
                    of(action, &new.id).named(old.map_or(&new.email, |it| &it.email), None);
                Change { fields, ..change.with_detail("as the identity provider says") }
            }
            C::SetLoginSettings(new) => {
                let old = self.login_settings().cloned().unwrap_or_default();
                let mut fields = old.changed_to(new);
                if let Some((old, new)) = old.provider.as_ref().zip(new.provider.as_ref()) {
                    fields.extend(old.changed_to(new));
                }
                Change { fields, ..self.change("set_login_settings", S::Cluster) }
            }
            C::NoteKeyUse(_) | C::NoteLogin(_) => return None,
        })
    }
}

const fn credential_action(change: &CredentialChange) -> Option<&'static str> {
    match change {
        CredentialChange::Create(_)
        | CredentialChange::Replace(_)
        | CredentialChange::Offer(..) => Some("create_gateway_credentials"),
        CredentialChange::Revoke | CredentialChange::Remove => Some("revoke_gateway_credentials"),
        CredentialChange::Confirm(_) => None,
    }
}

const fn delivery_action(step: &DeliveryStep) -> Option<&'static str> {
    match step {
        DeliveryStep::Replay(_) | DeliveryStep::Redecode(..) => Some("replay_integration"),
        DeliveryStep::Skip(_) => Some("skip_event"),
        DeliveryStep::Resend(_) => Some("resend_set_aside"),
        DeliveryStep::Discard(_) => Some("discard_set_aside"),
        DeliveryStep::Claim(..) | DeliveryStep::Record(_) | DeliveryStep::RecordWith(..) => None,
    }
}
