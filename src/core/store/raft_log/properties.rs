//! What the rest of the system must know about each command, in one exhaustive table.

use core::slice;

use super::work::Work;
use crate::audit::AuditCommand;
use crate::integrations::DeliveryStep;
use crate::limits::PREVIOUS_LEVEL;
use crate::{Command, MemberStatus};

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
    pub(crate) work: Work<'a>,
}

impl Command {
    pub(crate) fn properties(&self) -> Properties<'_> {
        use Class::{Boot, Frame, Maintenance, Write};
        use Work::{EndSessions, Items, Publish, PublishWill, Single};
        let (class, work) = match self {
            Self::AcceptUplink(_)
            | Self::AcceptJoin(_)
            | Self::AcceptLocalJoin(_)
            | Self::PlanDownlink(_)
            | Self::RecordTxAck(_) => (Frame, Single),
            Self::AcceptLocalQueue(queue) => {
                (Frame, Items(queue.items.len() + queue.messages.len()))
            }
            Self::ReserveRanges(_, devices) => (Frame, Items(devices.len())),

            Self::Boot { .. } => (Boot, Single),
            Self::SetMemberStatus { status, .. } => (status.class(), Single),
            Self::RemoveMember { .. } => (MemberStatus::Leaving.class(), Single),
            Self::AdmitMember { .. }
            | Self::LimitSparedBytes(..)
            | Self::AdmitRamMember { .. }
            | Self::SetSchemaCopy { .. }
            | Self::SetMemberSite(..)
            | Self::SetTimeForward(_)
            | Self::SkipFCnts(_)
            | Self::SetBackupSchedule(_)
            | Self::SetReplicationFactor(_)
            | Self::SetCopy { .. } => (Maintenance, Single),
            Self::Bootstrap { .. }
            | Self::RaiseFeatureLevel(_)
            | Self::RaiseWithoutOldMembers(_)
            | Self::SetTimeBack(_)
            | Self::Settled { .. }
            | Self::SetClusterSettings(_)
            | Self::RecordAlerts(_)
            | Self::RecordAlertDelivery(..)
            | Self::SetAlertRecipients(..)
            | Self::RecordTenantDelivery(..)
            | Self::Dissolve { .. }
            | Self::UpdateLayout(_)
            | Self::MergeDevices(_)
            | Self::MergeEvents { .. } => (Write, Single),

            Self::StepDelivery(_, DeliveryStep::Redecode(..))
            | Self::PutTenant(_)
            | Self::SetTenantUser { .. }
            | Self::PutUser(_)
            | Self::SetPassword { .. }
            | Self::CreateApiKey(_)
            | Self::PutMqttAccount(_)
            | Self::PutApplication(_)
            | Self::PutDeviceProfile(_)
            | Self::PutGateway(_)
            | Self::ReportGateway(..)
            | Self::PutDevice(_)
            | Self::ImportDevices(_)
            | Self::MoveDevices { .. }
            | Self::SetDeviceKeys { .. }
            | Self::DeleteDeviceKeys(_)
            | Self::FlushDevNonces(_)
            | Self::Activate { .. }
            | Self::Deactivate(_)
            | Self::ForceRejoin(..)
            | Self::Enqueue { .. }
            | Self::WriteLog(_)
            | Self::PutChannelPlan(_)
            | Self::PutJoinServer(_)
            | Self::AddRelayDevice(..)
            | Self::Roaming(_)
            | Self::RelayGateway(_)
            | Self::PutIntegration(_)
            | Self::Fuota(_)
            | Self::PutWithEqualName(_)
            | Self::UpdateIfUnchanged { .. } => (Write, Single),
            Self::DeleteTenant(_)
            | Self::DeleteUser(_)
            | Self::DeleteApiKey(_)
            | Self::DeleteMqttAccount(_)
            | Self::DeleteApplication(_)
            | Self::DeleteDeviceProfile(_)
            | Self::DeleteGateway(_)
            | Self::SetGatewayCredentials(..)
            | Self::DeleteDevice(_)
            | Self::DeleteDevices { .. }
            | Self::DeleteDeviceBatch(_)
            | Self::FlushQueue(_)
            | Self::CancelItem { .. }
            | Self::DeleteChannelPlan(_)
            | Self::DeleteJoinServer(_)
            | Self::RemoveRelayDevice(..)
            | Self::DeleteIntegration(_)
            | Self::StepDelivery(..)
            | Self::Access(_)
            | Self::LogOut { .. } => (Maintenance, Single),
            Self::Multicast(command) => {
                (if command.makes_room() { Maintenance } else { Write }, Single)
            }
            Self::FinishDecodes(answers) => (Write, Items(answers.len())),
            Self::CorrectValues(all) => (Write, Items(all.len())),
            Self::Audit(command) => match command.as_ref() {
                AuditCommand::Add(records) => (Write, Items(records.len())),
                AuditCommand::Trim(_)
                | AuditCommand::SetTarget(_)
                | AuditCommand::NoteDelivery(..) => (Write, Single),
            },

            Self::OpenClientSession { client_id, clean_start: ends, .. }
            | Self::CloseClientSession { client_id, end: ends, .. } => {
                (Write, if *ends { EndSessions(slice::from_ref(client_id)) } else { Single })
            }
            Self::EndClientSessions(names) => (Maintenance, EndSessions(names)),
            Self::Subscribe { add, remove, .. } => (Write, Items(add.len() + remove.len())),
            Self::AckMessages { taken, .. } => (Write, Items(taken.len())),
            Self::PublishMessage(message) => (Write, Publish(message)),
            Self::PublishQos2(publish) => (Write, Publish(&publish.message)),
            Self::AckQos2 { acks, .. } => (Write, Items(acks.len())),
            Self::SetWill { .. } => (Write, Single),
            Self::EndWill { client_id, publish, .. } => {
                (Write, if *publish { PublishWill(client_id) } else { Single })
            }
        };
        Properties { class, work }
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
            // Old data must rise before anybody can make room.
            Class::Write => matches!(
                self,
                Self::RaiseFeatureLevel(PREVIOUS_LEVEL) | Self::RaiseWithoutOldMembers(_)
            ),
            Class::Frame => false,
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
            (Command::RaiseFeatureLevel(PREVIOUS_LEVEL), true),
            (Command::RaiseFeatureLevel(crate::limits::FEATURE_LEVEL), false),
        ] {
            assert_eq!(command.passes_full_disks(), passes, "{command:?}");
        }
    }
}
