//! During a network partition, a node can receive uplinks from sessions that it does not know. This
//! module saves such uplinks until the node can verify them. The node does not learn of a session
//! that is created by an OTAA join on the other side of the partition. After the partition heals,
//! the node catches up on the Raft log and learns about new sessions. The node then checks the MIC
//! of each saved uplink again.
//!
//! A node with a quorum can lag, too: a follower applies a session after the leader, and notices a
//! partition only after seconds. So it keeps the latest such uplinks until their session arrives.

use std::collections::{BTreeSet, VecDeque};

use clock::{Duration, Instant, Now, WallTime};
use lorawan::{DataFrame, DevAddr, DevEui, Direction, Frame, Uplink};

use super::other_lanes::OtherLanes;
use crate::machine::Mac;
use crate::machine::error::UplinkError;
use crate::machine::receive::dedup::strength;
use crate::machine::receive::verify::{FCntPolicy, authenticate};
use crate::machine::views::Devices;

/// Maximum number of uplinks from unknown sessions that the node saves for a retry. When this limit
/// is reached, a new uplink evicts the oldest one.
const FRAMES_MAX: usize = 1_024;
/// The retry schedule for uplinks from unknown sessions. Each delay is measured from the moment
/// when the node regains contact with a quorum. An uplink that still matches no session after the
/// longest delay is discarded.
const RETRY_DELAYS: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_secs(4), Duration::from_secs(10)];
/// How long a node with a quorum keeps such an uplink. By then it has noticed a partition.
const RECENT_FOR: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct UnverifiedUplinks {
    frames: VecDeque<(WallTime, Uplink)>,
    /// Those that came while the node had a quorum, oldest first. No timer retries them.
    recent: VecDeque<(Now, Uplink)>,
    /// LoRaWAN 1.1 frames that may acknowledge a local item of a node out of reach.
    unknown_acks: VecDeque<(DevEui, WallTime, Uplink)>,
    /// The state of the retry schedule. The tuple contains the time at which the node regained
    /// contact with a quorum, and the number of completed retries.
    returned: Option<(Instant, usize)>,
    /// Uplinks that were evicted, unless they still wait in [`OtherLanes`].
    evicted: u64,
}

impl UnverifiedUplinks {
    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub(crate) fn handle_quorum(&mut self, now: Instant, has_quorum: bool, lanes: &OtherLanes) {
        self.returned = has_quorum.then_some((now, 0));
        self.expire_recent(now);
        for (at, rx) in core::mem::take(&mut self.recent) {
            self.note(at.wall, &rx, lanes);
        }
    }

    fn expire_recent(&mut self, now: Instant) {
        let old = self.recent.partition_point(|(at, _)| now.since(at.instant) > RECENT_FOR);
        self.recent.drain(..old);
    }

    fn note_recent(&mut self, now: Now, rx: &Uplink, lanes: &OtherLanes) {
        self.expire_recent(now.instant);
        if self.recent.len() >= FRAMES_MAX
            && let Some((_, oldest)) = self.recent.pop_front()
        {
            self.evicted += u64::from(!lanes.contains(&oldest));
        }
        self.recent.push_back((now, rx.clone()));
    }

    fn note(&mut self, received_at: WallTime, rx: &Uplink, lanes: &OtherLanes) {
        let mut copies = self.frames.iter_mut().map(|(_, known)| known);
        if let Some(known) = copies.find(|known| known.phy_payload == rx.phy_payload) {
            if strength(rx.rssi_dbm, rx.snr_ddb) > strength(known.rssi_dbm, known.snr_ddb) {
                known.clone_from(rx);
            }
            return;
        }
        if self.frames.len() >= FRAMES_MAX
            && let Some((_, oldest)) = self.frames.pop_front()
        {
            self.evicted += u64::from(!lanes.contains(&oldest));
        }
        self.frames.push_back((received_at, rx.clone()));
    }

    pub(crate) fn next_deadline(&self) -> Option<(Instant, &'static str)> {
        let (at, times) = self.returned.filter(|_| !self.frames.is_empty())?;
        Some((at + *RETRY_DELAYS.get(times)?, "unread frames"))
    }
}

impl Mac {
    /// Returns how many uplinks of unknown sessions were evicted since the last call.
    pub fn take_evicted_unverified(&mut self) -> u64 {
        core::mem::take(&mut self.unverified.evicted) + self.other_lanes.take_evicted()
    }

