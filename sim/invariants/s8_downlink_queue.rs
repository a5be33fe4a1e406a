//! S8, downlink queue: a device receives its queued downlinks in queue order, and receives each
//! downlink at most once. A device never receives a cancelled downlink.
//!
//! The checker records every request that enqueues or cancels a downlink. The checker also watches
//! which downlinks the nodes send and which downlinks reach the devices. It verifies the following
//! rules:
//!
//! * Every application payload that a node sends to a device must have been queued for that device.
//!   The server itself queues those on ports 200 to 202, for devices that take firmware updates.
//! * All transmissions of a queued downlink have the same frame counter. A node is allowed to
//!   resend an identical downlink in RX2, through another gateway, or in response to a
//!   retransmitted uplink. If a queued downlink is lost, the server does not resend it with a new
//!   frame counter. Only a confirmed downlink is sent again: up to three times in all in class B
//!   or C, and in class A as often as its profile says.
//!   A frame that all its gateways have refused was never sent, and does not count.
//! * Downlinks are sent in the order in which clients enqueued them. If two enqueue requests
//!   overlapped in time, their downlinks are allowed to be sent in either order. An enqueue request
//!   that got no response might have taken effect at any time. If an enqueue request got no
//!   response, its downlink is therefore allowed to be sent after downlinks that were enqueued
//!   later.
//! * Nodes never send a cancelled downlink. Nodes never send a downlink that the server has refused
//!   to enqueue.
//! * A downlink that leaves the queue ends in a `txack`, `ack` or `log` event, unless a user has
//!   removed it. An `ack` event says `acknowledged` only if the device has taken the downlink.
//!   With `skipFCntCheck`, an old uplink that was accepted again or late can say so, too.
//! * A local downlink is written to disk before it is answered, and again before it is sent. It
//!   reaches the log, and has one outcome. Its order holds among the downlinks of its node.
//!
//! The order is that of the sessions and frame counters, because a device takes no frame that a
//! higher one has overtaken.
//!
//! Source: `api/proto/api/device.proto` of repository chirpstack/chirpstack.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use lorawan::{DevAddr, DevEui, TxStatus};
use scenario::Capabilities;

use super::local_items::LocalItems;
use super::old_uplinks::OldUplinks;
use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{CallOutcome, DeviceFact, Fact, Observation, Permits, PullRespId};

/// A confirmed item in class B or C is repeated after its timeout.
const CLASS_C_TRIES_MAX: usize = 3;

/// An item, and a frame counter under which it is sent.
type Try = ((DevEui, Bytes), (DevAddr, u32));

/// A device's queue in the log, or on one node.
type Queue = (DevEui, Option<String>);

#[derive(Clone, Debug, Default)]
struct Item {
    /// The time at which the enqueue request was issued.
    since: Duration,
    /// The completion time and the result of the enqueue request. `None` while the request is
    /// pending.
    ended: Option<(Duration, CallOutcome)>,
    cancelled: bool,
    confirmed: bool,
    f_cnts: BTreeSet<(DevAddr, u32)>,
    /// How often the device has taken it since it last lost its memory.
    arrived: usize,
    has_arrived: bool,
    /// The node that has answered that the item is queued.
    node: Option<String>,
}

/// Checks that queued downlinks arrive in order, and at most once (invariant S8).
#[derive(Debug, Default)]
pub struct DownlinkQueue {
    class_c: bool,
    confirmed_retries: usize,
    old_uplinks: OldUplinks,
    capabilities: BTreeMap<DevEui, Capabilities>,
    items: BTreeMap<(DevEui, Bytes), Item>,
    /// For each queue, the most recently queued downlink that has been sent. Each map value holds
    /// the time at which that downlink was enqueued, followed by its DevAddr and frame counter.
    latest: BTreeMap<Queue, (Duration, (DevAddr, u32))>,
    /// The addresses of each device's sessions, in the order of their first uplinks.
    sessions: BTreeMap<DevEui, Vec<DevAddr>>,
    /// The requests for items that no gateway has refused, each with whether it was accepted.
    requests: BTreeMap<PullRespId, (Try, bool)>,
    /// The requests that were refused. The gateway can still accept a copy of their datagram.
    refused: BTreeMap<PullRespId, Try>,
    local: LocalItems,
    cases: Cases,
}

