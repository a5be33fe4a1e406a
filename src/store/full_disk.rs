//! Defines which commands the cluster still accepts when too many nodes have full disks.
//!
//! To free disk space, an operator must still be able to run some commands, such as deletions.
//! Because such commands are small and rare, they are allowed to use part of the disk space that
//! each node keeps in reserve.

use crate::{Command, MemberStatus};

impl Command {
    /// Returns `true` if this command is allowed even when the cluster is running out of disk
    /// space. Deletions and membership changes are allowed. The commands that a node sends when it
    /// boots are also allowed.
    pub const fn passes_full_disks(&self) -> bool {
        matches!(
            self,
            Self::Boot { .. }
                | Self::SkipFCnts(_)
                | Self::DeleteTenant(_)
                | Self::DeleteUser(_)
                | Self::DeleteApiKey(_)
                | Self::DeleteMqttAccount(_)
                | Self::EndClientSessions(_)
                | Self::DeleteApplication(_)
                | Self::DeleteDeviceProfile(_)
                | Self::DeleteDevice(_)
                | Self::DeleteDevices { .. }
                | Self::DeleteGateway(_)
                | Self::FlushQueue(_)
                | Self::CancelItem { .. }
                | Self::AdmitMember { .. }
                // While the disks are full, the cluster deliberately does not mark members as
                // `Down`. A flapping link could cause so many `Down` entries in the Raft log that
                // they would use up the last free disk space.
                | Self::SetMemberStatus {
                    status: MemberStatus::Up | MemberStatus::Leaving | MemberStatus::Revoked,
                    ..
                }
        )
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
            (Command::RaiseFeatureLevel(4), false),
        ] {
            assert_eq!(command.passes_full_disks(), passes, "{command:?}");
        }
    }
}
