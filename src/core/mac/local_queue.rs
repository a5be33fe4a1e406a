//! The downlinks that a node has taken for one device without a quorum, and how far each has come.
//!
//! The node keeps the queue as one record on its disk, and gives it to the log as one command.

use clock::{Duration, WallTime};
use lorawan::{DevEui, TxStatus};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::transition::CLASS_B_C_TRIES_MAX;
use crate::{AssignedItem, RecordTxAck, RequestId, SessionEpoch};

/// The latest receive window has closed by then, and its gateway has answered or never will.
const REPORT_WITHIN: Duration = Duration::from_secs(20);

/// A device, and the [`LocalQueue::number`] of one of its queues.
pub type QueueKey = (DevEui, u64);

/// A device's queue on one node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LocalQueue {
    /// The log takes a queue with this id only once.
    #[n(0)]
    pub id: RequestId,
    /// The device.
    #[n(1)]
    pub dev_eui: DevEui,
    /// Orders the queues of a device. There are several if the quorum is lost during a hand-over.
    #[n(2)]
    pub number: u64,
    /// Tells the device from a later one with the same DevEUI.
    #[n(3)]
    pub registered_at: WallTime,
    /// The oldest first. Those that have ended stay, because the log writes their events.
    #[n(4)]
    pub items: Vec<LocalItem>,
    /// The time of the last flush, which also holds for the older items of the log.
    #[n(5)]
    pub flushed_at: Option<WallTime>,
    /// Whether the log may have the queue. The node then neither edits it nor sends from it.
    #[n(6)]
    pub is_frozen: bool,
    /// The encoded MQTT messages that have brought items, if persistent sessions subscribe to them.
    #[n(7)]
    pub messages: Vec<ByteVec>,
}

/// One downlink of a [`LocalQueue`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LocalItem {
    /// What the frame carries.
    #[n(0)]
    pub content: AssignedItem,
    /// When the node took the item.
    #[n(1)]
    pub created_at: WallTime,
    /// The item is not sent from then on.
    #[n(2)]
    pub expires_at: Option<WallTime>,
    /// How far it has come.
    #[n(3)]
    pub state: LocalState,
    /// The frames that may have reached the device. Only class C has more than one.
    #[n(4)]
    pub attempts: Vec<LocalAttempt>,
}

/// How far a [`LocalItem`] has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum LocalState {
    /// It waits to be sent.
    #[n(0)]
    Queued,
    /// It waits for the gateway's answer or, if it is confirmed, for the device's.
    #[n(1)]
    InFlight,
    /// Its last attempt is over, without an acknowledgement by the device.
    #[n(2)]
    Finished,
    /// The device has acknowledged it.
    #[n(3)]
    Acknowledged,
    /// It has expired in the queue.
    #[n(4)]
    Expired,
    /// It did not fit the data rate.
    #[n(5)]
    TooLarge,
    /// A join has emptied the queue.
    #[n(6)]
    Rejoined,
}

/// One frame with a [`LocalItem`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LocalAttempt {
    /// The session of the frame.
    #[n(0)]
    pub epoch: SessionEpoch,
    /// Its frame counter, which is AFCntDown in LoRaWAN 1.1.
    #[n(1)]
    pub f_cnt_down: u32,
    /// The counter of the last uplink before it, which cannot acknowledge it.
    #[n(2)]
    pub after_f_cnt: Option<u32>,
    /// When the frame was built.
    #[n(3)]
    pub at: WallTime,
    /// How the transmission has ended.
    #[n(4)]
    pub report: Option<RecordTxAck>,
}

impl LocalItem {
    /// Returns whether the item has not ended yet.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        matches!(self.state, LocalState::Queued | LocalState::InFlight)
    }

    /// Ends the item. Its events need no payload.
    pub fn end(&mut self, state: LocalState) {
        self.state = state;
        self.content.data = bytes::Bytes::new();
    }

    pub(crate) fn awaits_report(&self, now: WallTime) -> bool {
        let is_due = |one: &LocalAttempt| {
            one.report.is_none() && one.at <= now && now.since(one.at) < REPORT_WITHIN
        };
        self.state == LocalState::InFlight && self.attempts.last().is_some_and(is_due)
    }

    pub(crate) fn note_report(&mut self, report: &RecordTxAck) {
        let frame = (report.session_epoch, report.f_cnt_down);
        let last = self.attempts.last_mut().filter(|one| (one.epoch, one.f_cnt_down) == frame);
        let Some(last) = last else { return };
        last.report = Some(report.clone());
        if self.state != LocalState::InFlight {
            return;
        }
        let is_refused = report.status.is_some_and(|status| status != TxStatus::Ok);
        if report.requeue_for.is_some() {
            self.attempts.pop();
            self.state = LocalState::Queued;
        } else if !self.content.confirmed || is_refused && report.delay_s > 0 {
            self.end(LocalState::Finished);
        }
    }
}

