//! Starts a new cluster from an old cluster's saved state. Tern uses this module to restore a
//! backup, or to recover after a majority of the nodes has been lost.
//!
//! The old cluster might have kept running after the state was saved. The new cluster cannot know
//! how many downlinks the old cluster sent after the state was saved. LoRaWAN uses the frame
//! counter to encrypt each downlink, so a counter value must never be reused. The new cluster
//! therefore advances every downlink frame counter far enough to skip the values that the old
//! cluster has probably used. No Raft command is involved: the restore or recovery code calls
//! [`State::renew`] directly. The result of `State::renew` becomes the new cluster's first
//! snapshot.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, WallTime};
use imbl::OrdMap;
use lorawan::{DevEui, JoinNonce};
use mac::transition::raise_next;
use mac::{DeviceSession, DownlinkCounter, JoinLane, MacVersion, NodeId};
use planted_bugs::Bug;

use super::members::ADMITTED_ABOVE;
use crate::apply::{Applied, ApplyResult};
use crate::index::Index;
use crate::legacy::OldRule;
use crate::limits::{FEATURE_LEVEL, PREVIOUS_LEVEL};
use crate::model::Device;
use crate::state::{Cluster, Parent, RetiredFCnts};
use crate::{Event, EventRecord, Id, Member, Reply, State};

/// Minimum amount by which each downlink frame counter is advanced after a restore or recovery. A
/// device must rejoin if it has already received frame counters higher than the advanced value.
pub const SKIPPED_MIN: u32 = 4_096;
/// Minimum amount by which each device's JoinNonce is advanced after a restore or recovery. It is
/// twice [`mac::LOCAL_NONCE_WINDOW`].
const JOIN_NONCES_SKIPPED: u32 = 4_096;
/// A JoinNonce has 24 bits, so every valid JoinNonce is below this value. When a device's JoinNonce
/// counter reaches this value, the device can no longer join.
const JOIN_NONCE_END: u32 = 0x100_0000;
/// A device older than LoRaWAN 1.0.4 might reject a downlink if the frame counter has jumped by
/// this amount or more. Source: LoRaWAN 1.0.3 §4.3.1.5, MAX_FCNT_GAP.
const GAP_MAX: u32 = 16_384;
const HOUR_MICROS: u128 = 3_600_000_000;
/// After a restore, Tern must estimate how many downlinks each device has received since the
/// backup. Tern assumes that even an apparently idle device has received one downlink every ten
/// minutes.
const UNSEEN_EVERY: Duration = Duration::from_secs(600);
/// After a restore, Tern must estimate how many JoinNonces have been used since the backup. The
/// estimate assumes that each device joins once per `JOIN_EVERY`.
const JOIN_EVERY: Duration = Duration::from_secs(60);
/// Device sessions can be resumed only if the backup or saved state is no older than this. If a
/// backup is too old, Tern cannot safely estimate how many downlinks were sent after the backup was
/// taken.
pub const SAVED_AGE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

/// The number of recent uplinks from each device, as counted from the event log. Each uplink
/// triggers at most one new downlink, so a device's uplink count is an upper bound on its downlink
/// count.
#[derive(Clone, Debug, Default)]
pub struct Usage {
    uplinks: BTreeMap<DevEui, u32>,
    /// Timestamps of the earliest and the latest uplink that were counted.
    span: Option<(WallTime, WallTime)>,
}

impl Usage {
    /// If `record` describes an uplink, adds one to the device's uplink count.
    pub fn note(&mut self, record: &EventRecord) {
        if !matches!(record.event, Event::Up(_)) {
            return;
        }
        let uplinks = self.uplinks.entry(record.device.dev_eui).or_default();
        *uplinks = uplinks.saturating_add(1);
        let (first, last) = self.span.unwrap_or((record.time, record.time));
        self.span = Some((first.min(record.time), last.max(record.time)));
    }

    /// Returns `true` if no uplinks have been counted.
    pub const fn is_empty(&self) -> bool {
        self.span.is_none()
    }