impl DownlinkQueue {
    fn requested(
        &mut self,
        (device, payload): (DevEui, Bytes),
        confirmed: bool,
        at: Duration,
    ) -> Option<String> {
        let item = Item { since: at, confirmed, ..Item::default() };
        let before = self.items.insert((device, payload.clone()), item);
        before.map(|_| format!("the workload queued {payload:02x?} for {device} twice"))
    }

    fn queued(
        &mut self,
        device: DevEui,
        payload: &Bytes,
        ended: (Duration, CallOutcome),
    ) -> Option<String> {
        let item = self.items.get_mut(&(device, payload.clone()))?;
        item.ended = Some(ended);
        let refused = ended.1 == CallOutcome::Refused && !item.f_cnts.is_empty();
        refused.then(|| format!("{payload:02x?} for {device} was refused, but has been sent"))
    }

    fn cancelled(&mut self, device: DevEui, payload: &Bytes) -> Option<String> {
        let item = self.items.get_mut(&(device, payload.clone()))?;
        item.cancelled = true;
        let sent = item.f_cnts.first().copied();
        sent.map(|f_cnt| format!("{payload:02x?} for {device} cancelled, but sent as {f_cnt:?}"))
    }

    fn sent(&mut self, device: DevEui, payload: &Bytes, f_cnt: (DevAddr, u32)) -> Option<String> {
        let Some(item) = self.items.get_mut(&(device, payload.clone())) else {
            return Some(format!("phantom: no client queued {payload:02x?} for {device}"));
        };
        let first = item.f_cnts.is_empty();
        if !item.f_cnts.insert(f_cnt) {
            return None;
        }
        let keeper = self.local.keeper(device, payload);
        if keeper.is_none() && item.node.is_some() {
            // An item of the log must not overtake the local ones of the node that took it.
            let own = (item.since, f_cnt);
            let latest = self.latest.entry((device, item.node.clone())).or_insert(own);
            *latest = own.max(*latest);
        }
        let latest = self.latest.entry((device, keeper)).or_insert((item.since, f_cnt));
        let sessions = self.sessions.entry(device).or_default();
        let place = |(dev_addr, f_cnt): (DevAddr, u32)| {
            sessions.iter().position(|one| *one == dev_addr).map(|session| (session, f_cnt))
        };
        let is_lower = f_cnt.0 == latest.1.0 && f_cnt.1 < latest.1.1
            || place(f_cnt).zip(place(latest.1)).is_some_and(|(own, latest)| own < latest);
        let is_older = |(at, answer)| answer == CallOutcome::Done && at < latest.0;
        let is_behind = first && item.ended.is_some_and(is_older);
        let overtaken = is_behind && !is_lower;
        self.cases.judge(Rule::QueueItems);
        if item.since > latest.0 {
            *latest = (item.since, f_cnt);
        }
        let what = format!("{payload:02x?} for {device}, sent as {f_cnt:?},");
        let repeats = self.class_c
            || self.capabilities.get(&device).is_some_and(|can| can.class_b || can.class_c);
        let tries_max = match (item.confirmed, repeats) {
            (false, _) => 1,
            (true, false) => 1 + self.confirmed_retries,
            (true, true) => CLASS_C_TRIES_MAX,
        };
        if item.f_cnts.len() > tries_max {
            return Some(format!("{what} was sent before: {:?}", item.f_cnts));
        }
        if item.cancelled {
            return Some(format!("{what} had been cancelled"));
        }
        if item.ended.is_some_and(|(_, answer)| answer == CallOutcome::Refused) {
            return Some(format!("{what} had been refused"));
        }
        overtaken.then(|| format!("{what} was queued before an item that went before it"))
    }

    fn answered(&mut self, request: &PullRespId, status: TxStatus) {
        if status == TxStatus::Ok
            && let Some(tried) = self.refused.remove(request)
        {
            self.items.entry(tried.0.clone()).or_default().f_cnts.insert(tried.1);
            self.requests.insert(request.clone(), (tried, true));
        }
        let Some((tried, is_accepted)) = self.requests.remove(request) else { return };
        if is_accepted || status == TxStatus::Ok {
            self.requests.insert(request.clone(), (tried, true));
            return;
        }
        self.refused.insert(request.clone(), tried.clone());
        if self.requests.values().all(|(other, _)| *other != tried)
            && let Some(item) = self.items.get_mut(&tried.0)
        {
            item.f_cnts.remove(&tried.1);
        }
    }

