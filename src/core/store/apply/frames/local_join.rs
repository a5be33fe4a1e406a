//! Commits a join that a node has answered without a quorum, and the uplinks that show whether the
//! device has its session. `model/sessions/` explains the order of such sessions.
//!
//! The join-accept has left, so the log cannot refuse the join for its nonces. Any node that has
//! a copy may propose it, any number of times.

use std::sync::Arc;

use lorawan::{DevAddr, DevEui, JoinNonce};
use mac::transition::{forget_gateways, note_gap, raise_next};
use mac::{AcceptJoin, AcceptUplink, DeviceSession, EventSource, SessionEpoch, UplinkReply};

use super::late_uplink::accept_behind;
use super::uplink::{Accepted, FrameTime, accept};
use crate::apply::event_writer::EventWriter;
use crate::apply::{Applied, ApplyResult, Change, SKIPPED_MIN};
use crate::legacy::OldRule;
use crate::model::{Device, DeviceProfile, ItemState, LocalJoin, Tags};
use crate::{Event, LogCode, LogLevel, Notice, Refusal, Reply, State};

impl State {
    /// Returns the device of a local join, unless that was deleted or has the join already.
    pub fn device_awaiting(&self, local: &LocalJoin) -> Option<&Device> {
        self.device(local.join.dev_eui).filter(|device| {
            device.created_at == local.registered_at
                && !device.sessions.has_local_join(local.epoch())
        })
    }

    pub(crate) fn accept_local_join(
        &mut self,
        local: &LocalJoin,
        applied: &mut Applied,
    ) -> ApplyResult {
        if let Some(device) = self.device_awaiting(local) {
            let key = device.keys.as_ref().map(|keys| &keys.nwk_key);
            let has_same_key = key == Some(&local.nwk_key);
            if !has_same_key && key != local.other_key.as_ref() {
                return Err(Refusal::InUse("the root key has changed: compare it again".into()));
            }
            if let Some(profile) = self.device_profiles.get(&device.device_profile_id).cloned() {
                self.add_candidate(local, &profile, applied);
                if has_same_key {
                    self.use_local_dev_nonce(local, &profile, applied);
                } else {
                    self.end_for_old_key(local, applied);
                }
            }
        }
        self.pass_join_nonce(&local.join);
        Ok(Reply::Done)
    }

    fn add_candidate(&mut self, local: &LocalJoin, profile: &DeviceProfile, applied: &mut Applied) {
        let Some(mut session) = local.session(&profile.mac) else { return };
        if self.member(local.join.owner).is_none() {
            // The join is older than a recovery. The old cluster may have committed it, too.
            for counter in [&mut session.n_f_cnt_down, &mut session.a_f_cnt_down] {
                raise_next(counter, counter.next + SKIPPED_MIN);
            }
        }
        let horizon = self.horizon_if_gaps();
        self.change_device(local.join.dev_eui, |device| {
            device.sessions.note_local_join(local);
            device.sessions.keep_candidate(session, horizon);
        });
        applied.changes.push(Change::Device(local.join.dev_eui));
    }

    /// Does what any join does to a device. If the other side has answered the same request or a
    /// later one, that is done already, and the `join` event waits for an uplink of the session.
    fn use_local_dev_nonce(
        &mut self,
        local: &LocalJoin,
        profile: &DeviceProfile,
        applied: &mut Applied,
    ) {
        let AcceptJoin { dev_eui, join_eui, dev_nonce, dev_addr, received_at, .. } = local.join;
        if self.is_nonce_used(dev_eui, join_eui, dev_nonce) {
            return;
        }
        let (now, queue) = (self.time(), self.queue_of(dev_eui));
        self.change_device(dev_eui, |device| {
            if let Some(keys) = &mut device.keys {
                keys.use_nonce(profile.mac.mac_version, join_eui, dev_nonce);
            }
            if device.last_seen_at <= Some(received_at) {
                device.sessions.current_mut().into_iter().for_each(forget_gateways);
            }
            if profile.flush_queue_on_activate {
                device.queue.retain(|item| {
                    item.state != ItemState::Queued || item.created_at > received_at
                });
            }
            device.last_join_eui = Some(join_eui);
            device.saw(received_at, now);
        });
        applied.changes.push(Change::DeviceQueue(dev_eui));
        self.log_dropped_items(dev_eui, &queue, applied);
        self.announce_local_join(dev_eui, local.epoch(), dev_addr, applied);
    }

