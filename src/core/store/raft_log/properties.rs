//! What the rest of the system must know about each command, in one exhaustive table.

use core::slice;

use planted_bugs::Bug;

use super::work::Work;
use crate::audit::AuditCommand;
use crate::integrations::DeliveryStep;
use crate::{Command, Feature, MemberStatus, State, Update};

/// When a command is accepted, and where its reply is cached for retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// An ordinary change.
    Write,
    /// Concerns a frame. The reply is cached in the device's record, not in the common list.
    Frame,
    /// Is accepted even while too many disks are full, because an operator needs it to make room.
    /// It uses the space that each node keeps in reserve, so it must be small and rare.
    Maintenance,
    /// Like `Maintenance`, and is accepted after `Dissolve`, too. A node might restart before it
    /// has joined the other cluster, and cannot finish its start without this command.
    Boot,
}

pub(crate) struct Properties<'a> {
    pub(crate) class: Class,
    /// `None` if every release knows the command.
    pub(crate) feature: Option<Feature>,
    pub(crate) work: Work<'a>,
}

impl Command {
    pub(crate) fn properties(&self) -> Properties<'_> {
        use Class::{Boot, Frame, Maintenance, Write};
        use Feature as F;
        use Work::{EndSessions, Items, Publish, PublishWill, Single};
        let (class, feature, work) = match self {
            Self::AcceptJoin(join) if join.outside.is_some() => {
                (Frame, Some(F::JoinServers), Single)
            }
            Self::AcceptUplink(_)
            | Self::AcceptJoin(_)
            | Self::PlanDownlink(_)
            | Self::RecordTxAck(_) => (Frame, None, Single),
            Self::AcceptLocalJoin(_) => (Frame, Some(F::LocalJoins), Single),
            Self::AcceptLocalQueue(one) => {
                (Frame, Some(F::LocalDownlinks), Items(one.items.len() + one.messages.len()))
            }
            Self::ReserveRanges(_, all) => (Frame, Some(F::LocalDownlinks), Items(all.len())),

            Self::Bootstrap { .. } | Self::RaiseFeatureLevel(_) => (Write, None, Single),
            Self::Boot { .. } => (Boot, None, Single),
            Self::AdmitMember { .. } => (Maintenance, None, Single),
            Self::AdmitRamMember { .. } | Self::SetSchemaCopy { .. } => {
                (Maintenance, Some(F::RamMembers), Single)
            }
            Self::SetMemberSite(..) => (Maintenance, Some(F::Sites), Single),
            Self::SetMemberStatus { status, .. } => (status.class(), None, Single),
            Self::SetTimeBack(_) => (Write, Some(F::ClockJumps), Single),
            Self::SetTimeForward(_) => (Maintenance, Some(F::ClockSteps), Single),
            Self::SkipFCnts(_) => (Maintenance, Some(F::SkipFCnts), Single),
            Self::Settled { .. } => (Write, Some(F::LateUplinks), Single),
            Self::SetClusterSettings(_) => (Write, Some(F::ClusterSettings), Single),
            Self::RecordAlerts(steps) => {
                let features = steps.iter().map(|step| step.kind().feature());
                (Write, features.chain([F::Alerts]).max_by_key(|one| one.level()), Single)
            }
            Self::RecordAlertDelivery(..) => (Write, Some(F::Alerts), Single),
            Self::SetAlertRecipients(..) | Self::RecordTenantDelivery(..) => {
                (Write, Some(F::TenantRecipients), Single)
            }
            Self::SetBackupSchedule(_) => (Maintenance, Some(F::BackupSchedule), Single),
            Self::Dissolve { .. } => (Write, Some(F::Dissolve), Single),
            Self::SetReplicationFactor(_) | Self::SetCopy { .. } => {
                (Maintenance, Some(F::History), Single)
            }
            Self::UpdateLayout(_) => (Write, Some(F::History), Single),
            Self::MergeDevices(_) | Self::MergeEvents { .. } => (Write, Some(F::Merge), Single),

            Self::SetDeviceKeys { gen_app_key: Some(_), .. } => (Write, Some(F::Fuota), Single),
            Self::PutTenant(_)
            | Self::SetTenantUser { .. }
            | Self::PutUser(_)
            | Self::SetPassword { .. }
            | Self::CreateApiKey(_)
            | Self::PutMqttAccount(_)
            | Self::PutApplication(_)
            | Self::PutDeviceProfile(_)
            | Self::PutGateway(_)
            | Self::PutDevice(_)
            | Self::SetDeviceKeys { .. }
            | Self::DeleteDeviceKeys(_)
            | Self::FlushDevNonces(_)
            | Self::Activate { .. }
            | Self::Deactivate(_)
            | Self::Enqueue { .. } => (Write, None, Single),
            Self::DeleteTenant(_)
            | Self::DeleteUser(_)
            | Self::DeleteApiKey(_)
            | Self::DeleteMqttAccount(_)
            | Self::DeleteApplication(_)
            | Self::DeleteDeviceProfile(_)
            | Self::DeleteGateway(_)
            | Self::DeleteDevice(_)
            | Self::FlushQueue(_)
            | Self::CancelItem { .. } => (Maintenance, None, Single),
            Self::PutChannelPlan(_) => (Write, Some(F::ChannelPlans), Single),
            Self::DeleteChannelPlan(_) => (Maintenance, Some(F::ChannelPlans), Single),
            Self::PutJoinServer(_) => (Write, Some(F::JoinServers), Single),
            Self::DeleteJoinServer(_) => (Maintenance, Some(F::JoinServers), Single),
            Self::AddRelayDevice(..) => (Write, Some(F::Relays), Single),
            Self::RemoveRelayDevice(..) => (Maintenance, Some(F::Relays), Single),
            Self::Roaming(_) => (Write, Some(F::Roaming), Single),
            Self::RelayGateway(_) => (Write, Some(F::RelayGateways), Single),
            Self::PutIntegration(_) => (Write, Some(F::Integrations), Single),
            Self::SetGatewayCredentials(..) => (Maintenance, Some(F::GatewayCredentials), Single),
            Self::Multicast(command) => {
                (if command.makes_room() { Maintenance } else { Write }, Some(F::Multicast), Single)
            }
            Self::Fuota(_) => (Write, Some(F::Fuota), Single),
            Self::ForceRejoin(..) => (Write, Some(F::LoRaWan1_1), Single),
            Self::FinishDecodes(answers) => (Write, Some(F::HeldEvents), Items(answers.len())),
            Self::ReportGateway(..) => (Write, Some(F::GatewayReports), Single),
            Self::StepDelivery(_, DeliveryStep::Redecode(..)) => (Write, Some(F::Redecode), Single),
            Self::PutWithEqualName(_) => (Write, Some(F::EqualNames), Single),
            Self::StepDelivery(_, step) if step.is_about_set_aside() => {
                (Maintenance, Some(F::SetAside), Single)
            }
            Self::DeleteIntegration(_) | Self::StepDelivery(..) => {
                (Maintenance, Some(F::Integrations), Single)
            }
            Self::Access(_) => (Maintenance, Some(F::AccessControl), Single),
            Self::Audit(command) => match command.as_ref() {
                AuditCommand::Add(records) => (Write, Some(F::AuditLog), Items(records.len())),
                AuditCommand::Trim(_)
                | AuditCommand::SetTarget(_)
                | AuditCommand::NoteDelivery(..) => (Write, Some(F::AuditLog), Single),
            },
            Self::LogOut { .. } => (Maintenance, Some(F::Logouts), Single),
            Self::ImportDevices(_) => (Write, Some(F::BulkDevices), Single),
            Self::DeleteDevices { .. } => (Maintenance, Some(F::BulkDevices), Single),
            Self::UpdateIfUnchanged { update, .. } => (Write, Some(update.feature()), Single),
            Self::MoveDevices { .. } => (Write, Some(F::DeviceBatches), Single),
            Self::DeleteDeviceBatch(_) => (Maintenance, Some(F::DeviceBatches), Single),

            Self::OpenClientSession { client_id, clean_start: ends, .. }
            | Self::CloseClientSession { client_id, end: ends, .. } => {
                (Write, None, if *ends { EndSessions(slice::from_ref(client_id)) } else { Single })
            }
            Self::EndClientSessions(names) => {
                (Maintenance, Some(F::SessionBatches), EndSessions(names))
            }
            Self::Subscribe { add, remove, .. } => (Write, None, Items(add.len() + remove.len())),
            Self::AckMessages { taken, .. } => (Write, None, Items(taken.len())),
            Self::PublishMessage(message) => (Write, None, Publish(message)),
            Self::PublishQos2(one) => (Write, Some(F::ReplicatedQos2), Publish(&one.message)),
            Self::AckQos2 { acks, .. } => (Write, Some(F::ReplicatedQos2), Items(acks.len())),
            Self::SetWill { .. } => (Write, Some(F::ClusteredBroker), Single),
            Self::EndWill { client_id, publish, .. } => {
                let work = if *publish { PublishWill(client_id) } else { Single };
                (Write, Some(F::ClusteredBroker), work)
            }
        };
        Properties { class, feature, work }
    }

    /// Returns whether it can take a right from a user or an API key.
    pub const fn concerns_rights(&self) -> bool {
        matches!(
            self,
            Self::PutUser(_)
                | Self::UpdateIfUnchanged { .. }
                | Self::DeleteUser(_)
                | Self::SetPassword { .. }
                | Self::LogOut { .. }
                | Self::SetTenantUser { .. }
                | Self::DeleteTenant(_)
                | Self::DeleteApiKey(_)
                | Self::Access(_)
        )
    }

    /// Returns whether this command is accepted even while too many nodes have full disks.
    pub fn passes_full_disks(&self) -> bool {
        match self.properties().class {
            Class::Maintenance | Class::Boot => true,
            Class::Write | Class::Frame => false,
        }
    }
}

