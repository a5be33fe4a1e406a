//! Gives a device its channel mask while the log does not have its session.
//!
//! This is the only MAC request that is sent without a commit. Without it, a gateway with eight
//! channels hears one in eight uplinks of a US915 device that ignores the CFList. The log need not
//! know: it assumes that a new session has all channels, and sends the mask again.

use std::collections::BTreeMap;

use clock::WallTime;
use lorawan::{DevEui, MacCommand as _, UplinkMacCommand};

use crate::machine::answer::respond::DownlinkContext;
use crate::transition::channel_mask_request;
use crate::{AcceptUplink, SessionEpoch};

/// A device that has not answered after so many downlinks is left alone, until it sets ADRACKReq.
const TRIES_MAX: u8 = 8;
/// Beyond this number one device is forgotten, and gets its mask once more.
const DEVICES_MAX: usize = 65_536;

/// How often each device has been sent its mask in its latest session.
#[derive(Debug, Default)]
pub(crate) struct ChannelMasks(BTreeMap<DevEui, (SessionEpoch, u8)>);

impl ChannelMasks {
    /// Returns the LinkADRReq commands for the answer to this uplink, which may be none.
    pub(super) fn request(
        &mut self,
        now: WallTime,
        context: &DownlinkContext<'_>,
        uplink: &AcceptUplink,
    ) -> Vec<u8> {
        let mut commands = UplinkMacCommand::walk(&uplink.mac_commands);
        if commands.any(|one| matches!(one, Ok(UplinkMacCommand::LinkAdrAns { .. }))) {
            self.set_tries(uplink, TRIES_MAX);
        }
        if self.tries(uplink) >= TRIES_MAX && !uplink.adr_ack_req {
            return Vec::new();
        }
        let payload_max = context.windows.iter().map(|one| one.payload_max).min().unwrap_or(0);
        let space = usize::from(payload_max).saturating_sub(context.answers.bytes.len());
        channel_mask_request(context.session(), context.view.profile, uplink.dr, now, space)
    }

    pub(super) fn note_sent(&mut self, uplink: &AcceptUplink) {
        self.set_tries(uplink, self.tries(uplink).saturating_add(1));
    }

    fn tries(&self, uplink: &AcceptUplink) -> u8 {
        let known = self.0.get(&uplink.dev_eui).filter(|(epoch, _)| *epoch == uplink.session_epoch);
        known.map_or(0, |(_, tries)| *tries)
    }

    fn set_tries(&mut self, uplink: &AcceptUplink, tries: u8) {
        if self.0.len() >= DEVICES_MAX {
            self.0.pop_first();
        }
        self.0.insert(uplink.dev_eui, (uplink.session_epoch, tries));
    }
}
