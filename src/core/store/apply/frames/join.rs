//! Applies the command that accepts a device's join-request. The replicated state machine rejects
//! the command if the DevNonce or the JoinNonce has already been used. Each DevNonce of a device
//! creates at most one session (invariant S4). A JoinNonce is used in only one join-accept
//! (invariant S5).

use clock::WallTime;
use lorawan::{DevEui, DevNonce, JoinEui, JoinNonce};
use mac::{
    AcceptJoin, DeviceSession, EventSource, ForceRejoin, JoinReply, Rejoin, RequestId, transition,
};
use planted_bugs::Bug;

use crate::Relayed;
use crate::apply::event_writer::EventWriter;
use crate::apply::{Applied, ApplyResult, Change};
use crate::legacy::OldRule;
use crate::model::{Device, DeviceProfile, ItemState, Tags};
use crate::{Event, LogCode, LogLevel, Notice, Refusal, Reply, State};

/// The highest value of the 24-bit JoinNonce. After a device has used the highest JoinNonce, it can
/// no longer join.
const JOIN_NONCE_MAX: u32 = 0xFF_FFFF;

/// After this time without an uplink, the device may have a session that the server has lost.
const FIRST_UPLINK_WITHIN: clock::Duration = clock::Duration::from_secs(3_600);

impl State {
    pub(crate) fn accept_join(
        &mut self,
        request: RequestId,
        join: &AcceptJoin,
        applied: &mut Applied,
    ) -> Reply {
        let gone = Reply::Join(JoinReply::Gone);
        let Some(device) = self.device(join.dev_eui) else { return gone };
        if let Some(reply) = device.reply_to(request) {
            return reply;
        }
        let Some(profile) = self.device_profiles.get(&device.device_profile_id).cloned() else {
            return gone;
        };
        let now = self.time();
        let is_new = !self.is_under(OldRule::FlushAtFirstUplink);
        let flushes = is_new && profile.flush_queue_on_activate && join.rejoin.is_none();
        let mut queue_changed = false;
        let (horizon, queue) = (self.horizon_if_gaps(), self.queue_of(join.dev_eui));
        // Only a rising DevNonce shows that a request is newer than the pending session's.
        let leaves_open = join.rejoin.is_some()
            || join.outside.is_some()
            || !profile.mac.mac_version.dev_nonce_rises();
        let keeps_unused = !self.is_under(OldRule::JoinEndsPendingSession)
            && leaves_open
            && !planted_bugs::planted(Bug::PendingSessionEnds);
        let is_full = keeps_unused && device.sessions.has_most_unused();
        let next = device.keys.as_ref().map(|keys| self.committed_join_nonce(keys.next_join_nonce));
        let reply = self.change_device(join.dev_eui, |device| {
            let reply = match new_session(device, &profile, join, next.unwrap_or_default(), now) {
                Ok(session) => {
                    let session_epoch = session.epoch;
                    device.sessions.join(session, keeps_unused, horizon);
                    Reply::Join(JoinReply::Accepted { session_epoch })
                }
                Err(refusal) => return Reply::Join(refusal),
            };
            device.saw(join.received_at, now);
            device.last_join_eui = is_new.then_some(join.join_eui);
            // Flush the device's downlink queue now, rather than at the first uplink of the new
            // session. Applications can queue new downlinks as soon as they receive the join
            // event. If the queue were flushed only at the first uplink after the join, newly
            // queued downlinks would be lost too.
            // That also goes for ciphertext, if the join event gives an application its key.
            let before = device.queue.len();
            let has_new_key = device.is_end_to_end_encrypted();
            device.queue.retain(|item| {
                let is_void = flushes || has_new_key && item.encrypted_f_cnt.is_some();
                !is_void || item.state != ItemState::Queued
            });
            queue_changed = device.queue.len() != before;
            device.cache_reply(request, &reply);
            reply
        });
        let reply = reply.unwrap_or(gone);
        if let Reply::Join(JoinReply::Accepted { session_epoch }) = reply
            && let Some(device) = self.devices.get(&join.dev_eui).cloned()
        {
            applied.changes.push(Change::Device(join.dev_eui));
            if queue_changed {
                applied.changes.push(Change::DeviceQueue(join.dev_eui));
                self.log_dropped_items(join.dev_eui, &queue, applied);
            }
            let (join_eui, dev_nonce) = (join.join_eui, join.dev_nonce);
            let source = match join.rejoin {
                Some(_) => EventSource::Session(session_epoch),
                None => EventSource::Join { join_eui, dev_nonce },
            };
            let mut events = EventWriter::of(self, applied, &device);
            let join_server = join.outside.as_ref().and_then(|outside| outside.context.clone());
            let relayed = Relayed::of(&join.receptions, join.frequency_hz, join.dr).map(Box::new);
            let event = Event::Join { dev_addr: join.dev_addr, join_server, relayed };
            events.write(&source, join.received_at, event);
            if is_full {
                events.log(
                    LogLevel::Warning,
                    LogCode::Unknown,
                    Notice::UnusedSessionEnds,
                    Tags::new(),
                );
            }
        }
        reply
    }
}