    /// Estimates how many uplinks a device sends during the period `elapsed`, based on the device's
    /// recent uplink rate.
    fn expected(&self, dev_eui: DevEui, elapsed: Duration) -> u128 {
        let (Some((first, last)), Some(uplinks)) = (self.span, self.uplinks.get(&dev_eui)) else {
            return 0;
        };
        // Measure the uplink rate over at least one minute, because a shorter period gives an
        // unreliable rate.
        let span = last.since(first).max(Duration::from_secs(60));
        (u128::from(*uplinks) * elapsed.as_micros()).div_ceil(span.as_micros())
    }
}

/// The information that a new cluster needs to start from a saved state.
#[derive(Clone, Debug, Default)]
pub struct Renewal {
    /// The randomly generated identifier of the new cluster.
    pub cluster: Id,
    /// Time elapsed since the state was saved. The original cluster might have kept serving devices
    /// after the state was saved.
    pub elapsed: Duration,
    /// The devices' recent uplink traffic.
    pub usage: Usage,
    /// The sequence number of the oldest event to keep. From that event onwards, the event log must
    /// be complete. If this value is higher than the sequence number of the newest event, all
    /// events are discarded.
    pub first_event: u64,
    /// Index of the last entry in the old cluster's Raft log. This index can be higher than the
    /// index of the last applied command, because some Raft log entries contain no command.
    pub log_end: u64,
    /// Whether to end all device sessions, so that every device must activate again. OTAA devices
    /// then lose their sessions and must rejoin. ABP devices cannot rejoin, so they keep their
    /// sessions and can still send uplinks. With this option, ABP devices receive no more
    /// downlinks, because the old cluster might already have used their next frame counters.
    pub end_sessions: bool,
}

/// A summary of the changes that [`State::renew`] made.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Renewed {
    /// Number of OTAA devices that must rejoin because their sessions were ended.
    pub ended: usize,
    /// Number of ABP devices that will receive no downlinks until they are given new session keys.
    pub muted: usize,
    /// The devices that might reject downlinks until they rejoin. Their downlink frame counters
    /// have jumped further than their LoRaWAN version allows.
    pub far: Vec<DevEui>,
    /// Total number of queued downlinks across all devices. The old cluster might already have sent
    /// some of the queued downlinks.
    pub queued: usize,
    /// New event log records, which the caller must store.
    pub events: Vec<EventRecord>,
}

