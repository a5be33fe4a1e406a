//! Handles an uplink that another one of its device has overtaken on the way to the log.

use clock::{GpsTime, Now, WallTime};
use lorawan::DevEui;

use super::gateway_clocks::LATE_AFTER;
use crate::clock_reading::{agree, told_times};
use crate::machine::Mac;
use crate::machine::buffer::uplink_buffer::FrameId;
use crate::machine::views::Devices;
use crate::{AcceptUplink, UplinkReply};

impl Mac {
    /// Returns the second proposal of an uplink that was refused because another one of its device
    /// was committed first; `None` if its session has ended, and no other can take it.
    pub(crate) fn late_proposal(
        &mut self,
        now: Now,
        devices: &impl Devices,
        accept: &AcceptUplink,
        reply: &UplinkReply,
    ) -> Option<AcceptUplink> {
        let AcceptUplink { dev_eui, session_epoch, f_cnt, .. } = *accept;
        let mut accept = accept.clone();
        if *reply == UplinkReply::Gone {
            let view = devices.current_session(dev_eui).filter(|view| !view.is_disabled)?;
            let session = view.session;
            // With this flag it continues the session that a restart of the device has begun.
            accept.f_cnt_reset &= session.abp && session.uplink.last.is_some_and(|at| at < f_cnt);
            if !is_judged_by_time(devices, dev_eui)
                && !accept.f_cnt_reset
                && !devices.lacks_uplink(dev_eui, session_epoch, f_cnt)
            {
                return None;
            }
        }
        // Two live frames can also change places on their way to the log.
        let is_of_backlog = |heard: &WallTime| accept.received_at.since(*heard) > LATE_AFTER;
        let claimed = accept.receptions.iter().find_map(|one| {
            let told = told_times(one.gps_micros.map(GpsTime::from_micros), one.gw_time);
            self.clocks.claimed(now, devices, one.gateway, told)
        });
        if let Some(heard) = claimed.filter(is_of_backlog) {
            accept.received_at = self.gateway_times.next(heard, dev_eui);
            // The codec has got the time of arrival as `recvTime`.
            accept.awaits_codec = accept.decoded.is_some();
        }
        Some(accept)
    }

    /// Call this when the cluster has accepted or rejected an uplink that another node proposed.
    /// An uplink in this node's buffer can have the same bytes, and be another reading.
    pub fn handle_committed_elsewhere(
        &mut self,
        devices: &impl Devices,
        accept: &AcceptUplink,
        accepted: bool,
    ) {
        let id = FrameId::of(accept);
        let Some(own) = self.buffer.get(&id) else { return };
        if agree(own.received_at, accept.received_at) || !is_judged_by_time(devices, id.dev_eui) {
            self.handle_committed(&id, accepted);
        }
    }
}

/// Returns whether the device can send the same bytes as several readings. The cluster tells them
/// apart by their times, so a node must not discard one for its bytes alone.
pub(crate) fn is_judged_by_time(devices: &impl Devices, dev_eui: DevEui) -> bool {
    devices.current_session(dev_eui).is_some_and(|view| view.skip_f_cnt_check)
}
