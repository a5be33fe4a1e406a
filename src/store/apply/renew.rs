//! Turns a state into the start of a new cluster, after a restore or after the loss of a majority.
//!
//! The old cluster may have continued after the state was saved. The new cluster cannot know how
//! many downlinks the old cluster has sent since then. LoRaWAN encrypts each downlink with its
//! counter value. The new cluster must therefore not repeat a value of the old cluster, and skips
//! many downlink counter values. No log entry calls [`State::renew`]. The renewed state becomes the
//! first snapshot of the new cluster.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, WallTime};
use imbl::OrdMap;
use lorawan::{DevEui, JoinNonce};
use mac::transition::raise_next;
use mac::{DeviceSession, DownlinkCounter, MacVersion, NodeId};
use sabotage::Bug;

use super::members::ADMITTED_ABOVE;
use super::{Applied, Decision};
use crate::limits::{CLOCKS_LEVEL, FEATURE_LEVEL};
use crate::model::Device;
use crate::state::{Cluster, Parent, RetiredNumbers};
use crate::{Event, EventRow, Id, Member, Reply, State};

/// Minimum number of values that each downlink counter skips. A device that got more downlinks than
/// this without a record must join again.
pub const SKIPPED_MIN: u32 = 4_096;
/// Number of JoinNonces that the new cluster skips for each device.
const JOIN_NONCES_SKIPPED: u32 = 4_096;
/// The first JoinNonce that does not fit into 24 bits. A device can no longer join when its next
/// JoinNonce has this value.
const JOIN_NONCE_END: u32 = 0x100_0000;
/// Minimum increase of the downlink counter at which a device before LoRaWAN 1.0.4 may refuse a
/// downlink. Source: LoRaWAN 1.0.3 §4.3.1.5, MAX_FCNT_GAP.
const GAP_MAX: u32 = 16_384;
/// The feature level from which a cluster can name its parent.
const PARENT_LEVEL: u32 = 5;
const HOUR_MICROS: u128 = 3_600_000_000;
/// A device may get a downlink this often although its recent traffic does not show it.
const UNSEEN_EVERY: Duration = Duration::from_secs(600);
/// A device may join this often.
const JOIN_EVERY: Duration = Duration::from_secs(60);
/// Maximum age of a saved state whose device sessions can continue. After a longer time, the old
/// cluster may have used too many downlink counter values.
pub const SAVED_AGE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

/// The recent uplinks of each device, counted in the event log. The server sends at most one new
/// downlink for each uplink. The number of uplinks therefore limits the number of used downlink
/// counter values.
#[derive(Clone, Debug, Default)]
pub struct Usage {
    uplinks: BTreeMap<DevEui, u32>,
    /// Times of the earliest and the latest counted uplink.
    span: Option<(WallTime, WallTime)>,
}

impl Usage {
    /// Counts the event row if it contains an uplink.
    pub fn note(&mut self, row: &EventRow) {
        if !matches!(row.event, Event::Up(_)) {
            return;
        }
        let uplinks = self.uplinks.entry(row.device.dev_eui).or_default();
        *uplinks = uplinks.saturating_add(1);
        let (first, last) = self.span.unwrap_or((row.time, row.time));
        self.span = Some((first.min(row.time), last.max(row.time)));
    }

    /// Returns whether no uplink was counted.
    pub const fn is_empty(&self) -> bool {
        self.span.is_none()
    }

    /// Returns the expected number of uplinks from a device in the time `elapsed`, at its recent
    /// rate.
    fn expected(&self, dev_eui: DevEui, elapsed: Duration) -> u128 {
        let (Some((first, last)), Some(uplinks)) = (self.span, self.uplinks.get(&dev_eui)) else {
            return 0;
        };
        // An event log of less than a minute says little about the rate.
        let span = last.since(first).max(Duration::from_secs(60));
        (u128::from(*uplinks) * elapsed.as_micros()).div_ceil(span.as_micros())
    }
}