impl State {
    /// Converts this state into the initial state of a new single-node cluster. The node is
    /// assigned a Raft ID that no node in the old cluster ever had. The old cluster's surviving
    /// members therefore cannot mistake this node for one of their peers.
    ///
    /// * The new cluster has no other members. All reserved ranges of downlink frame counters are
    ///   invalidated, and all MQTT clients are marked as disconnected.
    /// * Users, API keys, MQTT accounts and queues are preserved.
    /// * Returns `None` and changes nothing if the state does not belong to a cluster.
    pub fn renew(&mut self, renewal: &Renewal) -> Option<Renewed> {
        let Cluster { id, name, .. } = self.core.cluster.take()?;
        let nodes = self.live_members().map(|(_, member)| member.identity.clone()).collect();
        let parent = Some(Parent { id, nodes });
        self.core.cluster = Some(Cluster { id: renewal.cluster, name, parent });
        let booted_at = self.time();
        let member = Member { feature_level: FEATURE_LEVEL, booted_at, ..Member::default() };
        let log_end = renewal.log_end.max(self.core.applied);
        // A member's Raft ID is derived from the index of the log entry that admits the member.
        // Derive this node's Raft ID in the same way, from log index `log_end + 1`. The entry at
        // `log_end + 1` is in fact the one that starts the new leader's term. The leader's first
        // entry admits no member, so no other member can be assigned the same ID.
        self.members = OrdMap::unit(NodeId(ADMITTED_ABOVE + log_end + 1), member);
        self.core.join_lanes = None;
        self.rise_to(PREVIOUS_LEVEL);
        self.renew_history(renewal.elapsed);
        if self.supports(crate::Feature::NarrowChanges) {
            self.core.ancestors.push((id, booted_at.saturating_add(renewal.elapsed)));
        }
        let mut applied = Applied::default();
        self.forget_events_below(renewal.first_event, &mut applied);
        let connected: BTreeSet<NodeId> =
            self.client_sessions.values().filter_map(|session| session.node).collect();
        for node in connected {
            self.disconnect_clients_of(node, &mut applied);
        }
        self.clear_for_restore();
        self.index = Index::of(self);
        let mut renewed = Renewed::default();
        let devices: Vec<DevEui> = self.devices.keys().copied().collect();
        for dev_eui in devices {
            self.renew_device(dev_eui, renewal, &mut renewed, &mut applied);
        }
        self.renew_retired(renewal.end_sessions);
        self.skip_multicast_f_cnts(renewal.elapsed, renewal.end_sessions);
        self.renew_fuota(&mut applied);
        self.core.join_nonce_floor =
            later(self.core.join_nonce_floor, self.join_nonces_to_skip(renewal.elapsed));
        renewed.events = applied.events;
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
        let join_nonces = self.join_nonces_to_skip(elapsed);
        let joined = self.change_device(dev_eui, |device| {
            if end_sessions {
                device.sessions.drop_unused();
            }
            device.skip_f_cnts(expected, elapsed, join_nonces, end_sessions);
            device.sessions.current().is_some_and(|session| !session.abp)
        });
        if end_sessions && joined == Some(true) {
            // The device has a session, so deactivating it cannot fail.
            let _ = self.deactivate(dev_eui, applied);
            renewed.ended += 1;
        }
        let Some(device) = self.device(dev_eui) else { return };
        renewed.queued += device.queue.len();
        match device.sessions.current() {
            Some(_) if end_sessions => renewed.muted += 1,
            Some(session) if is_far(session) => renewed.far.push(dev_eui),
            Some(_) | None => {}
        }
    }

    /// Advances every device's downlink frame counters and JoinNonce. This is necessary when a node
    /// boots from a copy of a data folder. The node might have kept running after its data folder
    /// was copied. It might then have used frame counters and nonces that the copied folder does
    /// not record. `copied_at` is the time at which the copy was made. The cluster stores
    /// `copied_at`, so that booting twice from the same copied folder advances the frame counters
    /// only once. The method does nothing unless `copied_at` is later than the stored time.
    pub(crate) fn skip_f_cnts(&mut self, copied_at: WallTime) -> ApplyResult {
        if self.core.copied_at >= Some(copied_at) {
            return Ok(Reply::Done);
        }
        self.core.copied_at = Some(copied_at);
        let elapsed = self.core.now.since(copied_at);
        let join_nonces = self.join_nonces_to_skip(elapsed);
        for dev_eui in self.devices.keys().copied().collect::<Vec<_>>() {
            self.change_device(dev_eui, |device| {
                device.skip_f_cnts(0, elapsed, join_nonces, false)
            });
        }
        self.renew_retired(false);
        self.skip_multicast_f_cnts(elapsed, false);
        self.core.join_nonce_floor = later(self.core.join_nonce_floor, join_nonces);
        Ok(Reply::Done)
    }

    /// In a cluster with lanes, each join uses up one JoinNonce of every lane.
    fn join_nonces_to_skip(&self, elapsed: Duration) -> u32 {
        let per_join = if self.is_under(OldRule::NoLocalJoins) { 1 } else { JoinLane::COUNT };
        JOIN_NONCES_SKIPPED + count(elapsed, JOIN_EVERY) * per_join
    }

