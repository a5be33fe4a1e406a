//! The datagrams of gateways that wait for the node's loop, and what happens to too many.
//!
//! | state | begins when | order | goes to the inbox |
//! |---|---|---|---|
//! | normal | the queue is empty | arrival | nothing |
//! | backlog | many have waited 50 ms | gateways in turn; urgent ones first | all after 200 ms |
//! | overload | one has gone to the inbox | newest first | also unconfirmed uplinks after 50 ms |
//!
//! Each gateway is in overload by itself: one that sends little never has to wait that long.
//! Source: Shreedhar and Varghese, "Efficient fair queuing using deficit round robin".

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use bytes::Bytes;
use clock::{Duration, Instant};
use gateway::GatewayKind;
use gateway::semtech::Preview;
use lorawan::GatewayEui;

/// The overload of a gateway is over when nothing of it was deferred for so long.
const OVERLOAD_ENDS_AFTER: Duration = Duration::from_millis(500);
/// A longer wait is a backlog. Under overload it is the longest wait of an unconfirmed frame.
const WAIT_TARGET: Duration = Duration::from_millis(50);
/// The longest wait in a backlog. With the deduplication window and a write, a frame is thus on a
/// disk within half a second.
const WAIT_MAX: Duration = Duration::from_millis(200);
/// A smaller queue is no backlog, however long it has waited. It has about 200 datagrams.
const BACKLOG_BYTES_MIN: usize = 64 << 10;
/// How often the backlog is searched for datagrams that have waited too long.
const SWEEP_EVERY: Duration = Duration::from_millis(10);
/// So many gateways have their turns within [`WAIT_MAX`].
const SHORT_ROUND: usize = 256;
/// Size limit of the queue, in bytes. A gateway with less than [`QUANTUM`] in it is exempt.
const BYTES_MAX: usize = 32 << 20;
/// Bytes of one gateway that are served in each round.
const QUANTUM: usize = 1_024;
/// Memory that a waiting datagram needs beside its content, in bytes.
const OVERHEAD: usize = 128;
/// The index in [`GatewayQueue::classes`].
const NOT_URGENT: usize = 1;

/// A datagram as it has arrived.
#[derive(Clone, Debug)]
pub(crate) struct Datagram {
    pub(crate) listener: u8,
    pub(crate) from: SocketAddr,
    pub(crate) bytes: Bytes,
    /// When it was read.
    pub(crate) at: Instant,
    /// How long it had waited before that, as for a node that boots or is stalled.
    pub(crate) in_socket: Duration,
}

impl Datagram {
    /// Returns the time since it has reached the machine.
    pub(crate) fn age(&self, now: Instant) -> Duration {
        now.since(self.at) + self.in_socket
    }

    const fn cost(&self) -> usize {
        self.bytes.len() + OVERHEAD
    }
}

/// Whose turn a datagram waits for. Anybody can make up EUIs, so the gateways that are not
/// registered have no turn of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Sender {
    Registered(GatewayEui),
    Foreign,
    Unregistered,
}

