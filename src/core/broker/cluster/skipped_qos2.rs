//! Delivers QoS 2 messages whose Raft log entries this node has skipped by installing a snapshot.
//!
//! Each node delivers the QoS 2 message of a persistent session when it applies the message's log
//! entry. The publisher's node also forwards a copy that names the entry's index. The receiver uses
//! the copy only if a snapshot has replaced that entry, so its clients get the message once.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;

use store::{Command, MqttMessage, RequestId};

use crate::delivery::deliver::Source;
use crate::message::Message;
use crate::relay::Forwarded;
use crate::{Broker, BrokerView};

/// Maximum size of the copies that wait for this node to catch up, in bytes.
const BYTES_MAX: usize = 32 << 20;
/// The memory that a copy needs besides its topic and payload, in bytes.
const OVERHEAD_BYTES: usize = 256;
/// Number of installed snapshots whose ranges of log indexes are remembered.
const SKIPPED_MAX: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Copies {
    /// The copies whose log entries this node has not reached, by log index.
    ahead: BTreeMap<u64, Vec<(Source, Arc<Message>)>>,
    bytes: usize,
    /// Number of copies that found no room. They are lost only if a snapshot follows.
    overflowed: u64,
    skipped: VecDeque<RangeInclusive<u64>>,
}

impl Copies {
    /// Keeps a copy until this node reaches its log entry, if there is room.
    fn hold(&mut self, index: u64, source: Source, message: Arc<Message>) {
        if self.bytes + size(&message) > BYTES_MAX {
            self.overflowed += 1;
        } else {
            self.bytes += size(&message);
            self.ahead.entry(index).or_default().push((source, message));
        }
    }

    /// Notes that a snapshot has replaced the entries after `applied`, up to `last`. Returns the
    /// number of copies that are lost.
    fn skip(&mut self, applied: u64, last: u64) -> u64 {
        self.take_up_to(applied);
        self.skipped.truncate(SKIPPED_MAX - 1);
        self.skipped.push_front(applied + 1..=last);
        core::mem::take(&mut self.overflowed)
    }

    fn was_skipped(&self, index: u64) -> bool {
        self.skipped.iter().any(|skipped| skipped.contains(&index))
    }

    /// Removes and returns the copies up to a log index.
    pub(crate) fn take_up_to(&mut self, index: u64) -> Vec<(Source, Arc<Message>)> {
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
    pub(crate) fn forward_copy(
        &mut self,
        view: BrokerView<'_>,
        request: RequestId,
        stored: &MqttMessage,
    ) {
        if matches!(self.proposals.command(request), Some(Command::PublishQos2(_)))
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
    pub(crate) fn take_copy(
        &mut self,
        view: BrokerView<'_>,
        index: u64,
        source: Source,
        message: Arc<Message>,
    ) {
        if index > view.state.applied_index() {
            self.copies.hold(index, source, message);
        } else if self.copies.was_skipped(index) {
            self.deliver(view, &message, source);
        }
    }

    /// Delivers the copies of the log entries that a snapshot has just replaced.
    ///
    /// * `applied`: the index of the last entry that this node had applied before the snapshot.
    pub fn handle_skipped(&mut self, view: BrokerView<'_>, applied: u64) {
        self.relay.dropped += self.copies.skip(applied, view.state.applied_index());
        for (source, message) in self.copies.take_up_to(view.state.applied_index()) {
            self.deliver(view, &message, source);
        }
    }
}
