//! Answers AppTimeReq, with or without a deployment. The answer is queued with the uplink's own log
//! entry, so that it goes into that uplink's receive window.

use clock::Duration;
use lorawan::app_layer::clock_sync::AppTimeReq;
use lorawan::{DevEui, MacCommand as _, UplinkMacCommand};
use mac::{AcceptUplink, Reception};

use super::requests::gps_seconds;
use crate::model::{ItemState, QueueItem};
use crate::{Applied, Refusal, State};

/// A correction is relative, and is wrong once the device has set its clock in another way.
const ANSWER_LIFETIME: Duration = Duration::from_secs(20);
/// MHDR, FHDR without FOpts, FPort and MIC.
const FRAME_OVERHEAD: usize = 13;

/// The GPS time at which the uplink began.
fn began_at(uplink: &AcceptUplink) -> Duration {
    let by_gateway = uplink.receptions.iter().find_map(Reception::true_gps_time);
    let end = by_gateway.unwrap_or_else(|| uplink.received_at.to_gps());
    let len = u8::try_from(FRAME_OVERHEAD + uplink.mac_commands.len() + uplink.data.len());
    end.since_epoch().saturating_sub(lorawan::airtime(
        uplink.modulation,
        len.unwrap_or(u8::MAX),
        true,
    ))
}

impl State {
    /// The longest wait of a device that gets its items in ping slots alone. The offset changes
    /// with each beacon, so two slots can be two periods apart.
    fn wait_for_ping_slot(&self, dev_eui: DevEui) -> Option<Duration> {
        let device = self.device(dev_eui)?;
        let profile = &self.device_profile(device.device_profile_id)?.mac;
        let settings = profile.class_b().filter(|one| one.downlink_only)?;
        let state = device.sessions.current()?.class_b().filter(|one| one.is_active)?;
        Some(Duration::from_secs(2 << state.periodicity.unwrap_or(settings.periodicity).min(7)))
    }

    /// Answers also without AnsRequired: LoRaMac-node never sets it, and asks until it is answered.
    pub(super) fn answer_app_time_req(
        &mut self,
        uplink: &AcceptUplink,
        f_port: u8,
        request: AppTimeReq,
        applied: &mut Applied,
    ) -> Result<(), Refusal> {
        // DeviceTimeAns sets the clock. A correction in another frame would be added on top.
        let mut commands = UplinkMacCommand::walk(&uplink.mac_commands).map_while(Result::ok);
        let is_set = commands.any(|command| command == UplinkMacCommand::DeviceTimeReq);
        let time = if is_set { request.device_time } else { gps_seconds(began_at(uplink)) };
        let wait = self.wait_for_ping_slot(uplink.dev_eui).unwrap_or_default();
        let item = QueueItem {
            expires_at: Some(self.time().saturating_add(ANSWER_LIFETIME + wait)),
            ..self.own_item(uplink.dev_eui, f_port, request.answer(time))
        };
        self.enqueue(uplink.dev_eui, &item, applied)?;
        self.change_device(uplink.dev_eui, |device| {
            // It overtakes all items but those in flight and those bound to a frame counter.
            let stays_ahead =
                |one: &QueueItem| one.state != ItemState::Queued || one.encrypted_f_cnt.is_some();
            let first = device.queue.iter().rposition(stays_ahead).map_or(0, |at| at + 1);
            device.queue[first..].rotate_right(1);
        });
        Ok(())
    }
}
