//! Checks that each simulated client has a consistent view of the downlink queues.
//!
//! A queued downlink moves through three stages: `Waiting` (not sent yet), `Pending` (being sent),
//! and `Gone`. API responses show how far each downlink has progressed, and the checker remembers
//! this progress separately for each client. A client must never see a downlink go back from
//! `Pending` to `Waiting`, or reappear after it is `Gone`. For example, after the API shows that a
//! downlink is being sent, a later response must not show the downlink as unsent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Access, Call, Write};
use crate::linearizability::{CallId, Item, QueueInput, QueueOutput};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ItemStage {
    Waiting,
    Pending,
    Gone,
}

impl ItemStage {
    const fn text(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Pending => "handed out",
            Self::Gone => "gone",
        }
    }
}

/// The state of one queued downlink, as last seen by one client.
#[derive(Clone, Debug)]
struct SeenItem {
    stage: ItemStage,
    /// The sequence number of the API response in which the client saw the downlink reach `stage`.
    /// All requests and responses are numbered in chronological order.
    turn: u64,
    how: Access,
}

/// All changes that clients have made to one downlink queue.
#[derive(Clone, Debug, Default)]
struct QueueWrites {
    items: BTreeMap<String, Write>,
    /// Maps each queue item to the API calls that tried to cancel it. Requests that the server
    /// rejected are not included.
    cancellations: BTreeMap<String, BTreeSet<CallId>>,
    flushes: BTreeMap<CallId, Write>,
}

impl QueueWrites {
    /// Returns whether a cancellation or a queue flush could have removed the item.
    fn may_be_taken(&self, name: &str) -> bool {
        let cancelled = self.cancellations.get(name).is_some_and(|calls| !calls.is_empty());
        let Some(item) = self.items.get(name) else { return true };
        let mut flushes = self.flushes.values();
        cancelled || flushes.any(|flush| !flush.refused && !flush.is_before(item.call))
    }
}

/// The checker's state for all downlink queues.
#[derive(Clone, Debug)]
pub(super) struct Queues {
    transmits: bool,
    keys: BTreeMap<String, QueueWrites>,
    /// Each client's view of each downlink queue, built from the API responses that the client
    /// received. The key is the client's name and the queue's name.
    known: BTreeMap<(String, String), BTreeMap<String, SeenItem>>,
}

impl Queues {
    pub(super) fn new(transmits: bool) -> Self {
        Self { transmits, keys: BTreeMap::new(), known: BTreeMap::new() }
    }

    pub(super) fn called(&mut self, call: &Call, input: &QueueInput) -> Option<String> {
        let written = self.keys.entry(call.key.clone()).or_default();
        match input {
            QueueInput::Enqueue(name) => {
                let earlier = written.items.insert(name.clone(), Write::of(call))?;
                let Call { client, key, .. } = call;
                Some(format!("{client} queues for {key} what {} queued: {name}", earlier.client))
            }
            QueueInput::Cancel(name) => {
                written.cancellations.entry(name.clone()).or_default().insert(call.id);
                None
            }
            QueueInput::Flush => {
                written.flushes.insert(call.id, Write::of(call));
                None
            }
            QueueInput::List => None,
        }
    }

    /// * `now`: the time at which the response arrived, and the response's position in the history.
    ///   All requests and responses are numbered in chronological order.
    pub(super) fn returned(
        &mut self,
        call: &Call,
        input: &QueueInput,
        now: (Duration, u64),
        output: &QueueOutput,
    ) -> Vec<String> {
        use {QueueInput as I, QueueOutput as O};
        if *output != O::Done {
            let refused = self.refused(call, input);
            let observed = match (input, output) {
                (I::Cancel(name), O::AlreadyHandedOut) => {
                    self.saw(call, name, ItemStage::Pending, now)
                }
                (I::Cancel(name), O::NotFound) => self.missed(call, name, now),
                (I::List, O::Items(items)) => return self.listed(call, items, now),
                (I::Enqueue(_) | I::Flush | I::Cancel(_) | I::List, _) => None,
            };
            return refused.into_iter().chain(observed).collect();
        }
        match input {
            I::Enqueue(name) => {
                if let Some(write) = self.item(call, name) {
                    write.took_effect_by(now.0);
                }
                self.learn(
                    call,
                    name,
                    ItemStage::Waiting,
                    now.1,
                    Access::Wrote("queued it".to_owned()),
                );
                Vec::new()
            }
            I::Cancel(name) => {
                // A successful cancellation implies that the item was still waiting to be sent.
                let wrong = self.saw(call, name, ItemStage::Waiting, now);
                self.learn(
                    call,
                    name,
                    ItemStage::Gone,
                    now.1,
                    Access::Wrote("cancelled it".to_owned()),
                );
                wrong.into_iter().collect()
            }
            I::Flush => {
                self.flushed(call, now);
                Vec::new()
            }
            I::List => Vec::new(),
        }
    }

    fn item(&mut self, call: &Call, name: &str) -> Option<&mut Write> {
        self.keys.get_mut(&call.key)?.items.get_mut(name)
    }