/// A rejoin of type 1 does not show which session the device has. Under the old rule it ends
/// an unused session, so nobody could read a device that has that one and misses the answer.
fn may_use_pending_session(device: &Device, now: WallTime) -> bool {
    let Some(seen_at) = device.sessions.pending().and(device.last_seen_at) else {
        return false;
    };
    let is_recent = (seen_at..seen_at.saturating_add(FIRST_UPLINK_WITHIN)).contains(&now);
    is_recent
        && match device.sessions.current() {
            Some(old) => old.uplink.at < Some(seen_at),
            // After one of type 1, the server has lost the session and must answer again.
            None => device.keys.as_ref().is_some_and(|keys| keys.rj_count1.is_none()),
        }
}

/// Validates a join-request, uses up its nonces, and returns its session. A rejected join-request
/// leaves the device unchanged.
fn new_session(
    device: &mut Device,
    profile: &DeviceProfile,
    join: &AcceptJoin,
    next: JoinNonce,
    now: WallTime,
) -> Result<DeviceSession, JoinReply> {
    let names_us = device.join_eui.is_none_or(|ours| ours == join.join_eui);
    if device.is_disabled || !profile.mac.supports_otaa || !names_us {
        return Err(JoinReply::Gone);
    }
    if join.outside.is_some() {
        return outside_session(device, profile, join);
    }
    let is_too_soon = join.rejoin == Some(Rejoin::Type1) && may_use_pending_session(device, now);
    let Some(keys) = &mut device.keys else { return Err(JoinReply::Gone) };
    let version = profile.mac.mac_version;
    let rj_count = join.dev_nonce.0;
    let is_used = match (join.rejoin, device.sessions.current()) {
        (None, _) => keys.is_nonce_used(version, join.join_eui, join.dev_nonce),
        (Some(Rejoin::Type1), _) => keys.rj_count1 >= Some(rj_count),
        (Some(Rejoin::Type0(epoch) | Rejoin::Type2(epoch)), Some(old)) if old.epoch == epoch => {
            old.rejoin().rj_count0 >= Some(rj_count)
        }
        (Some(_), _) => return Err(JoinReply::Gone),
    };
    if is_used && !planted_bugs::planted(Bug::DevNonceOutsideApply) {
        return Err(JoinReply::DevNonceUsed);
    }
    if is_too_soon {
        return Err(JoinReply::SessionPending);
    }
    if next != join.expected_join_nonce {
        return Err(JoinReply::JoinNonceMoved { next });
    }
    if next.0 > JOIN_NONCE_MAX {
        return Err(JoinReply::Gone);
    }
    let session_epoch = device.sessions.next_epoch();
    let Ok(mut session) = transition::activate_join(join, &profile.mac, session_epoch) else {
        return Err(JoinReply::Gone);
    };
    match join.rejoin {
        None => keys.use_nonce(version, join.join_eui, join.dev_nonce),
        Some(Rejoin::Type1) => keys.rj_count1 = Some(rj_count),
        Some(Rejoin::Type0(_) | Rejoin::Type2(_)) => {}
    }
    if let (Some(rejoin), Some(old)) = (join.rejoin, device.sessions.current_mut()) {
        transition::note_rejoin(old, &mut session, rejoin, rj_count);
    }
    if !planted_bugs::planted(Bug::JoinNonceRepeats) {
        keys.next_join_nonce = JoinNonce(next.0 + 1);
    }
    Ok(session)
}

/// Like [`new_session`], for a join whose MIC and nonces a join server has checked.
fn outside_session(
    device: &mut Device,
    profile: &DeviceProfile,
    join: &AcceptJoin,
) -> Result<DeviceSession, JoinReply> {
    if device.has_outside_nonce(join.join_eui, join.dev_nonce) {
        return Err(JoinReply::DevNonceUsed);
    }
    let session_epoch = device.sessions.next_epoch();
    let Ok(session) = transition::activate_join(join, &profile.mac, session_epoch) else {
        return Err(JoinReply::Gone);
    };
    device.use_outside_nonce(join.join_eui, join.dev_nonce);
    Ok(session)
}

impl State {
    pub(crate) fn force_rejoin(&mut self, dev_eui: DevEui, request: ForceRejoin) -> ApplyResult {
        let device = self.need_device(dev_eui)?;
        let is_1_1 = device.sessions.current().is_some_and(|session| session.mac_version.is_1_1());
        if !is_1_1 || device.keys.as_ref().is_none_or(|keys| keys.app_key.is_none()) {
            let text =
                "a rejoin needs a LoRaWAN 1.1 session that has had an uplink, NwkKey and AppKey";
            return Err(Refusal::Invalid(text.into()));
        }
        self.change_device(dev_eui, |device| {
            let sessions = device.sessions.current_and_pending_mut();
            sessions
                .filter(|one| one.mac_version.is_1_1())
                .for_each(|one| transition::force_rejoin(one, request));
        });
        Ok(Reply::Done)
    }

    /// Returns whether this DevNonce counts as already used, so that a join-request containing it
    /// would be rejected. Source: LoRaWAN 1.0.4 §6.2.5.
    pub fn is_nonce_used(&self, dev_eui: DevEui, join_eui: JoinEui, nonce: DevNonce) -> bool {
        let Some(device) = self.device(dev_eui) else { return false };
        let Some(profile) = self.device_profile(device.device_profile_id) else { return false };
        match &device.keys {
            Some(keys) => keys.is_nonce_used(profile.mac.mac_version, join_eui, nonce),
            None => device.has_outside_nonce(join_eui, nonce),
        }
    }
}
