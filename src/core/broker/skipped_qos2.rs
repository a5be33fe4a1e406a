//! Delivers QoS 2 messages whose Raft log entries this node has skipped by installing a snapshot.
//!
//! Each node delivers the QoS 2 message of a persistent session when it applies the message's log
//! entry. The publisher's node also forwards a copy that names the entry's index. The receiver uses
//! the copy only if a snapshot has replaced that entry, so its clients get the message once.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;

use store::{Command, MqttMessage, RequestId};

use super::deliver::Source;
use super::message::Message;
use super::relay::Forwarded;
use super::{Broker, BrokerView};

/// Maximum size of the copies that wait for this node to catch up, in bytes.
const BYTES_MAX: usize = 32 << 20;
/// The memory that a copy needs besides its topic and payload, in bytes.
const OVERHEAD_BYTES: usize = 256;
/// Number of installed snapshots whose ranges of log indexes are remembered.
const SKIPPED_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Copies {
    /// The copies whose log entries this node has not reached, by log index.
    ahead: BTreeMap<u64, Vec<(Source, Arc<Message>)>>,
    bytes: usize,
    /// Number of copies that found no room. They are lost only if a snapshot follows.
    overflowed: u64,
    skipped: VecDeque<RangeInclusive<u64>>,
}

impl Copies {
    /// Removes and returns the copies up to a log index.
    pub(super) fn take_up_to(&mut self, index: u64) -> Vec<(Source, Arc<Message>)> {
        let mut taken = Vec::new();
        while let Some(first) = self.ahead.first_entry().filter(|first| *first.key() <= index) {
            taken.extend(first.remove());
        }
        self.bytes -= taken.iter().map(|(_, message)| size(message)).sum::<usize>();
        if self.ahead.is_empty() {
            self.overflowed = 0;
        }
        taken
    }
}

fn size(message: &Message) -> usize {
    message.topic.as_str().len() + message.payload.len() + OVERHEAD_BYTES
}

impl Broker {
    /// Forwards a copy of a message that was just committed, if it is a QoS 2 message of this
    /// node's client. A retained message needs no copy, because a snapshot contains it.
    pub(super) fn forward_copy(
        &mut self,
        view: BrokerView<'_>,
        request: RequestId,
        stored: &MqttMessage,
    ) {
        if matches!(self.waiting.get(&request), Some((_, Command::PublishQos2(_))))
            && !stored.retain
            && !self.relay.is_alone()
            && let Some(message) = Message::from_stored(stored)
        {
            let to = self.relay.subscribed_peers(view.now.instant, &message.topic);
            if to.is_empty() {
                return;
            }
            let copy_of = Some(view.state.applied_index());
            let forwarded = Forwarded { copy_of, ..self.forwarded(view, &message) };
            self.send_forwarded(view, &to, &message, forwarded);
        }
    }

    /// Handles a copy of a message that the log entry `index` contains.
    pub(super) fn take_copy(
        &mut self,
        view: BrokerView<'_>,
        index: u64,
        source: Source,
        message: Arc<Message>,
    ) {
        let copies = &mut self.copies;
        if index <= view.state.applied_index() {
            if copies.skipped.iter().any(|skipped| skipped.contains(&index)) {
                self.deliver(view, &message, source);
            }
        } else if copies.bytes + size(&message) > BYTES_MAX {
            copies.overflowed += 1;
        } else {
            copies.bytes += size(&message);
            copies.ahead.entry(index).or_default().push((source, message));
        }
    }

    /// Delivers the copies of the log entries that a snapshot has just replaced.
    ///
    /// * `applied`: the index of the last entry that this node had applied before the snapshot.
    pub fn handle_skipped(&mut self, view: BrokerView<'_>, applied: u64) {
        self.copies.take_up_to(applied);
        self.relay.dropped += core::mem::take(&mut self.copies.overflowed);
        self.copies.skipped.truncate(SKIPPED_MAX - 1);
        self.copies.skipped.push_front(applied + 1..=view.state.applied_index());
        for (source, message) in self.copies.take_up_to(view.state.applied_index()) {
            self.deliver(view, &message, source);
        }
    }
}
