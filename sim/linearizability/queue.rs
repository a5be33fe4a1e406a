//! Models one device's downlink queue as seen by API clients.
//!
//! The server sends queued downlinks in order, and can start sending the first one at any time.
//! While the server is sending a downlink, the API lists that queue item as pending. When the
//! server has finished with a downlink, the API no longer lists it in the queue. No API call is
//! involved in sending a downlink, so API clients cannot tell exactly when a downlink leaves the
//! queue. A Class A device can receive a downlink only after it has sent an uplink. If a device
//! sends no uplinks, its downlink queue changes only through API calls.

use std::collections::BTreeSet;

use super::model::Model;

/// The reference model for a device's downlink queue.
#[derive(Clone, Copy, Debug)]
pub struct Queue;

/// An operation on a downlink queue. No two operations add the same item to a queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QueueInput {
    /// Appends an item to the queue.
    Enqueue(String),
    /// Removes all waiting items from the queue. Items that the server has already started sending
    /// stay in the queue.
    Flush,
    /// Removes the item with this name from the queue.
    Cancel(String),
    /// Lists all items in the queue.
    List,
}

/// The response to an operation on a downlink queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueOutput {
    /// The server performed the operation successfully.
    Done,
    /// The downlink could not be cancelled because the server had already started sending it.
    AlreadyHandedOut,
    /// The downlink that the client tried to cancel is not in the queue.
    NotFound,
    /// All items in the queue, oldest first.
    Items(Vec<Item>),
    /// The server rejected the operation for a reason unrelated to the queue's state. A rejected
    /// operation must not change anything.
    NotDone,
    /// An unexpected response, stored as text. The model always treats this response as incorrect.
    Odd(String),
}

/// An item in a downlink queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    /// The unique string by which the simulation identifies this queued downlink.
    pub name: String,
    /// Whether the server has already started sending this downlink. Clients cannot cancel a
    /// downlink that the server has started sending. After sending the downlink, the server removes
    /// the item from the queue automatically.
    pub pending: bool,
}

/// The reference model's state for one downlink queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueueState {
    /// Whether the server can transmit downlinks from this queue. If the simulated device sends no
    /// uplinks, it opens no Class A receive windows, so the server cannot transmit to it.
    pub(super) transmits: bool,
    /// The queue items, oldest first. The list starts with the downlinks that are known to be in
    /// flight. These items are marked `pending`. The model can lag behind the server, so a downlink
    /// marked as pending might already have left the real queue. Likewise, if the server can
    /// transmit, it might already be sending a downlink that is not yet marked as pending.
    pub(super) items: Vec<Item>,
}

/// The placeholder name for unobserved downlinks. A downlink is unobserved if no client ever sees
/// it in a listing or tries to cancel it. Treating these downlinks as identical speeds up the
/// linearizability check.
const UNMET: &str = "(never met)";

impl QueueState {
    /// Returns the state of an empty downlink queue.
    ///
    /// * `transmits`: whether the server transmits queued downlinks to the device during this run.
    ///   Pass `false` if the device sends no uplinks, because the server sends a downlink only in
    ///   response to an uplink.
    pub fn empty(transmits: bool) -> Self {
        Self { transmits, items: Vec::new() }
    }

    fn place(&self, name: &str) -> Option<usize> {
        self.items.iter().position(|item| item.name == name)
    }

    fn enqueued(&self, name: &str) -> Option<Self> {
        if name != UNMET && self.place(name).is_some() {
            return None;
        }
        let mut after = self.clone();
        after.items.push(Item { name: name.to_owned(), pending: false });
        Some(after.tidied())
    }

    /// Returns the queue as it is after a client has flushed it. A flush removes all downlinks that
    /// are still waiting. A downlink survives a flush if the server has already started sending it.
    /// If the server transmits downlinks in this run, the model cannot tell which ones were already
    /// in flight and survived the flush. The model then assumes that every downlink might have
    /// survived, and marks them all as pending.
    fn flushed(&self) -> Self {
        if !self.transmits {
            return Self { items: Vec::new(), ..self.clone() };
        }
        let mut after = self.clone();
        after.items.iter_mut().for_each(|item| item.pending = true);
        after.tidied()
    }

    fn cancelled(&self, name: &str) -> Option<Self> {
        let at = self.place(name).filter(|at| !self.items[*at].pending)?;
        let mut after = self.clone();
        after.items.remove(at);
        Some(after.tidied())
    }

    /// Records that the server has started sending the named queue item. The queue is first-in,
    /// first-out, so the server must also have started sending all older items. The earlier
    /// downlinks are also marked as pending.
    fn handed_out(&self, name: &str) -> Option<Self> {
        let at = self.place(name)?;
        let mut after = self.clone();
        after.items[..=at].iter_mut().for_each(|item| item.pending = true);
        self.transmits.then(|| after.tidied())
    }

    fn gone(&self, name: &str) -> Option<Self> {
        let Some(at) = self.place(name) else { return Some(self.clone()) };
        let mut after = self.clone();
        after.items[..at].iter_mut().for_each(|item| item.pending = true);
        after.items.remove(at);
        self.transmits.then(|| after.tidied())
    }