impl MemberStatus {
    /// The class of the command that sets this status.
    const fn class(self) -> Class {
        match self {
            Self::Up | Self::Leaving | Self::Revoked => Class::Maintenance,
            // A flapping link could write so many of these that they use up the last disk space.
            Self::Joining | Self::Healing | Self::Down | Self::Cleaned => Class::Write,
        }
    }
}

impl State {
    /// Returns whether the cluster's feature level allows `command`. A node must not propose it
    /// otherwise: an older node stops at a command that it cannot read, and cannot serve a region
    /// that it does not know.
    pub fn may_propose(&self, command: &Command) -> bool {
        if let Command::PutDeviceProfile(put) = command
            && self.lacks_region(&put.value)
        {
            return false;
        }
        if let Command::UpdateIfUnchanged { update, .. } = command
            && let Update::DeviceProfile(put) = update.as_ref()
            && self.lacks_region(&put.value)
        {
            return false;
        }
        command.properties().feature.is_none_or(|feature| self.supports(feature))
            || (matches!(command, Command::LogOut { .. })
                && planted_bugs::planted(Bug::LogoutBeforeLevel))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Id, NodeId};

    #[test]
    fn an_operator_can_delete_objects_and_remove_a_member_while_disks_are_full() {
        let status = |status| Command::SetMemberStatus { node: NodeId(3), status };
        for (command, passes) in [
            (Command::DeleteApplication(Id::from_random([1; 16])), true),
            (status(MemberStatus::Leaving), true),
            (status(MemberStatus::Down), false),
            (Command::RaiseFeatureLevel(crate::limits::FEATURE_LEVEL), false),
        ] {
            assert_eq!(command.passes_full_disks(), passes, "{command:?}");
        }
    }
}
