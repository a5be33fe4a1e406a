//! Names the object of a record, with its tenant, as the state has it at that moment.

use lorawan::{DevEui, GatewayEui};

use super::Object;
use crate::model::MqttScope;
use crate::{Id, NodeId, State};

/// Something that the audit log can be about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The whole cluster.
    Cluster,
    /// A member.
    Member(NodeId),
    /// A tenant.
    Tenant(Id),
    /// A user.
    User(Id),
    /// An API key.
    ApiKey(Id),
    /// An invitation.
    Invitation(Id),
    /// An MQTT account, by its name.
    MqttAccount(String),
    /// An application.
    Application(Id),
    /// A device profile.
    DeviceProfile(Id),
    /// A channel plan, by its name.
    ChannelPlan(String),
    /// A join server, by its name.
    JoinServer(String),
    /// A roaming partner.
    Partner(lorawan::NetId),
    /// A device.
    Device(DevEui),
    /// A gateway.
    Gateway(GatewayEui),
    /// A relay gateway of a tenant.
    RelayGateway(Id, lorawan::RelayId),
    /// An integration.
    Integration(Id),
    /// A multicast group.
    MulticastGroup(Id),
    /// A firmware update.
    Deployment(Id),
}

impl State {
    pub(super) fn tenant_of_scope(&self, scope: MqttScope) -> Option<Id> {
        match scope {
            MqttScope::Tenant(tenant) => Some(tenant),
            MqttScope::Application(id) => self.tenant_of(id),
            MqttScope::All | MqttScope::Nothing => None,
        }
    }

    /// Describes a subject. One that does not exist has no name and no tenant.
    pub fn audit_object(&self, subject: &Subject) -> Object {
        use Subject as S;
        let of = |name: &String, application| (name.clone(), self.tenant_of(application));
        let (kind, id, found) = match subject {
            S::Cluster => {
                ("cluster", String::new(), self.cluster().map(|it| (it.name.clone(), None)))
            }
            S::Member(id) => ("member", id.0.to_string(), Some((self.member_name(*id), None))),
            S::Tenant(id) => {
                ("tenant", id.to_string(), self.tenant(*id).map(|it| (it.name.clone(), Some(*id))))
            }
            S::User(id) => {
                ("user", id.to_string(), self.user(*id).map(|it| (it.email.clone(), None)))
            }
            S::ApiKey(id) => {
                let found = self.api_key(*id).map(|it| (it.name.clone(), it.tenant_id));
                ("api_key", id.to_string(), found)
            }
            S::Invitation(id) => {
                let found = self.invitation(*id).map(|it| (it.email.clone(), Some(it.tenant_id)));
                ("invitation", id.to_string(), found)
            }
            S::MqttAccount(name) => {
                let tenant = self.mqtt_account(name).and_then(|it| self.tenant_of_scope(it.scope));
                ("mqtt_user", name.clone(), Some((name.clone(), tenant)))
            }
            S::Application(id) => {
                ("application", id.to_string(), self.application(*id).map(|it| of(&it.name, *id)))
            }
            S::DeviceProfile(id) => {
                let found = self.device_profile(*id).map(|it| (it.name.clone(), it.tenant_id));
                ("device_profile", id.to_string(), found)
            }
            S::ChannelPlan(name) => ("channel_plan", name.clone(), Some((name.clone(), None))),
            S::Partner(id) => {
                let found = self.partner(*id).map(|it| (it.name.clone(), None));
                ("roaming_partner", id.to_string(), found)
            }
            S::JoinServer(name) => ("join_server", name.clone(), Some((name.clone(), None))),
            S::Device(id) => (
                "device",
                id.to_string(),
                self.device(*id).map(|it| of(&it.name, it.application_id)),
            ),
            S::Gateway(id) => {
                let found = self.gateway(*id).map(|it| (it.name.clone(), Some(it.tenant_id)));
                ("gateway", id.to_string(), found)
            }
            S::RelayGateway(tenant, id) => {
                let found = self.relay_gateway(*tenant, *id);
                let found = found.map(|it| (it.settings.name.clone(), Some(*tenant)));
                ("relay_gateway", id.to_string(), found)
            }
            S::Integration(id) => {
                let found = self.integration(*id).map(|it| of(&it.name, it.application_id));
                ("integration", id.to_string(), found)
            }
            S::MulticastGroup(id) => {
                let found = self.multicast_group(*id).map(|it| of(&it.name, it.application_id));
                ("multicast_group", id.to_string(), found)
            }
            S::Deployment(id) => {
                let settings = self.fuota_deployment(*id).map(|it| &it.settings);
                (
                    "fuota_deployment",
                    id.to_string(),
                    settings.map(|it| of(&it.name, it.application_id)),
                )
            }
        };
        let (name, tenant) = found.unwrap_or_default();
        Object { kind: kind.into(), id, name, tenant: tenant.map(|id| id.0), devices: Vec::new() }
    }
}