    fn end_for_old_key(&mut self, local: &LocalJoin, applied: &mut Applied) {
        let (dev_eui, horizon) = (local.join.dev_eui, self.horizon_if_gaps());
        self.change_device(dev_eui, |device| {
            device.sessions.end_candidates(|epoch| epoch == local.epoch(), horizon);
            device.sessions.forget_keys(|ended| ended.epoch == local.epoch());
        });
        let Some(device) = self.devices.get(&dev_eui).cloned() else { return };
        let mut events = EventWriter::of(self, applied, &device);
        events.log(LogLevel::Warning, LogCode::Unknown, Notice::JoinedWithOldKey, Tags::new());
    }

    /// Call this for an accepted uplink. One from before the device's last join does not show that
    /// the device still listens in that session.
    pub(super) fn keep_out_of_left_session(&mut self, uplink: &AcceptUplink) {
        let has_left = |device: &Device| {
            let is_newest = |one: &DeviceSession| {
                one.epoch == uplink.session_epoch && one.uplink.last == Some(uplink.f_cnt)
            };
            device.last_seen_at > Some(uplink.received_at)
                && device.sessions.unused().is_some()
                && device.sessions.current().is_some_and(is_newest)
        };
        if uplink.late
            && !self.is_under(OldRule::NoLocalJoins)
            && self.device(uplink.dev_eui).is_some_and(has_left)
        {
            self.change_device(uplink.dev_eui, |one| {
                one.sessions.current_mut().map(forget_gateways)
            });
        }
    }

    /// Makes sure that later joins have a higher JoinNonce, also if the keys are registered anew.
    fn pass_join_nonce(&mut self, join: &AcceptJoin) {
        let next = JoinNonce(join.expected_join_nonce.0.saturating_add(1));
        let raised = self.change_device(join.dev_eui, |device| {
            device.keys.as_mut().map(|keys| keys.next_join_nonce = keys.next_join_nonce.max(next))
        });
        if raised.flatten().is_none() {
            self.core.join_nonce_floor = self.core.join_nonce_floor.max(next);
        }
    }

    /// Writes the `join` event of a local join, unless it is written.
    pub(super) fn announce_local_join(
        &mut self,
        dev_eui: DevEui,
        epoch: SessionEpoch,
        dev_addr: DevAddr,
        applied: &mut Applied,
    ) {
        if epoch.is_local()
            && let Some(Some(time)) =
                self.change_device(dev_eui, |one| one.sessions.take_unannounced(epoch))
            && let Some(device) = self.devices.get(&dev_eui).cloned()
        {
            let mut events = EventWriter::of(self, applied, &device);
            events.write(
                &EventSource::Session(epoch),
                time,
                Event::Join { dev_addr, join_server: None, relayed: None },
            );
        }
    }
}

/// Accepts or rejects an uplink of a candidate; `None` if it is of another session.
///
/// The candidate becomes the current session, unless the uplink is late and the device was heard
/// since. Wrong clocks can mislead this choice, but only until the device's next uplink.
pub(super) fn accept_of_candidate(
    device: &mut Device,
    profile: &Arc<DeviceProfile>,
    uplink: &AcceptUplink,
    time: &FrameTime,
) -> Option<(UplinkReply, Option<Accepted>)> {
    let (epoch, horizon) = (uplink.session_epoch, time.horizon?);
    let last = device.sessions.candidates().iter().find(|one| one.epoch == epoch)?.uplink.last;
    if uplink.late
        && let Some(result) = accept_behind(device, uplink, horizon)
    {
        return Some(result);
    }
    let is_outdated = uplink.late
        && device.last_seen_at > Some(uplink.received_at)
        && device
            .sessions
            .current()
            .is_some_and(|current| !device.sessions.precedes(current.epoch, epoch));
    if is_outdated && last < Some(uplink.f_cnt) {
        let session = device.sessions.get_mut(epoch)?;
        note_gap(&mut session.gaps, last, uplink.f_cnt, horizon);
        (session.uplink.last, session.uplink.digest) = (Some(uplink.f_cnt), Some(uplink.digest));
        let reply = UplinkReply::Accepted { session_epoch: epoch, range: None };
        return Some((reply, Some(Accepted::event_only(epoch, session.dev_addr, 0))));
    }
    let result = accept(device, profile, uplink, time);
    match device.sessions.take_candidate(epoch) {
        Some(refused) => device.sessions.keep_candidate(refused, time.horizon),
        None => device.sessions.pass_over_pending(epoch, horizon),
    }
    Some(result)
}
