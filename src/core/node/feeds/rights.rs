//! Tells callers that wait for something else when their rights may have changed.

use futures_channel::oneshot::Receiver;

use super::waiters::Waiters;
use crate::context::Advance;

#[derive(Debug, Default)]
pub(crate) struct RightsFeed(Waiters<(), bool>);

impl RightsFeed {
    /// The answer is `false` if too many callers wait.
    pub(crate) fn wait(&mut self) -> Receiver<bool> {
        self.0.add((), |()| false)
    }

    pub(crate) fn follow(&mut self, advance: Advance<'_>) {
        let has_changed = match advance {
            Advance::Entry { entry, .. } => {
                entry.proposals.iter().any(|proposal| proposal.command.concerns_rights())
            }
            Advance::Snapshot { .. } => true,
        };
        if has_changed {
            self.0.answer(|()| Some(true));
        }
    }
}