impl LocalQueue {
    /// Identifies the queue on its node.
    #[must_use]
    pub const fn key(&self) -> QueueKey {
        (self.dev_eui, self.number)
    }

    /// Returns the items that wait to be sent.
    pub fn queued(&self) -> impl Iterator<Item = &LocalItem> {
        self.items.iter().filter(|item| item.state == LocalState::Queued)
    }

    /// Returns the item that holds up all later ones.
    pub(crate) fn first_open(&mut self) -> Option<&mut LocalItem> {
        self.items.iter_mut().find(|item| item.is_open())
    }

    /// Removes the chosen items among those that wait. One that was sent before keeps its events.
    pub fn cancel(&mut self, is_chosen: impl Fn(&LocalItem) -> bool) {
        self.items.retain_mut(|item| {
            if item.state != LocalState::Queued || !is_chosen(item) {
                return true;
            }
            item.end(LocalState::Finished);
            !item.attempts.is_empty()
        });
    }

    /// Ends or repeats the items whose time is up. Returns whether there were any.
    ///
    /// * `ack_timeout`: in class C, how long a confirmed item waits for its acknowledgement.
    pub(crate) fn time_out(&mut self, now: WallTime, ack_timeout: Option<Duration>) -> bool {
        let mut has_changed = false;
        for item in self.items.iter_mut().filter(|item| item.is_open() && !item.awaits_report(now))
        {
            let (before, age) = (item.state, item.attempts.last().map(|one| now.since(one.at)));
            if before == LocalState::Queued {
                if item.expires_at.is_some_and(|at| at <= now) {
                    item.end(LocalState::Expired);
                }
            } else if !item.content.confirmed {
                item.end(LocalState::Finished);
            } else if ack_timeout.is_some() && age >= ack_timeout {
                let has_tries = item.attempts.len() < usize::from(CLASS_B_C_TRIES_MAX);
                match has_tries && self.flushed_at <= Some(item.created_at) {
                    true => item.state = LocalState::Queued,
                    false => item.end(LocalState::Finished),
                }
            }
            has_changed |= item.state != before;
        }
        has_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> WallTime {
        WallTime::from_unix_secs(seconds)
    }

    fn queue(confirmed: bool) -> LocalQueue {
        let (item_id, data) = ([1; 16], vec![1].into());
        let item = LocalItem {
            content: AssignedItem { item_id, f_port: 1, confirmed, data, encrypted_f_cnt: None },
            created_at: at(0),
            expires_at: Some(at(1_000)),
            state: LocalState::Queued,
            attempts: Vec::new(),
        };
        LocalQueue {
            id: RequestId([1; 16]),
            dev_eui: DevEui::default(),
            number: 0,
            registered_at: at(0),
            items: vec![item],
            flushed_at: None,
            is_frozen: false,
            messages: Vec::new(),
        }
    }

    fn send(queue: &mut LocalQueue, at: WallTime) {
        let (item, epoch) = (queue.first_open().unwrap(), SessionEpoch(1));
        assert_eq!(core::mem::replace(&mut item.state, LocalState::InFlight), LocalState::Queued);
        let attempt = LocalAttempt { epoch, f_cnt_down: 0, after_f_cnt: None, at, report: None };
        item.attempts.push(attempt);
    }

    #[test]
    fn only_a_confirmed_item_is_repeated_in_class_c() {
        let timeout = Some(Duration::from_secs(30));
        for (confirmed, tries) in [(true, 3), (false, 1)] {
            let mut queue = queue(confirmed);
            for round in 0..tries {
                send(&mut queue, at(round * 30));
                assert!(!queue.time_out(at(round * 30 + 10), timeout));
                assert!(queue.time_out(at(round * 30 + 30), timeout));
            }
            assert_eq!(queue.items[0].state, LocalState::Finished);
        }
    }

    #[test]
    fn an_item_in_flight_neither_expires_nor_is_cancelled() {
        let (mut waiting, mut sent) = (queue(true), queue(true));
        send(&mut sent, at(1));
        sent.cancel(|_| true);
        assert!(waiting.time_out(at(1_000), None) && !sent.time_out(at(1_000), None));
        assert_eq!(waiting.items[0].state, LocalState::Expired);
        assert_eq!(sent.items[0].state, LocalState::InFlight);
    }
}