    fn arrived(&mut self, device: DevEui, payload: &Bytes) -> Option<String> {
        let item = self.items.get_mut(&(device, payload.clone()));
        let Some(item) = item.filter(|item| !item.f_cnts.is_empty()) else {
            return Some(format!("phantom: {payload:02x?} reached {device} and was never sent"));
        };
        (item.arrived, item.has_arrived) = (item.arrived + 1, true);
        let (arrived, tries) = (item.arrived, item.f_cnts.len());
        let text = || format!("{payload:02x?} reached {device} {arrived} times, sent {tries}");
        (arrived > tries).then(text)
    }

    fn audited(&self, permits: &Permits) -> Option<String> {
        if let Some((device, id)) = permits.vanished_items.first() {
            let count = permits.vanished_items.len();
            return Some(format!(
                "{count} items left their queue without an event, such as {id} of {device}"
            ));
        }
        let is_untrue = |key: &&_| self.items.get(*key).is_some_and(|item| !item.has_arrived);
        let all = permits.acknowledged_items.iter();
        let (device, payload) =
            all.filter(|key| !self.old_uplinks.has_passed_for_new(key.0)).find(is_untrue)?;
        Some(format!("{payload:02x?} counts as acknowledged, and has never reached {device}"))
    }

    /// Records that a device has rebooted and lost its stored state. A device that has lost its
    /// state might accept an old downlink a second time.
    fn forgotten(&mut self, device: DevEui) {
        let of_device = (device, Bytes::new())..;
        let items = self.items.range_mut(of_device).take_while(|((whose, _), _)| *whose == device);
        items.for_each(|(_, item)| item.arrived = 0);
    }
}