    /// Simplifies the model's queue by removing leading items that no client ever observes. The
    /// server might already have sent these items. Such unobserved downlinks are recognised by
    /// their placeholder name, [`UNMET`]. No API response mentions these items, so removing them
    /// from the model cannot change the checker's verdict.
    fn tidied(mut self) -> Self {
        if self.transmits {
            let mut may_be_gone = true;
            self.items.retain(|item| {
                may_be_gone &= item.pending || item.name == UNMET;
                !(may_be_gone && item.name == UNMET)
            });
        }
        self
    }

    /// Checks a queue listing from the API against the model's state. If the response lists N
    /// unsent downlinks, they must match the last N items in the model's queue. The response is
    /// allowed to omit queued downlinks that the server might already have sent to the device.
    /// Returns the model's new state, or `None` if the response is inconsistent with the current
    /// state.
    fn listed(&self, listed: &[Item]) -> Option<Self> {
        let waiting = listed.iter().filter(|item| !item.pending).count();
        let handed = self.items.len().checked_sub(waiting)?;
        let (before, after) = self.items.split_at(handed);
        let (pending, rest) = listed.split_at(listed.len() - waiting);
        if rest != after || !(self.transmits || before.is_empty()) {
            return None;
        }
        let mut left = before.iter();
        let found = pending
            .iter()
            .all(|item| item.pending && left.any(|candidate| candidate.name == item.name));
        found.then(|| Self { items: listed.to_vec(), ..self.clone() })
    }
}

impl Model for Queue {
    type State = QueueState;
    type Input = QueueInput;
    type Output = QueueOutput;

    fn completed(
        state: &Self::State,
        input: &Self::Input,
        output: &Self::Output,
    ) -> Option<Self::State> {
        use {QueueInput as I, QueueOutput as O};
        match (input, output) {
            (I::Enqueue(_) | I::Flush | I::Cancel(_) | I::List, O::NotDone) => Some(state.clone()),
            (I::Enqueue(name), O::Done) => state.enqueued(name),
            (I::Flush, O::Done) => Some(state.flushed()),
            (I::Cancel(name), O::Done) => state.cancelled(name),
            (I::Cancel(name), O::AlreadyHandedOut) => state.handed_out(name),
            (I::Cancel(name), O::NotFound) => state.gone(name),
            (I::List, O::Items(items)) => state.listed(items),
            (
                I::Enqueue(_) | I::Flush,
                O::AlreadyHandedOut | O::NotFound | O::Items(_) | O::Odd(_),
            )
            | (I::Cancel(_), O::Items(_) | O::Odd(_))
            | (I::List, O::Done | O::AlreadyHandedOut | O::NotFound | O::Odd(_)) => None,
        }
    }

    fn does_nothing(output: &Self::Output) -> bool {
        *output != QueueOutput::Done
    }

    fn unanswered(state: &Self::State, input: &Self::Input) -> Option<Self::State> {
        match input {
            QueueInput::Enqueue(name) => state.enqueued(name),
            QueueInput::Flush => Some(state.flushed()),
            QueueInput::Cancel(name) => state.cancelled(name),
            QueueInput::List => None,
        }
    }

    /// Returns the names of all queue items that clients have seen in a listing or tried to cancel.
    fn met(history: &[(&Self::Input, Option<&Self::Output>)]) -> BTreeSet<String> {
        let mut met = BTreeSet::new();
        for (input, output) in history {
            if let QueueInput::Cancel(name) = input {
                met.insert(name.clone());
            }
            if let Some(QueueOutput::Items(items)) = output {
                met.extend(items.iter().map(|item| item.name.clone()));
            }
        }
        met
    }

    fn simplified(input: &Self::Input, met: &BTreeSet<String>) -> Self::Input {
        match input {
            QueueInput::Enqueue(name) if !met.contains(name) => {
                QueueInput::Enqueue(UNMET.to_owned())
            }
            QueueInput::Enqueue(_)
            | QueueInput::Flush
            | QueueInput::Cancel(_)
            | QueueInput::List => input.clone(),
        }
    }

    fn helps(input: &Self::Input) -> bool {
        match input {
            // The placeholder [`UNMET`] stands for any downlink that no client ever observes. If an
            // enqueue request is unanswered and no client ever sees the downlink, the checker can
            // assume that the request was lost.
            QueueInput::Enqueue(name) => name != UNMET,
            QueueInput::Flush | QueueInput::Cancel(_) => true,
            QueueInput::List => false,
        }
    }

