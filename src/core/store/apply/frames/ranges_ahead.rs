//! Keeps downlink counters reserved for the devices whose profile has local downlinks.

use lorawan::DevEui;
use mac::NodeId;
use mac::transition::with_ranges_ahead;

use crate::{Member, Reply, State};

impl State {
    /// Returns whether a node without a quorum takes and sends downlinks for this device.
    pub fn has_local_downlinks(&self, dev_eui: DevEui) -> bool {
        // Such a node could not choose the counter with which an application has encrypted.
        let device = self.device(dev_eui).filter(|device| !device.is_end_to_end_encrypted());
        let profile = device.and_then(|it| self.device_profile(it.device_profile_id));
        profile.is_some_and(|profile| profile.local_downlinks == Some(true))
    }

    /// Returns whether any profile has local downlinks.
    pub fn uses_local_downlinks(&self) -> bool {
        self.device_profiles.values().any(|profile| profile.local_downlinks == Some(true))
    }

    pub(crate) fn reserve_ranges(&mut self, node: NodeId, devices: &[DevEui]) -> Reply {
        if self.member(node).is_some_and(Member::is_live) {
            devices.iter().for_each(|dev_eui| self.fill_ranges(*dev_eui, Some(node)));
        }
        Reply::Done
    }

    /// Fills up a device's ranges. A session without one gets it for `claimant`.
    pub(super) fn fill_ranges(&mut self, dev_eui: DevEui, claimant: Option<NodeId>) {
        if !self.has_local_downlinks(dev_eui) {
            return;
        }
        self.change_device(dev_eui, |device| {
            for session in device.sessions.current_and_pending_mut() {
                let holder = session.n_f_cnt_down.range.map(|range| range.owner);
                if let Some(node) = holder.or(claimant) {
                    [session.n_f_cnt_down, session.a_f_cnt_down] = with_ranges_ahead(session, node);
                }
            }
        });
    }
}