#[derive(Debug, Default)]
struct GatewayQueue {
    /// The urgent datagrams and the others, each with its number of frames.
    classes: [VecDeque<(Datagram, usize)>; 2],
    bytes: usize,
    deficit: usize,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct DatagramQueue {
    arrived: VecDeque<Datagram>,
    /// The backlog.
    gateways: BTreeMap<Sender, GatewayQueue>,
    round: VecDeque<Sender>,
    bytes: usize,
    swept_at: Instant,
    /// The gateways that are in overload, with the time at which a datagram was last deferred.
    overloaded_at: BTreeMap<Sender, Instant>,
    /// Those that the node has no time for, until [`Self::take_deferred`].
    deferred: Vec<Datagram>,
    /// Datagrams, and the frames in them.
    dropped: (u64, u64),
}

impl DatagramQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.arrived.is_empty() && self.round.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        let backlog = self.gateways.values().flat_map(|queue| &queue.classes);
        self.arrived.len() + backlog.map(VecDeque::len).sum::<usize>()
    }

    /// The inbox can empty the queue again and again, so a backlog lasts as long as an overload.
    pub(crate) fn has_backlog(&self, now: Instant) -> bool {
        !self.round.is_empty() || self.overloaded_at.keys().any(|key| self.is_overloaded(now, *key))
    }

    /// Returns the datagrams that belong into the node's inbox.
    pub(crate) fn take_deferred(&mut self) -> Vec<Datagram> {
        core::mem::take(&mut self.deferred)
    }

    /// Returns how many datagrams and frames were dropped since the last call.
    pub(crate) fn take_dropped(&mut self) -> (u64, u64) {
        core::mem::take(&mut self.dropped)
    }

    pub(crate) fn push(&mut self, datagram: Datagram) {
        self.bytes += datagram.cost();
        self.arrived.push_back(datagram);
    }

    /// Sorts what has arrived into the backlog, if there is one, and defers what has waited too
    /// long. Call it after each run of pushes.
    pub(crate) fn sort(
        &mut self,
        now: Instant,
        kind_of: impl Fn(&Datagram, GatewayEui) -> GatewayKind,
    ) {
        let is_late = self.bytes >= BACKLOG_BYTES_MIN
            && self.arrived.front().is_some_and(|oldest| oldest.age(now) > WAIT_TARGET);
        if !is_late && self.round.is_empty() && self.bytes <= BYTES_MAX {
            return;
        }
        while let Some(datagram) = self.arrived.pop_front() {
            let Preview { gateway, frames, is_urgent } = Preview::of(&datagram.bytes);
            let key =
                gateway.map_or(Sender::Unregistered, |gateway| match kind_of(&datagram, gateway) {
                    GatewayKind::Registered => Sender::Registered(gateway),
                    GatewayKind::Foreign => Sender::Foreign,
                    GatewayKind::Unregistered => Sender::Unregistered,
                });
            let queue = self.gateways.entry(key).or_insert_with(|| {
                self.round.push_back(key);
                GatewayQueue::default()
            });
            if self.bytes > BYTES_MAX && queue.bytes >= QUANTUM {
                self.defer(now, key, datagram, frames);
            } else {
                queue.bytes += datagram.cost();
                queue.classes[usize::from(!is_urgent)].push_back((datagram, frames));
            }
        }
        if now.since(self.swept_at) >= SWEEP_EVERY {
            self.swept_at = now;
            self.overloaded_at.retain(|_, at| now.since(*at) < OVERLOAD_ENDS_AFTER);
            for turn in 0..self.round.len() {
                self.defer_late(now, self.round[turn]);
            }
        }
    }

    /// Returns the next datagram that is not deferred.
    pub(crate) fn pop(&mut self, now: Instant) -> Option<Datagram> {
        let datagram = self.pop_backlog(now).or_else(|| self.arrived.pop_front())?;
        self.bytes -= datagram.cost();
        Some(datagram)
    }

    fn pop_backlog(&mut self, now: Instant) -> Option<Datagram> {
        while let Some(&key) = self.round.front() {
            let is_overloaded = self.is_overloaded(now, key);
            let queue = self.gateways.get_mut(&key)?;
            let Some(class) = queue.classes.iter().position(|class| !class.is_empty()) else {
                self.gateways.remove(&key);
                self.round.pop_front();
                continue;
            };
            let fits = |(it, _): &mut (Datagram, usize)| it.cost() <= queue.deficit;
            // When some will be deferred anyway, the others gain nothing by waiting.
            let next = match is_overloaded && class == NOT_URGENT {
                true => queue.classes[class].pop_back_if(fits),
                false => queue.classes[class].pop_front_if(fits),
            };
            if let Some((datagram, _)) = next {
                queue.deficit -= datagram.cost();
                queue.bytes -= datagram.cost();
                return Some(datagram);
            }
            queue.deficit += QUANTUM;
            self.round.rotate_left(1);
        }
        None
    }

    fn is_overloaded(&self, now: Instant, key: Sender) -> bool {
        self.overloaded_at.get(&key).is_some_and(|at| now.since(*at) < OVERLOAD_ENDS_AFTER)
    }

    fn defer_late(&mut self, now: Instant, key: Sender) {
        // Its next turn takes all that it has, which is quicker than the inbox.
        if self.round.len() <= SHORT_ROUND && self.gateways[&key].bytes <= QUANTUM {
            return;
        }
        let limits = [WAIT_MAX, if self.is_overloaded(now, key) { WAIT_TARGET } else { WAIT_MAX }];
        for (class, limit) in limits.into_iter().enumerate() {
            while let Some(queue) = self.gateways.get_mut(&key)
                && let Some((late, frames)) =
                    queue.classes[class].pop_front_if(|(it, _)| it.age(now) > limit)
            {
                queue.bytes -= late.cost();
                self.defer(now, key, late, frames);
            }
        }
    }

    fn defer(&mut self, now: Instant, key: Sender, datagram: Datagram, frames: usize) {
        self.bytes -= datagram.cost();
        self.overloaded_at.insert(key, now);
        // The frames of an unregistered gateway would only be refused later.
        if key == Sender::Unregistered || frames == 0 {
            self.dropped = (self.dropped.0 + 1, self.dropped.1 + frames as u64);
        } else {
            self.deferred.push(datagram);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNCONFIRMED: char = 'Q';
    const CONFIRMED: char = 'g';

    fn datagram(gateway: u8, first: char, at: Instant) -> Datagram {
        let json = format!(r#"{{"rxpk":[{{"data":"{first}AAA"}}]}}"#);
        let bytes = [&[2, 0, 0, 0][..], &[gateway; 8], json.as_bytes()].concat().into();
        let from = ([192, 0, 2, 1], 1_700).into();
        Datagram { listener: 0, from, bytes, at, in_socket: Duration::ZERO }
    }

    /// The waits of what was served, in milliseconds, by gateway and urgency.
    type Waits = BTreeMap<(u8, bool), Vec<u128>>;

    /// Serves ten datagrams in each of so many milliseconds. Also returns how many are not.
    fn run(millis: u64, arrivals: impl Fn(u64) -> Vec<(u8, char)>) -> (Waits, u64) {
        let (mut queue, mut waits) = (DatagramQueue::default(), Waits::new());
        for (millis, now) in (0..millis).map(|millis| (millis, Instant::from_millis(millis))) {
            for (gateway, first) in arrivals(millis) {
                queue.push(datagram(gateway, first, now));
            }
            queue.sort(now, |_, gateway| match gateway.to_be_bytes()[0] {
                ..100 => GatewayKind::Registered,
                _ => GatewayKind::Unregistered,
            });
            assert!(queue.bytes < BYTES_MAX + 100 * 2 * QUANTUM);
            for served in core::iter::from_fn(|| queue.pop(now)).take(10) {
                let key = (served.bytes[4], Preview::of(&served.bytes).is_urgent);
                waits.entry(key).or_default().push(now.since(served.at).as_millis());
            }
        }
        (waits, queue.take_dropped().1 + queue.take_deferred().len() as u64)
    }

    #[test]
    fn no_datagram_of_a_burst_or_a_slight_overload_stays_in_memory_for_long() {
        let burst = |millis: u64| if millis == 700 { 30_000 } else { usize::from(millis < 5_000) };
        let slight = |millis: u64| if millis < 5_000 { 11 } else { 0 };
        for (count, sum) in [(burst as fn(u64) -> usize, 34_999_u64), (slight, 55_000)] {
            for kind in [UNCONFIRMED, CONFIRMED] {
                let (waits, deferred) = run(6_000, |millis| vec![(1, kind); count(millis)]);
                let waits = &waits[&(1, kind == CONFIRMED)];
                assert_eq!(waits.len() as u64 + deferred, sum);
                assert!(waits.iter().all(|wait| *wait <= (WAIT_MAX + SWEEP_EVERY).as_millis()));
            }
        }
    }

    #[test]
    fn three_seconds_of_overload_delay_no_later_frame() {
        let count = |millis| if millis < 3_000 { 20 } else { 1 };
        let gateway = |millis| if millis < 5_000 { 1 } else { 2 };
        let (waits, deferred) = run(9_000, |at| vec![(gateway(at), UNCONFIRMED); count(at)]);
        assert_eq!(waits[&(1, false)].len() as u64 + deferred, 62_000);
        assert!(waits[&(2, false)].iter().all(|wait| *wait == 0));
    }

    #[test]
    fn under_overload_the_rest_is_in_time_confirmed_frames_go_first_and_drops_are_counted() {
        let mixed = || (0..40).map(|n| (1 + n % 8, if n == 0 { CONFIRMED } else { UNCONFIRMED }));
        let (waits, dropped) = run(20_000, |at| mixed().filter(|_| at < 8_000).collect());
        let served: usize = waits.values().map(Vec::len).sum();
        assert!(served >= 80_000 && served as u64 + dropped == 320_000, "{served} + {dropped}");
        assert_eq!(waits[&(1, true)].len(), 8_000);
        assert!(waits[&(3, false)][2_500..9_000].iter().all(|wait| *wait <= 5));
    }

    #[test]
    fn a_stall_during_a_flood_costs_a_quiet_gateway_nothing() {
        let mut queue = DatagramQueue::default();
        let mut quiet = 0;
        for (millis, now) in (0..4_000).map(|millis| (millis, Instant::from_millis(millis))) {
            (0..40).for_each(|_| queue.push(datagram(1, UNCONFIRMED, now)));
            if millis % 100 == 0 {
                queue.push(datagram(2, UNCONFIRMED, now));
            }
            queue.sort(now, |_, _| GatewayKind::Registered);
            let served = core::iter::from_fn(|| queue.pop(now));
            let served = served.take(if millis % 400 < 80 { 0 } else { 10 });
            quiet += served.filter(|it| it.bytes[4] == 2).count();
        }
        assert!(!queue.take_deferred().is_empty());
        assert_eq!(quiet, 40);
    }

    #[test]
    fn a_flood_of_one_gateway_or_of_unknown_ones_takes_nothing_from_the_others() {
        for flood in [vec![(1, CONFIRMED); 400], (100..=255).map(|n| (n, CONFIRMED)).collect()] {
            let (waits, dropped) = run(3_000, |_| [&[(2, UNCONFIRMED)], &flood[..]].concat());
            assert!(dropped > 0 && waits[&(2, false)].len() > 2_990);
            assert!(waits[&(2, false)].iter().all(|wait| *wait < 100));
        }
    }
}