    fn sequences(
        history: &[(&Self::Input, Option<&Self::Output>)],
    ) -> Vec<(Self::Input, Self::Input)> {
        let mut pairs = BTreeSet::new();
        for (_, output) in history {
            let Some(QueueOutput::Items(items)) = output else { continue };
            let enqueue = |item: &Item| QueueInput::Enqueue(item.name.clone());
            pairs.extend(items.windows(2).map(|two| (enqueue(&two[0]), enqueue(&two[1]))));
        }
        pairs.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use QueueInput as I;
    use QueueOutput as O;

    fn named(text: &str) -> Vec<Item> {
        text.split_whitespace()
            .map(|word| Item {
                name: word.trim_end_matches('*').to_owned(),
                pending: word.ends_with('*'),
            })
            .collect()
    }

    /// Builds a model of a downlink queue from a string such as `"a* b c"`, in which each word
    /// names one queued downlink. A trailing `*` on a name marks the downlink as pending, which
    /// means that the server has started to send it. Other items are still waiting in the queue.
    fn queue(transmits: bool, text: &str) -> QueueState {
        QueueState { transmits, items: named(text) }
    }

    fn after(state: &QueueState, input: &I, output: &O) -> Option<String> {
        let after = Queue::completed(state, input, output)?;
        let words = after.items.iter().map(|item| {
            let mark = if item.pending { "*" } else { "" };
            format!("{}{mark}", item.name)
        });
        Some(words.collect::<Vec<_>>().join(" "))
    }

    fn listed(state: &QueueState, text: &str) -> Option<String> {
        after(state, &I::List, &O::Items(named(text)))
    }

    #[test]
    fn the_front_goes_by_itself_and_only_the_front() {
        let three = queue(true, "a b c");
        for fits in ["a b c", "a* b c", "b c", "a* b* c", "b* c", "c", "a* c*", "c*", ""] {
            assert_eq!(listed(&three, fits).as_deref(), Some(fits));
        }
        for wrong in ["a c", "a b", "b a c", "a b* c", "a b c d", "d* c", "b* a* c"] {
            assert_eq!(listed(&three, wrong), None, "{wrong}");
        }
        assert_eq!(listed(&queue(true, "a* b"), "a b"), None, "nothing comes back");
    }

    #[test]
    fn a_silent_device_keeps_its_queue() {
        let two = queue(false, "a b");
        assert!(listed(&two, "a b").is_some());
        assert!(listed(&two, "b").is_none() && listed(&two, "a* b").is_none());
        let cancel = I::Cancel("a".to_owned());
        assert_eq!(after(&two, &cancel, &O::AlreadyHandedOut), None);
        assert_eq!(after(&two, &cancel, &O::NotFound), None);
        assert_eq!(after(&two, &cancel, &O::Done).as_deref(), Some("b"));
        assert_eq!(after(&two, &I::Flush, &O::Done).as_deref(), Some(""));
    }

    #[test]
    fn what_is_handed_out_is_neither_cancelled_nor_flushed() {
        let two = queue(true, "a b");
        let cancel = I::Cancel("b".to_owned());
        assert_eq!(after(&two, &cancel, &O::Done).as_deref(), Some("a"));
        assert_eq!(after(&two, &cancel, &O::AlreadyHandedOut).as_deref(), Some("a* b*"));
        assert_eq!(after(&two, &cancel, &O::NotFound).as_deref(), Some("a*"));
        assert_eq!(after(&queue(true, "a* b*"), &cancel, &O::Done), None);
        let flushed = Queue::completed(&two, &I::Flush, &O::Done).unwrap();
        assert!(listed(&flushed, "").is_some() && listed(&flushed, "a*").is_some());
        assert!(listed(&flushed, "b").is_none(), "a flushed item waits no more");
        assert_eq!(after(&two, &I::Enqueue("a".to_owned()), &O::Done), None);
        assert_eq!(after(&two, &I::Flush, &O::NotFound), None);
    }

    #[test]
    fn items_that_nobody_met_are_as_good_as_one() {
        let (list, cancel) = (I::List, I::Cancel("b".to_owned()));
        let items = O::Items(named("a"));
        let met = Queue::met(&[(&list, Some(&items)), (&cancel, None)]);
        let simple = |name: &str| Queue::simplified(&I::Enqueue(name.to_owned()), &met);
        assert!(Queue::helps(&simple("a")) && Queue::helps(&simple("b")));
        assert!(!Queue::helps(&simple("c")) && simple("c") == simple("d"));
        let queued = |state: &QueueState, name| after(state, &simple(name), &O::Done);
        assert_eq!(queued(&queue(true, "a*"), "c").as_deref(), Some("a*"), "it may be gone");
        let behind = Queue::completed(&queue(true, "a"), &simple("c"), &O::Done).unwrap();
        assert_eq!(behind.items.len(), 2);
        assert!(listed(&behind, "a").is_none() && listed(&behind, "a*").is_some());
        let run = Queue::completed(&behind, &simple("d"), &O::Done).unwrap();
        assert_eq!(run.items.len(), 3, "they wait behind one that may be listed");
    }

    #[test]
    fn lists_tell_in_which_order_items_were_queued() {
        let (list, items) = (I::List, O::Items(named("a* b c")));
        let pair = |a: &str, b: &str| (I::Enqueue(a.to_owned()), I::Enqueue(b.to_owned()));
        assert_eq!(Queue::sequences(&[(&list, Some(&items))]), [pair("a", "b"), pair("b", "c")]);
    }
}
