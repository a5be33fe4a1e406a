//! Posts the audit log to its target, in order and at least once. The position is in the replicated
//! state, so a new leader goes on from there.

use std::sync::Arc;

use clock::Duration;
use integration::target::Target;
use reports::alert_text::{one_line, without_error_numbers};
use reports::audit::AuditRecord;
use store::audit::AuditCommand;
use store::{Id, State};

use super::POLL_EVERY;
use crate::alerts::search::commit;
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::World;
use crate::integrations::Connector;
use crate::peer::rpc::MemberContext;

/// So many records are in one request at most.
const RECORDS_MAX: usize = 200;
/// The pause after a try that has failed.
const AGAIN_AFTER: Duration = Duration::from_secs(10);

/// Runs until the node stops.
pub(crate) async fn run(
    world: Arc<dyn World>,
    context: Arc<MemberContext>,
    connector: Arc<dyn Connector>,
) {
    loop {
        let look = context.with_node(|node, _| {
            let target = Target::of_audit_log(node.vault(), node.state()).filter(|_| node.leads());
            target.map(|target| (target, node.state().clone()))
        });
        let pause = match look.await {
            None => return,
            Some(None) => POLL_EVERY,
            Some(Some((target, state))) => {
                step(&*world, &context, &*connector, &target, state).await
            }
        };
        Runtime::sleep(pause).await;
    }
}

/// Posts the next records, and returns the pause before the next look.
async fn step(
    world: &dyn World,
    context: &MemberContext,
    connector: &dyn Connector,
    target: &Target,
    state: State,
) -> Duration {
    let Some(stored) = state.audit_target().cloned() else { return POLL_EVERY };
    let part: Vec<_> = state.audit_records(stored.next).take(RECORDS_MAX).collect();
    let Some((last, id)) = part.last().map(|(number, record)| (*number, Id(record.id))) else {
        return POLL_EVERY;
    };
    let records = part.into_iter().map(|(_, record)| AuditRecord::from(record.as_ref().clone()));
    let json = serde_json::to_vec(&records.collect::<Vec<_>>()).unwrap_or_default();
    // The target may take long, and a copy of the state would keep all that the node replaces.
    drop(state);
    let posted = connector.post_audit_records(target, (id, world.now().wall), json);
    let late = |_| Err(format!("no answer within {} s", target.timeout().as_secs()));
    match Runtime::timeout(target.timeout(), posted).await.unwrap_or_else(late) {
        Ok(()) => {
            let note = AuditCommand::NoteDelivery(last + 1, String::new());
            if commit(world, context, note.into()).await { Duration::ZERO } else { AGAIN_AFTER }
        }
        Err(error) => {
            let error = one_line(&without_error_numbers(&error));
            if error != stored.error {
                tracing::warn!(%error, "the target of the audit log takes no records");
                commit(world, context, AuditCommand::NoteDelivery(stored.next, error).into()).await;
            }
            AGAIN_AFTER
        }
    }
}
