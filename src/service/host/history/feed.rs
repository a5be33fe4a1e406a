//! Passes the node's [`HistoryInput`]s on to the history's task. It runs in the node's loop, and
//! never waits.

use clock::{Instant, WallTime};
use eventual_store::Layout;
use history::{Logged, Owner};
use node::HistoryInput;
use store::{HistoryRegistry, NodeId, State};

use crate::history::handle::HistoryHandle;
use crate::history::mailbox::{Basis, LiveEvent, LogPosition, Mailbox, Observation};

/// The loop's end of the task's mailbox. The task ends when it is dropped.
pub(crate) struct Feed {
    handle: HistoryHandle,
    /// This member, and its boot counter.
    own: (NodeId, u64),
    layout: Layout,
    registry: HistoryRegistry,
    position: LogPosition,
    /// The end of the events that were reported; `None` before the first report.
    end: Option<u64>,
    /// The event behind the last one that was passed on.
    after: u64,
    /// Whether the node has applied all that it knew to be committed at its start.
    has_started: bool,
}

impl Feed {
    pub(crate) fn new(handle: HistoryHandle, raft_id: u64, boot: u64) -> Self {
        Self {
            handle,
            own: (NodeId(raft_id), boot),
            layout: Layout::default(),
            registry: HistoryRegistry::default(),
            position: LogPosition::default(),
            end: None,
            after: 0,
            has_started: false,
        }
    }

    /// Lets the task open its store. It must not do so while the node replays its log: under an old
    /// layout, in which this member was the only one, an empty file would pass for a whole copy.
    pub(crate) fn start(&mut self, state: &State) {
        self.has_started = true;
        self.handle.0.iter().for_each(|mailbox| self.post_basis(mailbox, state, true));
    }

    /// Returns how many traces and counts the mailbox had no room for.
    ///
    /// * `state`: the node's state, which may be later than the input.
    pub(crate) fn pass(&mut self, now: Instant, input: HistoryInput, state: &State) -> u64 {
        let Some(mailbox) = self.handle.0.clone() else { return 0 };
        let has_begun = self.end.is_some();
        let dropped = |observation| u64::from(!mailbox.add_observation(observation));
        match input {
            HistoryInput::Layout(layout) => {
                self.layout = layout;
                self.post_basis(&mailbox, state, true);
            }
            HistoryInput::Registry(registry) => {
                self.registry = registry;
                self.post_basis(&mailbox, state, false);
            }
            HistoryInput::Deleted(owners) => mailbox.add_gone(Some(&owners)),
            HistoryInput::Restored if has_begun => mailbox.add_gone(None),
            // The node's own snapshot, at its start. A sweep would read the whole file.
            HistoryInput::Restored => {}
            HistoryInput::Applied { index, events, logged, .. } => {
                if self.end.replace(events.end) != Some(events.start) {
                    (self.position.live_from, self.after) = (events.start, events.start);
                }
                self.follow(now, index, state);
                mailbox.add_events(self.position, self.live(logged));
                if !has_begun {
                    self.post_basis(&mailbox, state, true);
                }
            }
            HistoryInput::Record(record) => return dropped(Observation::Record(record)),
            HistoryInput::Counts(time, all) => {
                let each =
                    all.into_iter().map(|(of, counts)| Observation::Counts(of, time, counts));
                return each.map(dropped).sum();
            }
            HistoryInput::Link { member, is_up } => mailbox.set_link(member, is_up),
        }
        0
    }

    /// The first one waits for the first position in the log, which the store needs at its start.
    fn post_basis(&self, mailbox: &Mailbox, state: &State, is_urgent: bool) {
        let is_ready = self.has_started && self.end.is_some();
        let Some(cluster) = state.cluster().filter(|_| is_ready) else { return };
        let basis = Basis {
            cluster: (cluster.id, cluster.parent.as_ref().map(|parent| parent.id)),
            node: Owner::node(&state.member_name(self.own.0)),
            layout: self.layout.clone(),
            registry: self.registry.clone(),
            next_event: self.position.live_from,
        };
        mailbox.set_basis(basis, is_urgent);
    }

    fn follow(&mut self, now: Instant, index: u64, state: &State) {
        let position = &mut self.position;
        (position.applied, position.first_event) = (index, state.first_event());
        // The entries of earlier boots carry old times, and so do those that come late.
        if state.member(self.own.0).is_some_and(|member| member.boot == self.own.1) {
            let zero = state.now().unix_micros().saturating_sub_unsigned(now.as_micros());
            position.time_at_zero =
                position.time_at_zero.max(Some(WallTime::from_unix_micros(zero)));
        }
    }

    fn live(&mut self, logged: Vec<Logged>) -> impl Iterator<Item = LiveEvent> {
        logged.into_iter().map(|event| {
            let after = core::mem::replace(&mut self.after, event.sequence + 1);
            LiveEvent { after, epoch: self.layout.epoch, event }
        })
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.handle.0.iter().for_each(|mailbox| mailbox.stop());
    }
}
