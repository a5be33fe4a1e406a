//! Keeps a confirmed item of a class C device out of RX1 and RX2.
//!
//! A device acknowledges at once only what it hears outside of these windows (`ResponseTimeout` in
//! `LoRaMac.c` of Lora-net/LoRaMac-node). Otherwise the ACK waits for its next uplink, the item
//! times out, and the device gets it a second time.

use clock::Now;

use super::downlink::class_c_window;
use crate::machine::Mac;
use crate::machine::views::{Devices, SessionView};
use crate::transition::{BEGINS_WITHIN, is_channel_in_doubt};
use crate::{AcceptUplink, DeviceClass};

impl Mac {
    /// Returns whether a class C device was silent for longer than its timeout before this uplink.
    /// One that sends more often acknowledges in time, and may leave no time outside its windows.
    pub(crate) fn follows_pause(
        &self,
        now: Now,
        devices: &impl Devices,
        uplink: &AcceptUplink,
    ) -> bool {
        let AcceptUplink { dev_eui, session_epoch: epoch, .. } = *uplink;
        let Some(view) = devices.session(dev_eui, epoch) else { return false };
        let Some(timeout) = view.profile.class_c_timeout() else { return false };
        let before = view.session.uplink.at.max(self.last_uplinks.heard_at(dev_eui, epoch));
        before.is_none_or(|at| now.wall.since(at) > BEGINS_WITHIN + timeout)
            && !self.awaits_answer(now.instant, dev_eui)
    }
}

/// Returns whether a payload of `len` bytes can follow the receive windows in class C.
pub(crate) fn can_follow_windows(view: &SessionView<'_>, len: usize) -> bool {
    let SessionView { session, profile, .. } = *view;
    let window = profile.region_table().ok().and_then(|one| class_c_window(one, session, profile));
    session.class() == DeviceClass::C
        && !session.is_behind_mesh()
        && !is_channel_in_doubt(session)
        && window.is_some_and(|window| len <= usize::from(window.payload_max))
}
