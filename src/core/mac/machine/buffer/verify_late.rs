//! Decides which refused uplinks wait in [`super::unverified`], and when they get another check.

use std::collections::BTreeMap;

use clock::{Now, WallTime};
use lorawan::{DevAddr, DevEui, Uplink};

use super::other_lanes::dev_addr_of;
use super::unverified::RETRY_DELAYS;
use super::waiting_uplink::{Awaited, Storage, WaitingUplink};
use crate::machine::Mac;
use crate::machine::error::UplinkError;
use crate::machine::receive::verify::may_be_of;
use crate::machine::views::{Devices, SessionView};
use crate::{JoinLane, SessionEpoch};

impl Mac {
    /// Returns how many uplinks of unknown sessions were evicted since the last call.
    pub fn take_evicted_unverified(&mut self) -> u64 {
        self.unverified.take_evicted()
    }

    /// Restores an uplink of an [`crate::Effect::PersistWaiting`] at boot, the oldest first.
    pub fn restore_waiting(&mut self, uplink: WaitingUplink) {
        let mut storage = Storage { effects: &mut self.effects, is_partitioned: true };
        self.unverified.note(&mut storage, uplink);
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
        if !may_be_new {
            return;
        }
        let lanes = dev_addr_of(rx).map(|one| JoinLane::of(one, devices.prefix_of(one)));
        if lanes.into_iter().flatten().any(|lane| devices.is_lane_of_peer(lane)) {
            self.wait(devices, WaitingUplink::new(Awaited::LocalJoin, now.wall, rx));
        }
        self.await_conf_f_cnt(devices, now.wall, rx, error);
        // After a network partition heals, the node can take a few seconds to learn about device
        // sessions that were created in the meantime.
        let [.., last] = RETRY_DELAYS;
        if self.buffer.quorum_since.is_none_or(|at| now.instant.since(at) < last) {
            self.wait(devices, WaitingUplink::new(Awaited::Session, now.wall, rx));
        } else {
            self.unverified.note_recent(now, rx);
        }
    }

    fn await_conf_f_cnt(
        &mut self,
        devices: &impl Devices,
        received_at: WallTime,
        rx: &Uplink,
        error: &UplinkError,
    ) {
        if let UplinkError::MicContext { dev_eui } = *error
            && devices.has_local_downlinks(dev_eui)
        {
            self.wait(devices, WaitingUplink::new(Awaited::ConfFCnt(dev_eui), received_at, rx));
        }
    }

    fn wait(&mut self, devices: &impl Devices, uplink: WaitingUplink) {
        let is_partitioned = self.buffer.quorum_since.is_none() || devices.misses_member();
        self.unverified.note(&mut Storage { effects: &mut self.effects, is_partitioned }, uplink);
    }

    fn end_wait(&mut self, uplink: WaitingUplink) {
        Storage { effects: &mut self.effects, is_partitioned: false }.delete(uplink);
    }

    /// Call this when the node has applied these sessions, which exist `since`.
    pub fn handle_new_sessions(
        &mut self,
        now: Now,
        devices: &impl Devices,
        sessions: impl Iterator<Item = (DevEui, SessionEpoch)>,
        since: WallTime,
    ) {
        self.unverified.expire_recent(now.instant);
        if self.unverified.recent.is_empty() {
            return;
        }
        let mut by_address = BTreeMap::<DevAddr, Vec<SessionView<'_>>>::new();
        for view in sessions.filter_map(|(dev_eui, epoch)| devices.session(dev_eui, epoch)) {
            by_address.entry(view.session.dev_addr).or_default().push(view);
        }
        if by_address.is_empty() {
            return;
        }
        let is_meant = |rx: &Uplink| {
            let sessions = dev_addr_of(rx).and_then(|one| by_address.get(&one));
            sessions.is_some_and(|sessions| may_be_of(devices, sessions, rx))
        };
        let mut recent = core::mem::take(&mut self.unverified.recent);
        recent.retain(|(at, rx)| {
            !(at.wall >= since && is_meant(rx) && self.verify_late(now, devices, rx, at.wall))
        });
        self.unverified.recent = recent;
    }

    /// Call this when the node has learned of a join, local or committed.
    pub fn handle_joined(
        &mut self,
        now: Now,
        devices: &impl Devices,
        (dev_eui, epoch): (DevEui, SessionEpoch),
    ) {
        if let Some(view) = devices.session(dev_eui, epoch) {
            self.retry_other_lanes(now, devices, view.session.dev_addr, &[view]);
        }
    }

    /// Reads the uplinks of these sessions. The others of the address go on waiting, because they
    /// can be those of a device whose join comes later.
    fn retry_other_lanes(
        &mut self,
        now: Now,
        devices: &impl Devices,
        dev_addr: DevAddr,
        sessions: &[SessionView<'_>],
    ) {
        let waiting = self.unverified.other_lanes.of(dev_addr);
        let meant = waiting.filter(|uplink| may_be_of(devices, sessions, &uplink.rx));
        self.verify_all(now, devices, &meant.cloned().collect::<Vec<_>>());
    }

    /// Reads the frames whose ConfFCnt the log has learned from a device's local queue.
    pub fn retry_unknown_acks(&mut self, now: Now, devices: &impl Devices, dev_eui: DevEui) {
        let all = self.unverified.unknown_acks.iter();
        let meant = all.filter(|uplink| uplink.awaited == Awaited::ConfFCnt(dev_eui));
        self.verify_all(now, devices, &meant.cloned().collect::<Vec<_>>());
    }

    /// Call this after a snapshot or a boot. Either may skip the entries that uplinks wait for.
    pub fn retry_waiting(&mut self, now: Now, devices: &impl Devices) {
        for dev_addr in self.unverified.other_lanes.addresses() {
            let mut sessions = devices.sessions(dev_addr);
            sessions.retain(|view| view.session.epoch.is_local());
            self.retry_other_lanes(now, devices, dev_addr, &sessions);
        }
        self.verify_all(now, devices, &Vec::from(self.unverified.unknown_acks.clone()));
    }

    /// Retries the MIC check for each saved uplink. Does nothing until the next retry is due.
    pub(crate) fn retry_unverified(&mut self, now: Now, devices: &impl Devices) {
        if self.unverified.next_deadline().is_none_or(|(at, _)| at > now.instant) {
            return;
        }
        let Some((_, times)) = &mut self.unverified.returned else { return };
        *times += 1;
        let is_last = *times >= RETRY_DELAYS.len();
        self.verify_all(now, devices, &Vec::from(self.unverified.frames.clone()));
        if is_last {
            for uplink in core::mem::take(&mut self.unverified.frames) {
                self.end_wait(uplink);
            }
        }
    }

    fn verify_all(&mut self, now: Now, devices: &impl Devices, uplinks: &[WaitingUplink]) {
        for uplink in uplinks {
            self.verify_late(now, devices, &uplink.rx, uplink.received_at);
        }
    }

    /// Verifies a saved uplink again. Returns whether its wait is over.
    fn verify_late(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: &Uplink,
        received_at: WallTime,
    ) -> bool {
        // The new record is written before the old ones are deleted.
        if let Err(error) = self.retry_uplink(now, devices, rx, received_at)
            && !matches!(error, UplinkError::FCntTooLow { .. } | UplinkError::LateCopy { .. })
        {
            // The log takes a local join before the downlinks of its session.
            self.await_conf_f_cnt(devices, received_at, rx, &error);
            return false;
        }
        let mut storage = Storage { effects: &mut self.effects, is_partitioned: false };
        self.unverified.remove(&mut storage, rx);
        true
    }
}