/// The information that a new cluster needs to start from a saved state.
#[derive(Clone, Debug, Default)]
pub struct Renewal {
    /// Identifier of the new cluster, a random value.
    pub cluster: Id,
    /// Time since the state was saved. The old cluster may have served devices during this time.
    pub elapsed: Duration,
    /// The recent traffic of the devices.
    pub usage: Usage,
    /// The lowest sequence number from which on no event row is missing. If all rows are missing,
    /// use any number above the last row.
    pub first_event: u64,
    /// Index of the last entry in the old log. Not every log entry contains a command, so the state
    /// may end at a lower index.
    pub log_end: u64,
    /// Whether all devices must activate again. Devices that join over the air then lose their
    /// sessions. Personalised (ABP) devices can still send uplinks, but get no downlinks.
    pub end_sessions: bool,
}

/// The changes that [`State::renew`] has made.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Renewed {
    /// Number of devices that must join again, because their sessions have ended.
    pub ended: usize,
    /// Number of personalised (ABP) devices that get no downlinks until they have new keys.
    pub muted: usize,
    /// Devices that may refuse downlinks until they join again. The new cluster has skipped too
    /// many downlink counter values for these devices.
    pub far: Vec<DevEui>,
    /// Number of downlinks in the queues of all devices. The old cluster may have already sent some
    /// of these downlinks.
    pub queued: usize,
    /// New event rows, which the caller must store.
    pub rows: Vec<EventRow>,
}

impl State {
    /// Turns this state into the start of a new cluster with one node. The node gets a raft id that
    /// no node of the old cluster has had. Links between old members therefore cannot mistake the
    /// node for an old member.
    ///
    /// * The new cluster has no other members. No node holds downlink counter values or connections
    ///   of MQTT clients.
    /// * Users, API keys, MQTT accounts and queues stay.
    /// * Returns `None` without any change if the state belongs to no cluster.
    pub fn renew(&mut self, renewal: &Renewal) -> Option<Renewed> {
        let Cluster { id, name, .. } = self.core.cluster.take()?;
        let nodes = self.live_members().map(|(_, member)| member.plate.clone()).collect();
        let parent = Some(Parent { id, nodes });
        self.core.cluster = Some(Cluster { id: renewal.cluster, name, parent });
        self.core.feature_level = self.core.feature_level.max(PARENT_LEVEL);
        let booted_at = self.time();
        let member = Member { feature_level: FEATURE_LEVEL, booted_at, ..Member::default() };
        let log_end = renewal.log_end.max(self.core.applied);
        // The next log entry starts the new leader's term, so no other member can get this raft id.
        self.members = OrdMap::unit(NodeId(ADMITTED_ABOVE + log_end + 1), member);
        // No repeated request from the old cluster can reach the new cluster.
        self.replies = OrdMap::new();
        self.index.replies = OrdMap::new();
        self.events.forget_below(renewal.first_event);
        let mut applied = Applied::default();
        let connected: BTreeSet<NodeId> =
            self.client_sessions.values().filter_map(|session| session.node).collect();
        for node in connected {
            self.disconnect_clients_of(node, &mut applied);
        }
        self.wills.clear();
        self.index.will_bytes = 0;
        let mut renewed = Renewed::default();
        let devices: Vec<DevEui> = self.devices.keys().copied().collect();
        for dev_eui in devices {
            self.renew_device(dev_eui, renewal, &mut renewed, &mut applied);
        }
        self.renew_retired(renewal.end_sessions);
        self.core.join_nonce_floor = later(self.core.join_nonce_floor, renewal.elapsed);
        renewed.rows = applied.rows;
        Some(renewed)
    }

    fn renew_device(
        &mut self,
        dev_eui: DevEui,
        renewal: &Renewal,
        renewed: &mut Renewed,
        applied: &mut Applied,
    ) {
        let Renewal { elapsed, end_sessions, .. } = *renewal;
        let expected = renewal.usage.expected(dev_eui, elapsed);
        let joined = self.change_device(dev_eui, |device| {
            if end_sessions {
                device.pending_session = None;
            }
            device.skip_numbers(expected, elapsed, end_sessions);
            device.session.as_ref().is_some_and(|session| !session.abp)
        });
        if end_sessions && joined == Some(true) {
            // The device has a session, so the deactivation cannot fail.
            let _ = self.deactivate(dev_eui, applied);
            renewed.ended += 1;
        }
        let Some(device) = self.device(dev_eui) else { return };
        renewed.queued += device.queue.len();
        match &device.session {
            Some(_) if end_sessions => renewed.muted += 1,
            Some(session) if is_far(session) => renewed.far.push(dev_eui),
            Some(_) | None => {}
        }
    }

