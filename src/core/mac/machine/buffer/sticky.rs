//! Decides what a buffered uplink gets for the MAC commands that its device repeats.

use lorawan::{DownlinkMacCommand as Down, MacCommand as _, UplinkMacCommand as Up};

use crate::AcceptUplink;
use crate::machine::answer::respond::DownlinkContext;
use crate::transition::is_sticky;

impl DownlinkContext<'_> {
    /// Leaves out the answers to requests that the log must have first. The device repeats those
    /// until they are answered, so the rest of the downlink need not wait.
    ///
    /// * `follows_mode`: whether the node and the log follow a buffered DeviceModeInd.
    pub(super) fn postpone_requests(&mut self, uplink: &AcceptUplink, follows_mode: bool) {
        let needs_log = |one| is_sticky(one) || matches!(one, Up::ResetInd { .. });
        let mut commands = Up::walk(&uplink.mac_commands).map_while(Result::ok);
        if !self.answers.sticky || commands.any(needs_log) {
            return;
        }
        let waits = |one: &Down| {
            *one == Down::PingSlotInfoAns
                || matches!(one, Down::DeviceModeConf { .. }) && !follows_mode
        };
        let answers = Down::walk(&self.answers.bytes).map_while(Result::ok);
        let kept: Vec<_> = answers.filter(|one| !waits(one)).collect();
        self.answers.bytes = Down::encode_all(&kept);
        self.answers.sticky = false;
        self.due = uplink.confirmed || uplink.adr_ack_req || !kept.is_empty();
    }
}