    /// When a device session ends, the cluster remembers its downlink frame counters in case the
    /// same keys are used again. This method advances the downlink frame counters of ended
    /// sessions. After the backup was taken, the old cluster might have reactivated an ended
    /// session's keys and sent more downlinks.
    fn renew_retired(&mut self, end_sessions: bool) {
        let by = if end_sessions { u32::MAX } else { SKIPPED_MIN };
        let raised = |f_cnts: &RetiredFCnts| RetiredFCnts {
            n_next: f_cnts.n_next.saturating_add(by),
            a_next: f_cnts.a_next.saturating_add(by),
            ..*f_cnts
        };
        self.retired = self.retired.iter().map(|(key, one)| (*key, raised(one))).collect();
    }
}

impl Device {
    /// Advances the device's downlink frame counters and JoinNonce past any values that might have
    /// been used since the backup or snapshot was taken.
    ///
    /// * `expected`: the estimated number of uplinks that the device has sent since the state was
    ///   saved.
    /// * `mutes`: whether to block all further downlinks to the device if it uses ABP. OTAA devices
    ///   are not affected. If the server sends no downlinks, it cannot reuse a frame counter. To
    ///   block downlinks, this method sets the session's downlink frame counters to their maximum.
    fn skip_f_cnts(&mut self, expected: u128, elapsed: Duration, join_nonces: u32, mutes: bool) {
        (self.last_owner, self.last_reply, self.earlier_replies) = (None, None, None);
        if let Some(keys) = &mut self.keys {
            keys.next_join_nonce = later(keys.next_join_nonce, join_nonces);
        }
        for session in self.sessions.iter_mut() {
            let mute = mutes && session.abp;
            let by = if mute { u32::MAX } else { f_cnts_to_skip(session, expected, elapsed) };
            skip(&mut session.n_f_cnt_down, by);
            skip(&mut session.a_f_cnt_down, by);
        }
    }
}

/// Returns how far to advance a session's downlink frame counters. Tern estimates how many
/// downlinks were sent after the state was saved. The result is twice that estimate, plus
/// [`SKIPPED_MIN`]. The estimate grows with the age of the backup, so a second restore of the same
/// backup advances the counters further than the first. A second restore thus skips the frame
/// counters that were used after the first restore.
fn f_cnts_to_skip(session: &DeviceSession, expected: u128, elapsed: Duration) -> u32 {
    let hourly = session.traffic.map_or(0, |one| one.confirmed.max(one.confirmed_before));
    let confirmed = (u128::from(hourly) * elapsed.as_micros()).div_ceil(HOUR_MICROS);
    let unseen = u128::from(count(elapsed, UNSEEN_EVERY));
    let twice = expected.max(confirmed).max(unseen).saturating_mul(2);
    u32::try_from(twice).unwrap_or(u32::MAX).saturating_add(SKIPPED_MIN)
}

fn skip(counter: &mut DownlinkCounter, f_cnts: u32) {
    let by = if planted_bugs::planted(Bug::CounterReuseAfterRecovery) { 0 } else { f_cnts };
    raise_next(counter, counter.next.saturating_add(by));
}

/// Returns how many intervals of length `every` are needed to cover `elapsed`. The elapsed time is
/// capped at [`SAVED_AGE_MAX`]. Without the cap, a wrong clock could make a backup look years old.
/// The estimated number of downlinks sent since the backup would be huge. The frame counters would
/// advance so far that every device would reject downlinks.
fn count(elapsed: Duration, every: Duration) -> u32 {
    u32::try_from(elapsed.min(SAVED_AGE_MAX).as_secs().div_ceil(every.as_secs()))
        .unwrap_or(u32::MAX)
}

fn later(nonce: JoinNonce, skipped: u32) -> JoinNonce {
    JoinNonce(nonce.0.saturating_add(skipped).min(JOIN_NONCE_END))
}

/// Returns whether the device might reject its next downlink because the downlink frame counter has
/// jumped too far.
fn is_far(session: &DeviceSession) -> bool {
    let skipped = session.n_f_cnt_down.skipped.unwrap_or(0);
    session.mac_version < MacVersion::V1_0_4 && skipped >= GAP_MAX
}
