//! Takes the uplinks that have waited for the node's start, or for the end of an overload. They
//! pass the checks of a live frame, are proposed as late, and get no answer.

use clock::Now;
use lorawan::{CrcStatus, Direction, Frame, Uplink};

use super::uplink::was_skipped;
use crate::machine::Mac;
use crate::machine::error::UplinkError;
use crate::machine::late::overtaken::is_judged_by_time;
use crate::machine::views::Devices;

impl Mac {
    /// Buffers a frame whose receive windows are over. Returns false if it is no data uplink.
    ///
    /// * `then`: the present instant, with the wall time of the frame's arrival.
    /// * Errors: as for [`Self::handle_uplink`].
    pub fn handle_delayed_uplink(
        &mut self,
        then: Now,
        devices: &impl Devices,
        rx: &Uplink,
    ) -> Result<bool, UplinkError> {
        if rx.crc == CrcStatus::Bad {
            return Err(UplinkError::Crc);
        }
        if devices.gateway(rx.gateway).is_none() {
            return Err(UplinkError::UnknownGateway { gateway: rx.gateway });
        }
        let Frame::Data(frame) = Frame::parse(&rx.phy_payload)? else { return Ok(false) };
        if frame.direction != Direction::Up {
            return Ok(false);
        }
        let verified = self.verify_data(then, devices, &frame, rx);
        if self.take_late(then, devices, (&frame, rx), &verified)? {
            return Ok(true);
        }
        let mut uplink = verified.inspect_err(|error| {
            self.save_unverified(then, devices, rx, error);
            self.unwrap_refused_late(then, devices, rx, error);
        })?;
        if uplink.repeat && !is_judged_by_time(devices, uplink.dev_eui) {
            return Ok(true);
        }
        // A low counter shows no restart if other nodes have accepted newer frames meanwhile.
        let view = devices.session(uplink.dev_eui, uplink.epoch);
        let is_newest = view.and_then(|view| view.session.uplink.at) < Some(then.wall);
        let f_cnt_reset = uplink.resets && is_newest && !was_skipped(devices, &uplink);
        uplink.digest = self.occurrence(devices, &uplink, frame.confirmed, then.wall);
        let mut accept = self.data_body(then, devices, &frame, rx, uplink).accept;
        accept.f_cnt_reset = f_cnt_reset;
        accept.receptions = vec![self.rx_info(then, rx, None).reception];
        self.mark_if_late(then, devices, rx, &mut accept);
        self.note_local_uplink(then, devices, &mut accept);
        self.last_uplinks.note(&accept);
        self.keep_late(then, &accept);
        self.unwrap_late(then, devices, rx, &accept);
        Ok(true)
    }
}
