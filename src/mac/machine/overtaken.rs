//! Accepts an uplink that a slow gateway brings after newer uplinks of its device.
//!
//! Such a frame looks like a replay, or like the restart of an ABP device. But its counter was
//! skipped a moment ago, so no event has it. It is proposed as late, and gets no answer.

use clock::{Duration, Now};
use lorawan::{DataFrame, Uplink};

use super::Mac;
use super::error::UplinkError;
use super::flow::FlowKey;
use super::verify::{FCntPolicy, VerifiedUplink, authenticate};
use super::views::Devices;

/// How far behind the device's newest uplink a frame can be, in frames and in time.
const FRAMES_BEHIND_MAX: u32 = 16;
const TIME_BEHIND_MAX: Duration = Duration::from_secs(30);

impl Mac {
    /// Proposes the frame as late if newer frames have overtaken it. Returns whether it did.
    ///
    /// * `verified`: the result of verifying the frame as a new one.
    pub(super) fn take_overtaken(
        &mut self,
        now: Now,
        devices: &impl Devices,
        (frame, rx): (&DataFrame<'_>, &Uplink),
        verified: &Result<VerifiedUplink, UplinkError>,
    ) -> bool {
        let is_behind = match verified {
            // A device that has restarted would repeat a confirmed frame that gets no answer.
            Ok(verified) => verified.resets && !frame.confirmed,
            Err(error) => matches!(error, UplinkError::FCntTooLow { .. }),
        };
        let own = &self.config.dev_addr_prefixes;
        let verified = is_behind.then(|| authenticate(devices, own, frame, rx, FCntPolicy::Any));
        let Some(Ok(verified)) = verified else { return false };
        let VerifiedUplink { dev_eui, epoch, f_cnt, digest, .. } = verified;
        let was_skipped = devices.session(dev_eui, epoch).is_some_and(|view| {
            let newest = view.session.uplink;
            // A gateway that has brought the newest frame is not behind: the device has restarted.
            (!verified.resets || self.recent.lacks_gateway(dev_eui, view.session, rx.gateway))
                && newest.last.is_some_and(|last| last.saturating_sub(f_cnt) <= FRAMES_BEHIND_MAX)
                && newest.at.is_some_and(|at| now.wall.since(at) <= TIME_BEHIND_MAX)
                && view.session.gaps.iter().flatten().any(|gap| (gap.from..gap.to).contains(&f_cnt))
        });
        if !was_skipped {
            return false;
        }
        let mut accept = self.data_body(now, devices, frame, rx, verified).accept;
        accept.receptions = vec![self.rx_info(now, rx, None).reception];
        let key = FlowKey::Data { dev_eui, epoch, f_cnt, digest };
        self.recent.note_logged(now, &key, now.wall, &accept.receptions);
        self.propose_late(now, &accept)
    }
}
