//! Decides what a buffered uplink gets for the MAC commands that its device repeats.
//!
//! A device repeats a *sticky* answer, such as RXParamSetupAns, until it hears any downlink. A node
//! that answers such an uplink without a quorum must therefore follow the answer itself, and must
//! give it to the log before any newer uplink. If the other side may hear the device, newer uplinks
//! would reach the log from there, so the node sends nothing.

use lorawan::{DownlinkMacCommand as Down, MacCommand as _, UplinkMacCommand as Up};

use crate::AcceptUplink;
use crate::machine::Mac;
use crate::machine::answer::respond::DownlinkContext;
use crate::machine::views::Devices;
use crate::transition::is_sticky;

pub(crate) fn has_sticky_answer(uplink: &AcceptUplink) -> bool {
    Up::walk(&uplink.mac_commands).map_while(Result::ok).any(is_sticky)
}

impl Mac {
    /// Returns whether the log must first get a buffered answer that this uplink does not repeat.
    pub(crate) fn awaits_sticky_answer(
        &self,
        devices: &impl Devices,
        uplink: &AcceptUplink,
    ) -> bool {
        self.buffer.has_device(uplink.dev_eui)
            && !has_sticky_answer(uplink)
            && devices
                .session(uplink.dev_eui, uplink.session_epoch)
                .and_then(|view| self.last_uplinks.with_sticky_answers(&view, uplink.f_cnt))
                .is_some()
    }
}

impl DownlinkContext<'_> {
    /// Leaves out the answers to requests that the log must have first. The device repeats those
    /// until they are answered, so the rest of the downlink need not wait.
    pub(super) fn postpone_requests(&mut self, devices: &impl Devices, uplink: &AcceptUplink) {
        let is_sticky = has_sticky_answer(uplink);
        let mut commands = Up::walk(&uplink.mac_commands).map_while(Result::ok);
        let needs_log = commands.any(|one| matches!(one, Up::ResetInd { .. }))
            || is_sticky && !devices.is_on_this_side(uplink.dev_eui);
        if !self.answers.sticky || needs_log {
            return;
        }
        // With local downlinks, the node and the log follow a buffered DeviceModeInd.
        let follows_mode = devices.has_local_downlinks(uplink.dev_eui);
        let waits = |one: &Down| {
            *one == Down::PingSlotInfoAns
                || matches!(one, Down::DeviceModeConf { .. }) && !follows_mode
        };
        let answers = Down::walk(&self.answers.bytes).map_while(Result::ok);
        let kept: Vec<_> = answers.filter(|one| !waits(one)).collect();
        self.answers.bytes = Down::encode_all(&kept);
        self.answers.sticky = false;
        self.due = uplink.confirmed || uplink.adr_ack_req || is_sticky || !kept.is_empty();
    }
}