impl Invariant for DownlinkQueue {
    fn name(&self) -> &'static str {
        "S8"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.old_uplinks.observe(&seen.fact);
        // Tokens repeat, so a new request ends the one that had its token.
        if let Fact::DownlinkSent { how, .. }
        | Fact::JoinAcceptSent { how, .. }
        | Fact::MulticastSent(how, _)
        | Fact::VisitorDownlinkSent(how, _) = &seen.fact
        {
            self.refused.remove(&how.id());
        }
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        let wrong = match &seen.fact {
            Fact::Begins(setting) => {
                self.class_c = setting.class_c;
                self.confirmed_retries = setting.confirmed_retries.into();
                None
            }
            Fact::EnqueueRequested { device, payload, confirmed } => {
                self.requested((*device, payload.clone()), *confirmed, seen.at)
            }
            Fact::Queued { node, device, payload, outcome: answer, .. } => {
                if let Some(item) = self.items.get_mut(&(*device, payload.clone())) {
                    item.node = (*answer == CallOutcome::Done).then(|| node.clone());
                }
                self.queued(*device, payload, (seen.at, *answer))
            }
            Fact::Cancelled { device, payload, outcome: CallOutcome::Done } => {
                self.cancelled(*device, payload)
            }
            Fact::Device(device, DeviceFact::Registered(can)) => {
                self.capabilities.insert(*device, *can);
                None
            }
            Fact::DownlinkSent { device, payload: Some((200..=202, _)), .. }
                if self.capabilities.get(device).is_some_and(|can| can.fuota) =>
            {
                None
            }
            Fact::TxAcked { pull_resp, status } => {
                self.answered(pull_resp, *status);
                None
            }
            Fact::DownlinkSent {
                how,
                device,
                dev_addr,
                f_cnt,
                payload: Some((_, payload)),
                ..
            } => {
                let tried = ((*device, payload.clone()), (*dev_addr, *f_cnt));
                self.requests.insert(how.id(), (tried, false));
                self.sent(*device, payload, (*dev_addr, *f_cnt))
            }
            Fact::UplinkSent { reading, .. } => {
                let sessions = self.sessions.entry(reading.device).or_default();
                if !sessions.contains(&reading.dev_addr) {
                    sessions.push(reading.dev_addr);
                }
                None
            }
            Fact::Arrived { device, payload } => self.arrived(*device, payload),
            Fact::Audited(permits) => self.audited(permits),
            Fact::Rebooted { device, memory_lost: true } => {
                self.forgotten(*device);
                None
            }
            _ => None,
        };
        let wrong = wrong.into_iter().chain(self.local.observe(&seen.fact));
        wrong.map(|text| violation("S8", seen, text)).collect()
    }

    fn waiting(&self, core: &[String]) -> Option<String> {
        self.local.waiting(core)
    }

    fn closing(&self) -> Option<String> {
        let done = |item: &&Item| item.ended.is_some_and(|(_, answer)| answer == CallOutcome::Done);
        let sent = self.items.values().filter(|item| !item.f_cnts.is_empty()).count();
        let cancelled = self.items.values().filter(|item| item.cancelled).count();
        let waits = |item: &&Item| item.f_cnts.is_empty() && !item.cancelled;
        let left = self.items.values().filter(done).filter(waits).count();
        let requested = self.items.len();
        Some(format!(
            "{requested} downlinks requested: {sent} sent, {cancelled} cancelled, {left} queued \
             and never sent"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{device, downlink, judge, transmission, uplink_sent};
    use super::*;
    use crate::oracle::Reading;

    const A: &[u8] = b"item a";
    const B: &[u8] = b"item b";

    fn payload(bytes: &'static [u8]) -> Bytes {
        Bytes::from_static(bytes)
    }

    fn requested(bytes: &'static [u8]) -> Fact {
        Fact::EnqueueRequested { device: device(1), payload: payload(bytes), confirmed: false }
    }

    fn queued(bytes: &'static [u8], answer: CallOutcome) -> Fact {
        let (confirmed, since) = (false, Duration::ZERO);
        Fact::Queued {
            node: "n1".to_owned(),
            device: device(1),
            payload: payload(bytes),
            confirmed,
            since,
            outcome: answer,
        }
    }

    fn cancelled(bytes: &'static [u8], answer: CallOutcome) -> Fact {
        Fact::Cancelled { device: device(1), payload: payload(bytes), outcome: answer }
    }

    fn sent(f_cnt: u32, bytes: &'static [u8]) -> Fact {
        downlink(f_cnt, Some(bytes))
    }

    fn arrived(bytes: &'static [u8]) -> Fact {
        Fact::Arrived { device: device(1), payload: payload(bytes) }
    }

    fn found(history: impl IntoIterator<Item = Fact>) -> Vec<String> {
        judge(&mut DownlinkQueue::default(), history)
    }

    #[test]
    fn an_item_gets_a_second_counter_only_after_a_refusal() {
        let (ok, refused) = (TxStatus::Ok, TxStatus::CollisionPacket);
        let cases =
            [(&[refused][..], 0), (&[], 1), (&[ok], 1), (&[ok, refused], 1), (&[refused, ok], 1)];
        for (answers, wrong) in cases {
            let mut first = downlink(0, Some(b"a"));
            let Fact::DownlinkSent { how, device, .. } = &mut first else { panic!() };
            how.gps = Some(clock::GpsTime::default());
            let asked =
                Fact::EnqueueRequested { device: *device, payload: "a".into(), confirmed: false };
            let answers = answers
                .iter()
                .map(|&status| Fact::TxAcked { pull_resp: transmission().id(), status });
            let facts = [asked, first].into_iter().chain(answers).chain([downlink(1, Some(b"a"))]);
            assert_eq!(judge(&mut DownlinkQueue::default(), facts).len(), wrong);
        }
    }

    #[test]
    fn items_in_order_copies_and_unknown_outcomes_pass() {
        use CallOutcome::{Done, Refused, Unknown};
        let in_order = [
            requested(A),
            queued(A, Done),
            requested(B),
            queued(B, Unknown),
            sent(1, A),
            sent(1, A),
            arrived(A),
            cancelled(A, Refused),
            sent(2, B),
            arrived(B),
        ];
        assert!(found(in_order).is_empty());
        // If two enqueue requests overlap in time, either downlink is allowed to be sent first. A
        // request that got no response might take effect at any time, so its downlink has no fixed
        // place in the queue.
        let overlapping =
            [requested(A), requested(B), queued(A, Done), queued(B, Done), sent(1, B), sent(2, A)];
        assert!(found(overlapping).is_empty());
        let unknown = [
            requested(A),
            queued(A, Unknown),
            requested(B),
            queued(B, Done),
            sent(1, B),
            sent(2, A),
        ];
        assert!(found(unknown).is_empty());
        let withdrawn = [requested(A), queued(A, Done), cancelled(A, Done)];
        assert!(found(withdrawn).is_empty());
        // The node sends the downlink before it responds to the enqueue request.
        assert!(found([requested(A), sent(1, A), arrived(A), queued(A, Done)]).is_empty());
        let forgets = Fact::Rebooted { device: device(1), memory_lost: true };
        assert!(found([requested(A), sent(1, A), arrived(A), forgets, arrived(A)]).is_empty());
    }

    #[test]
    fn an_item_may_be_sent_late_only_in_an_earlier_session() {
        let in_session = |mut fact: Fact, address: u32| {
            if let Fact::DownlinkSent { dev_addr, .. }
            | Fact::UplinkSent { reading: Reading { dev_addr, .. }, .. } = &mut fact
            {
                *dev_addr = DevAddr::from_u32(address);
            }
            fact
        };
        let turned = |of_a: u32, of_b: u32| {
            let uplinks = [1, 2].map(|address| in_session(uplink_sent(0, "x"), address));
            let done = CallOutcome::Done;
            let queue = [requested(A), queued(A, done), requested(B), queued(B, done)];
            let sends = [in_session(sent(0, B), of_b), in_session(sent(9, A), of_a)];
            found(uplinks.into_iter().chain(queue).chain(sends))
        };
        assert!(turned(1, 2).is_empty());
        assert!(turned(2, 1)[0].contains("was queued before"));
    }

    #[test]
    fn a_second_f_cnt_a_second_arrival_and_phantoms_are_caught() {
        assert_eq!(found([requested(A), sent(1, A), sent(2, A)]).len(), 1);
        assert_eq!(found([requested(A), sent(1, A), arrived(A), arrived(A)]).len(), 1);
        assert_eq!(found([sent(1, A)]).len(), 1);
        assert_eq!(found([requested(A), arrived(A)]).len(), 1);
        assert_eq!(found([uplink_sent(1, "x"), requested(A), sent(1, B)]).len(), 1);
    }

    #[test]
    fn what_was_refused_or_cancelled_must_not_be_sent() {
        use CallOutcome::{Done, Refused};
        assert_eq!(found([requested(A), queued(A, Refused), sent(1, A)]).len(), 1);
        assert_eq!(found([requested(A), sent(1, A), queued(A, Refused)]).len(), 1);
        assert_eq!(found([requested(A), queued(A, Done), cancelled(A, Done), sent(1, A)]).len(), 1);
        assert_eq!(found([requested(A), queued(A, Done), sent(1, A), cancelled(A, Done)]).len(), 1);
    }

    #[test]
    fn an_item_that_leaves_late_under_the_lower_f_cnt_overtakes_nothing() {
        use CallOutcome::Done;
        let late =
            [requested(A), queued(A, Done), requested(B), queued(B, Done), sent(2, B), sent(1, A)];
        assert_eq!(found(late), Vec::<String>::new());
    }

    #[test]
    fn an_item_that_overtakes_is_caught() {
        use CallOutcome::{Done, Unknown};
        for answer in [Done, Unknown] {
            let overtakes = [
                requested(A),
                queued(A, Done),
                requested(B),
                queued(B, answer),
                sent(1, B),
                sent(2, A),
            ];
            assert_eq!(found(overtakes).len(), 1, "{answer:?}");
        }
    }

    #[test]
    fn an_item_without_an_event_is_caught() {
        let vanished_items = vec![(device(1), "an id".to_owned())];
        assert_eq!(
            found([Fact::Audited(Permits { vanished_items, ..Permits::default() })]).len(),
            1
        );
        assert!(found([Fact::Audited(Permits::default())]).is_empty());
    }

    #[test]
    fn an_acknowledgement_of_what_has_not_arrived_is_caught() {
        let acknowledged_items = vec![(device(1), payload(A))];
        let audited = Fact::Audited(Permits { acknowledged_items, ..Permits::default() });
        assert_eq!(found([requested(A), sent(1, A), audited.clone()]).len(), 1);
        assert!(found([requested(A), sent(1, A), arrived(A), audited]).is_empty());
    }

    #[test]
    fn what_was_never_sent_is_reported_and_no_violation() {
        let mut queue = DownlinkQueue::default();
        let history = [
            requested(A),
            queued(A, CallOutcome::Done),
            requested(B),
            queued(B, CallOutcome::Unknown),
        ];
        assert!(judge(&mut queue, history).is_empty());
        let words = queue.closing().unwrap();
        assert!(words.contains("2 downlinks requested: 0 sent") && words.contains("1 queued and"));
    }
}
