//! Follows a DeviceModeInd that newer uplinks have overtaken.
//!
//! With local downlinks, a node without a quorum confirms it, and the device does not repeat it.

use lorawan::{MacCommand as _, UplinkMacCommand};
use mac::transition::{note_device_mode, note_gateways};
use mac::{AcceptUplink, DeviceSession, SessionEpoch};

use crate::State;
use crate::apply::{Applied, Change};

impl State {
    /// Call this for every accepted uplink, so that the newest indication wins.
    pub(super) fn follow_device_mode(
        &mut self,
        uplink: &AcceptUplink,
        epoch: SessionEpoch,
        applied: &mut Applied,
    ) {
        let AcceptUplink { dev_eui, f_cnt, .. } = *uplink;
        let commands = UplinkMacCommand::walk(&uplink.mac_commands).map_while(Result::ok);
        // After a restart, LoRaMac-node indicates class A and then class C in one uplink.
        let found =
            commands.filter(|one| matches!(one, UplinkMacCommand::DeviceModeInd { .. })).last();
        let Some(command) = found.filter(|_| self.has_local_downlinks(dev_eui)) else { return };
        let profile = self.device(dev_eui).map(|device| device.device_profile_id);
        let Some(profile) = profile.and_then(|id| self.device_profiles.get(&id).cloned()) else {
            return;
        };
        self.change_device(dev_eui, |device| {
            let newest = device.local_queues.as_ref().and_then(|known| known.mode_from);
            if newest.is_some_and(|(session, newest)| session == epoch && newest > f_cnt) {
                return;
            }
            let session = device.sessions.iter_mut().find(|one| one.epoch == epoch);
            let Some(session) = session.filter(|one| one.mac_version.is_1_1()) else { return };
            let mode = |one: &DeviceSession| one.link.as_ref().and_then(|link| link.device_mode);
            let before = mode(session);
            note_device_mode(session, &[command]);
            // Otherwise the gateways of a newer uplink stay.
            if mode(session) != before || session.uplink.last == Some(f_cnt) {
                note_gateways(session, &profile.mac, uplink);
            }
            device.local_queues.get_or_insert_default().mode_from = Some((epoch, f_cnt));
        });
        applied.changes.push(Change::DeviceQueue(dev_eui));
    }
}