    fn refused(&mut self, call: &Call, input: &QueueInput) -> Option<String> {
        let written = self.keys.get_mut(&call.key)?;
        match input {
            QueueInput::Enqueue(name) => {
                let shown_to = written.items.get_mut(name)?.refuse()?;
                let key = &call.key;
                Some(format!("phantom: {shown_to} was shown {name} of {key}, which is refused now"))
            }
            QueueInput::Cancel(name) => {
                written.cancellations.get_mut(name)?.remove(&call.id);
                None
            }
            QueueInput::Flush => {
                written.flushes.get_mut(&call.id)?.refuse();
                None
            }
            QueueInput::List => None,
        }
    }

    fn flushed(&mut self, call: &Call, now: (Duration, u64)) {
        let Some(written) = self.keys.get_mut(&call.key) else { return };
        if let Some(flush) = written.flushes.get_mut(&call.id) {
            flush.took_effect_by(now.0);
        }
        let there = written.items.iter().filter(|(_, item)| item.is_before(call.at));
        let there: Vec<String> = there.map(|(name, _)| name.clone()).collect();
        let stage = if self.transmits { ItemStage::Pending } else { ItemStage::Gone };
        for name in there {
            self.learn(call, &name, stage, now.1, Access::Wrote("flushed the queue".to_owned()));
        }
    }

    fn listed(&mut self, call: &Call, items: &[Item], now: (Duration, u64)) -> Vec<String> {
        let mut wrong = Vec::new();
        let mut names = BTreeSet::new();
        for Item { name, pending } in items {
            if !names.insert(name) {
                wrong.push(format!("{} is shown {name} of {} twice", call.client, call.key));
            }
            let stage = if *pending { ItemStage::Pending } else { ItemStage::Waiting };
            wrong.extend(self.saw(call, name, stage, now));
        }
        let known = self.known.get(&(call.client.clone(), call.key.clone()));
        let known = known.into_iter().flat_map(BTreeMap::keys);
        let missing: Vec<String> = known.filter(|name| !names.contains(name)).cloned().collect();
        wrong.extend(missing.iter().filter_map(|name| self.missed(call, name, now)));
        wrong
    }

    /// Records that a client has just seen a downlink at the given `stage`. Returns an error
    /// message if the response contradicts earlier responses to the same client.
    fn saw(
        &mut self,
        call: &Call,
        name: &str,
        stage: ItemStage,
        now: (Duration, u64),
    ) -> Option<String> {
        let (client, key, text) = (&call.client, &call.key, stage.text());
        let known = self.knew(call, name).cloned();
        let Some(item) = self.item(call, name) else {
            return Some(format!(
                "phantom: {client} is shown {name} of {key}, which no client queued"
            ));
        };
        if let Some(why) = item.shown(client) {
            return Some(format!("phantom: {client} is shown {name} of {key}, {why}"));
        }
        item.took_effect_by(now.0);
        if let Some(SeenItem { stage, how, .. }) = known.filter(|known| known.stage > stage) {
            let known = stage.text();
            return Some(format!(
                "{client} is shown {name} of {key} as {text}, which is {known}, {how}"
            ));
        }
        self.learn(call, name, stage, now.1, Access::Saw(format!("it {text}")));
        None
    }

    /// Records that, according to an API response, the named downlink is not in the queue. Returns
    /// an error message if a downlink that the client saw earlier has disappeared from the queue
    /// for no valid reason. A client can remove a queued downlink by cancelling it or by flushing
    /// the queue. The server also takes downlinks off the queue to transmit them, if `transmits` is
    /// true. In a run where the server transmits queued downlinks, a missing downlink is never an
    /// error, because it might have been sent.
    fn missed(&mut self, call: &Call, name: &str, now: (Duration, u64)) -> Option<String> {
        let SeenItem { stage, how, .. } = self.knew(call, name)?.clone();
        if stage == ItemStage::Gone {
            return None;
        }
        let (client, key) = (&call.client, &call.key);
        self.learn(call, name, ItemStage::Gone, now.1, Access::Saw("that it was gone".to_owned()));
        let taken = self.keys.get(key).is_some_and(|written| written.may_be_taken(name));
        (!self.transmits && !taken).then(|| {
            format!(
                "{client} is shown no {name} of {key}, though nothing can have removed it, {how}"
            )
        })
    }

    /// Returns the state of the downlink as the client last saw it before sending this request.
    fn knew(&self, call: &Call, name: &str) -> Option<&SeenItem> {
        let known = self.known.get(&(call.client.clone(), call.key.clone()))?.get(name)?;
        Some(known).filter(|known| known.turn < call.turn)
    }

    fn learn(&mut self, call: &Call, name: &str, stage: ItemStage, turn: u64, how: Access) {
        let known = self.known.entry((call.client.clone(), call.key.clone())).or_default();
        if known.get(name).is_none_or(|known| known.stage < stage) {
            known.insert(name.to_owned(), SeenItem { stage, turn, how });
        }
    }
}
