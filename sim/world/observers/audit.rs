//! Observes what the audit log has of each change that a node applies (invariant S38).

use store::access::AccessCommand;
use store::fuota::FuotaCommand;
use store::multicast::MulticastCommand;
use store::{Command, Proposal, Reply, State};

use crate::oracle::AppliedChange;

/// Lists what the simulated users and operators change. It does not ask the state machine, whose
/// own list is what is checked.
fn is_change(command: &Command) -> bool {
    if let Command::Access(access) = command {
        return !matches!(**access, AccessCommand::NoteKeyUse(_) | AccessCommand::NoteLogin(_));
    }
    if let Command::Multicast(change) = command {
        return !matches!(**change, MulticastCommand::Step(..) | MulticastCommand::MergeFCnts(_));
    }
    if let Command::Fuota(change) = command {
        return !matches!(**change, FuotaCommand::Step { .. });
    }
    if let Command::PublishQos2(publish) = command {
        return publish.downlink.is_some();
    }
    matches!(
        command,
        Command::PutTenant(_)
            | Command::PutUser(_)
            | Command::PutApplication(_)
            | Command::PutDeviceProfile(_)
            | Command::PutDevice(_)
            | Command::PutGateway(_)
            | Command::PutIntegration(_)
            | Command::PutMqttAccount(_)
            | Command::UpdateIfUnchanged { .. }
            | Command::SetDeviceKeys { .. }
            | Command::Activate { .. }
            | Command::ImportDevices(_)
            | Command::MoveDevices { .. }
            | Command::SetTenantUser { .. }
            | Command::DeleteUser(_)
            | Command::DeleteApplication(_)
            | Command::DeleteGateway(_)
            | Command::DeleteIntegration(_)
            | Command::DeleteDevice(_)
            | Command::DeleteDeviceBatch(_)
            | Command::Enqueue { .. }
            | Command::CancelItem { .. }
            | Command::FlushQueue(_)
            | Command::LogOut { .. }
    )
}

pub(super) fn applied_change(
    node: &str,
    proposal: &Proposal,
    reply: &Reply,
    state: &State,
) -> Option<AppliedChange> {
    let request = proposal.request;
    let own = || state.audit_records(0).filter(|(_, record)| record.id == request.0);
    is_change(&proposal.command).then(|| AppliedChange {
        node: node.to_owned(),
        request,
        is_refused: matches!(reply, Reply::Refused(_)),
        actors: own().map(|(_, record)| record.origin.kind).collect(),
    })
}