    /// Reads the frames whose ConfFCnt the log has learned from a device's local queue.
    pub fn retry_unknown_acks(&mut self, now: Now, devices: &impl Devices, dev_eui: DevEui) {
        let mut kept = core::mem::take(&mut self.unverified.unknown_acks);
        kept.retain(|(whose, at, rx)| {
            if *whose != dev_eui {
                return true;
            }
            let Ok(Frame::Data(frame)) = Frame::parse(&rx.phy_payload) else { return false };
            !self.verify_late(now, devices, &frame, rx, *at)
        });
        self.unverified.unknown_acks = kept;
    }

    /// Saves an uplink that failed verification, if the uplink might belong to a session that this
    /// node does not know yet.
    pub(crate) fn save_unverified(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: &Uplink,
        error: &UplinkError,
    ) {
        let may_be_new = matches!(
            error,
            UplinkError::UnknownDevAddr { ours: true, .. }
                | UplinkError::Mic { .. }
                | UplinkError::MicContext { .. }
        );
        if may_be_new {
            self.other_lanes.note(now.wall, devices, rx);
        }
        // After a network partition heals, the node can take a few seconds to learn about device
        // sessions that were created in the meantime.
        if let UplinkError::MicContext { dev_eui } = *error
            && devices.has_local_downlinks(dev_eui)
        {
            let kept = &mut self.unverified.unknown_acks;
            kept.push_back((dev_eui, now.wall, rx.clone()));
            if kept.len() > FRAMES_MAX {
                kept.pop_front();
                self.unverified.evicted += 1;
            }
        }
        let [.., last] = RETRY_DELAYS;
        let is_behind = self.buffer.quorum_since.is_none_or(|at| now.instant.since(at) < last);
        if may_be_new && is_behind {
            self.unverified.note(now.wall, rx, &self.other_lanes);
        } else if may_be_new {
            self.unverified.note_recent(now, rx, &self.other_lanes);
        }
    }

    /// Call this when the node has applied sessions with these addresses, which exist `since`.
    pub fn handle_new_sessions(
        &mut self,
        now: Now,
        devices: &impl Devices,
        addresses: impl Iterator<Item = DevAddr>,
        since: WallTime,
    ) {
        self.unverified.expire_recent(now.instant);
        if self.unverified.recent.is_empty() {
            return;
        }
        let addresses: BTreeSet<_> = addresses.collect();
        if addresses.is_empty() {
            return;
        }
        let mut recent = core::mem::take(&mut self.unverified.recent);
        recent.retain(|(at, rx)| {
            let Ok(Frame::Data(frame)) = Frame::parse(&rx.phy_payload) else { return false };
            let is_meant = at.wall >= since && addresses.contains(&frame.dev_addr);
            !(is_meant && self.verify_late(now, devices, &frame, rx, at.wall))
        });
        self.unverified.recent = recent;
    }

    /// Retries the MIC check for each saved uplink. Does nothing until the next retry is due.
    pub(crate) fn retry_unverified(&mut self, now: Now, devices: &impl Devices) {
        if self.unverified.next_deadline().is_none_or(|(at, _)| at > now.instant) {
            return;
        }
        let Some((_, times)) = &mut self.unverified.returned else { return };
        *times += 1;
        let is_last = *times >= RETRY_DELAYS.len();
        for (received_at, rx) in core::mem::take(&mut self.unverified.frames) {
            let was_read = match Frame::parse(&rx.phy_payload) {
                Ok(Frame::Data(frame)) if frame.direction == Direction::Up => {
                    self.verify_late(now, devices, &frame, &rx, received_at)
                }
                Ok(_) | Err(_) => true,
            };
            if !was_read && !is_last {
                self.unverified.frames.push_back((received_at, rx));
            }
        }
    }

    /// Tries again to authenticate a saved uplink, and proposes the uplink to the Raft log if it
    /// now matches a session. Returns false if the uplink matches no session.
    pub(crate) fn verify_late(
        &mut self,
        now: Now,
        devices: &impl Devices,
        frame: &DataFrame<'_>,
        rx: &Uplink,
        received_at: WallTime,
    ) -> bool {
        let own = &self.config.dev_addr_prefixes;
        let Ok(verified) = authenticate(devices, own, frame, rx, FCntPolicy::Any) else {
            return false;
        };
        let then = Now { wall: received_at, ..now };
        let mut accept = self.data_body(then, devices, frame, rx, verified).accept;
        accept.receptions = vec![self.rx_info(then, rx, None).reception];
        self.keep_late(now, &accept);
        true
    }
}
