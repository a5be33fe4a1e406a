//! Answers a join-request that the cluster has not committed in time, because the node has no
//! quorum.
//!
//! The node builds a second join-accept in its own [`crate::JoinLane`], and sends it when the join
//! is on its disk. The caller then shows the session through [`Devices`] until the log has it.

use clock::{Duration, Instant, Now};
use rand_chacha::rand_core::Rng as _;

use crate::machine::Mac;
use crate::machine::effect::{Effect, LogLevel};
use crate::machine::error::{LogCode, UplinkError};
use crate::machine::flow::{FlowKey, JoinBody, JoinFlow, JoinRequest, Stage};
use crate::machine::receive::forward::Owner;
use crate::machine::views::Devices;
use crate::{AcceptJoin, JoinLane, RequestId};

/// How long the device's owner waits for the commit. That leaves almost two seconds for the disk.
const OWNER_WAITS: Duration = Duration::from_secs(3);
/// Another node waits longer, so that it learns of the owner's answer and sends no second one.
const OTHERS_WAIT: Duration = Duration::from_secs(4);

/// How often a join looks whether the log has the local joins before it.
const LOOK_AGAIN: Duration = Duration::from_millis(100);

const NONCES_USED_UP: &str = "the device has joined 128 times while this node had no quorum, and \
    its next join waits for the quorum: it may not hear its join-accepts";

/// Returns when this node stops waiting for the commit of a join; `None` if it never does. A
/// rejoin-request can wait, because its device still has a session.
pub(super) fn local_join_time(devices: &impl Devices, flow: &JoinFlow) -> Option<Instant> {
    let JoinRequest { dev_eui, rejoin: None, .. } = flow.body.request else { return None };
    // The windows of a relay are over before a node may answer by itself.
    devices.local_join(dev_eui).filter(|_| !flow.body.is_outside && flow.relay().is_none())?;
    let is_owner = devices.owner(dev_eui) == Owner::Local;
    Some(flow.opened_at + if is_owner { OWNER_WAITS } else { OTHERS_WAIT })
}

impl JoinBody {
    /// Returns when to look at a frame whose proposal is of use `until` that time.
    pub(crate) fn commit_deadline(&self, until: Instant) -> Instant {
        self.local_at.map_or(until, |at| at.min(until))
    }
}

impl Mac {
    /// Puts off a join's proposal while the log lacks a local join of the device, and returns
    /// whether it has. The log would choose a lower JoinNonce, which the device refuses.
    pub(crate) fn await_local_joins(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut JoinFlow,
        (request, until): (RequestId, Instant),
    ) -> bool {
        let waits = flow.body.join.as_ref().is_some_and(|join| {
            join.mac_version.dev_nonce_rises()
                && devices.local_join(join.dev_eui).is_some_and(|view| view.has_joined)
        });
        if waits && now.instant >= until {
            self.give_up(now, flow);
        } else if waits {
            flow.stage = Stage::Committing { request, has_failed: true, until };
            flow.deadline = flow.body.commit_deadline(until.min(now.instant + LOOK_AGAIN));
        }
        waits
    }

    /// Begins a local join if its time has come, and returns whether it had. The proposal stays
    /// open, and wins if it is committed before the disk has answered.
    pub(crate) fn handle_local_join_due(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut JoinFlow,
    ) -> bool {
        let Stage::Committing { has_failed, until, .. } = flow.stage else { return false };
        if flow.body.local_at.take_if(|at| *at <= now.instant).is_none() {
            return false;
        }
        flow.deadline = if has_failed { now.instant } else { until };
        if self.buffer.quorum_since.is_none() && now.instant < until {
            self.buffer_join(now, devices, flow);
        }
        true
    }

    fn buffer_join(&mut self, now: Now, devices: &impl Devices, flow: &mut JoinFlow) {
        let JoinRequest { dev_eui, join_eui, dev_nonce, .. } = flow.body.request;
        let Some(view) = devices.local_join(dev_eui) else { return };
        if devices.is_nonce_used(dev_eui, join_eui, dev_nonce) {
            // Another node of this side has answered.
            return self.done(now, flow);
        }
        if view.is_full {
            return self.refuse(now, flow, UplinkError::JoinBufferFull { dev_eui });
        }
        let Some(nonce) = view.join_nonce else {
            return self.log(now, dev_eui, LogLevel::Error, LogCode::Otaa, NONCES_USED_UP.into());
        };
        let lane = JoinLane(nonce.0 % JoinLane::COUNT);
        let (join, join_accept) = match self.build_join(devices, flow, Some(nonce), Some(lane)) {
            Ok(built) => built,
            Err(error) => return self.refuse(now, flow, error),
        };
        // A majority that has heard the request answers in RX1, and the device never opens RX2. But
        // two sides without a quorum drown each other out in RX2, so a retry gets a random window.
        // RX2 is slow and has one channel, so it is spared if no other side is likely to answer.
        let prefers_rx2 = match view.has_joined {
            true => self.rng.next_u32().is_multiple_of(2),
            false => !view.is_on_this_side,
        };
        flow.body.local_accept = Some((join_accept, if prefers_rx2 { 2 } else { 1 }));
        self.effects.push_back(Effect::BufferJoin(Box::new(join)));
    }

    /// Call this when the join of an [`Effect::BufferJoin`] is on disk.
    ///
    /// * Returns false if the join-accept is not sent. The caller then forgets the join.
    pub fn handle_join_buffered(
        &mut self,
        now: Now,
        devices: &impl Devices,
        join: &AcceptJoin,
    ) -> bool {
        let sent = self.change_join_flow(self.flows.of_key(FlowKey::from(join)), |mac, flow| {
            let Stage::Committing { .. } = flow.stage else { return false };
            let Some((join_accept, first_window)) = flow.body.local_accept.take() else {
                return false;
            };
            flow.body.join = Some(join.clone());
            flow.body.join_accept = join_accept;
            mac.send_join_accept(now, devices, flow, first_window);
            // The join is forgotten, so no later copy may get its join-accept.
            if matches!(flow.stage, Stage::Waiting) {
                mac.done(now, flow);
            }
            matches!(flow.stage, Stage::Sending)
        });
        sent == Some(true)
    }
}