    /// Skips values of all devices, unless that was done for this copy or a newer one.
    pub(super) fn skip_numbers(&mut self, copied_at: WallTime) -> Decision {
        if self.core.feature_level < CLOCKS_LEVEL {
            return Err(crate::levels::lacking(CLOCKS_LEVEL));
        }
        if self.core.copied_at >= Some(copied_at) {
            return Ok(Reply::Done);
        }
        self.core.copied_at = Some(copied_at);
        let elapsed = self.core.now.since(copied_at);
        for dev_eui in self.devices.keys().copied().collect::<Vec<_>>() {
            self.change_device(dev_eui, |device| device.skip_numbers(0, elapsed, false));
        }
        self.renew_retired(false);
        self.core.join_nonce_floor = later(self.core.join_nonce_floor, elapsed);
        Ok(Reply::Done)
    }

    /// Skips downlink counter values of ended sessions, because an operator may activate a device
    /// with old keys.
    fn renew_retired(&mut self, end_sessions: bool) {
        let by = if end_sessions { u32::MAX } else { SKIPPED_MIN };
        let raised = |numbers: &RetiredNumbers| RetiredNumbers {
            n_next: numbers.n_next.saturating_add(by),
            a_next: numbers.a_next.saturating_add(by),
            ..*numbers
        };
        self.retired = self.retired.iter().map(|(key, one)| (*key, raised(one))).collect();
    }
}

impl Device {
    /// Skips downlink counter values and JoinNonces that may have been used since the state was
    /// saved.
    ///
    /// * `expected`: expected number of uplinks since then.
    /// * `mutes`: whether personalised devices get no more downlinks.
    fn skip_numbers(&mut self, expected: u128, elapsed: Duration, mutes: bool) {
        (self.last_home, self.last_reply, self.earlier_replies) = (None, None, None);
        if let Some(keys) = &mut self.keys {
            keys.next_join_nonce = later(keys.next_join_nonce, elapsed);
        }
        for session in [&mut self.session, &mut self.pending_session].into_iter().flatten() {
            let mute = mutes && session.abp;
            let by = if mute { u32::MAX } else { numbers_to_skip(session, expected, elapsed) };
            skip(&mut session.n_f_cnt_down, by);
            skip(&mut session.a_f_cnt_down, by);
        }
    }
}

/// Returns how many downlink counter values to skip: [`SKIPPED_MIN`], and twice the expected use
/// since the state was saved. The result grows with the time, so that a second restore of the same
/// state does not repeat the values that were used after the first one.
fn numbers_to_skip(session: &DeviceSession, expected: u128, elapsed: Duration) -> u32 {
    let hourly = session.traffic.map_or(0, |one| one.confirmed.max(one.confirmed_before));
    let confirmed = (u128::from(hourly) * elapsed.as_micros()).div_ceil(HOUR_MICROS);
    let unseen = u128::from(count(elapsed, UNSEEN_EVERY));
    let twice = expected.max(confirmed).max(unseen).saturating_mul(2);
    u32::try_from(twice).unwrap_or(u32::MAX).saturating_add(SKIPPED_MIN)
}

fn skip(counter: &mut DownlinkCounter, numbers: u32) {
    let by = if sabotage::planted(Bug::RenewedNumbersAgain) { 0 } else { numbers };
    raise_next(counter, counter.next.saturating_add(by));
}

/// Returns how often something happens in the time `elapsed`, but at most in [`SAVED_AGE_MAX`].
/// Without this limit, a wrong clock could make all devices refuse their next downlinks.
fn count(elapsed: Duration, every: Duration) -> u32 {
    u32::try_from(elapsed.min(SAVED_AGE_MAX).as_secs().div_ceil(every.as_secs()))
        .unwrap_or(u32::MAX)
}

fn later(nonce: JoinNonce, elapsed: Duration) -> JoinNonce {
    let skipped = JOIN_NONCES_SKIPPED + count(elapsed, JOIN_EVERY);
    JoinNonce(nonce.0.saturating_add(skipped).min(JOIN_NONCE_END))
}

/// Returns whether the device may refuse its next downlink, because too many downlink counter
/// values were skipped.
fn is_far(session: &DeviceSession) -> bool {
    let skipped = session.n_f_cnt_down.skipped.unwrap_or(0);
    session.mac_version < MacVersion::V1_0_4 && skipped >= GAP_MAX
}
