//! Sends the downlink of a roaming partner's device through the gateways that heard its uplink.
//!
//! It takes the way of every answer, so it keeps the schedule and the duty cycle of the gateways.
//! The answers to this network's own devices may use more of that air time.

use bytes::Bytes;
use clock::{Duration, Now};
use lorawan::{DevEui, Region, Uplink};

use super::candidates::candidates;
use super::outgoing::Outgoing;
use super::transmit::{Progress, TransmissionId};
use crate::RequestId;
use crate::machine::Mac;
use crate::machine::answer::downlink::Window;
use crate::machine::effect::{Effect, FrameOutcome, NotSent};
use crate::machine::schedule::airtime::Priority;
use crate::machine::trace::AnswerTrace;
use crate::machine::views::Devices;

/// Stands for the device in reports. The partner's word for it could name a device of a tenant.
const VISITOR: DevEui = DevEui::from_be_bytes([0xFF; 8]);

/// What a partner wants sent.
#[derive(Clone, Debug)]
pub struct PartnerDownlink<'a> {
    /// The frame.
    pub phy_payload: Bytes,
    /// The receptions of the uplink that it answers, the best first.
    pub receptions: &'a [Uplink],
    /// The region of their gateways.
    pub region: &'static Region,
    /// Whether a downlink may last at most 400 ms there.
    pub has_dwell_time: bool,
    /// From the uplink to RX1.
    pub rx1_delay: Duration,
    /// Frequency in hertz and data rate of RX1 and RX2, as far as they are offered.
    pub windows: [Option<(u32, u8)>; 2],
}

impl PartnerDownlink<'_> {
    /// Leaves out a window that the region does not allow.
    fn allowed_windows(&self) -> Vec<Window> {
        let delays = [self.rx1_delay, self.rx1_delay + lorawan::RX2_AFTER_RX1];
        let offered = [1, 2].into_iter().zip(delays).zip(self.windows);
        let allowed = offered.filter_map(|((number, delay), radio)| {
            Window::new(self.region, number, delay, radio?, self.has_dwell_time)
        });
        allowed.collect()
    }
}

impl Mac {
    /// Sends a partner's downlink. An [`Effect::SentForPartner`] with `request` tells the outcome.
    pub fn send_for_partner(
        &mut self,
        now: Now,
        devices: &impl Devices,
        request: RequestId,
        downlink: PartnerDownlink<'_>,
    ) {
        let copies: Vec<_> =
            downlink.receptions.iter().map(|rx| self.rx_info(now, rx, None)).collect();
        let (windows, len) = (downlink.allowed_windows(), downlink.phy_payload.len());
        let found = candidates(devices, &copies, &windows, self.config.gateway_delay, (len, None));
        let frame = found.map(|candidates| Outgoing {
            dev_eui: VISITOR,
            dev_addr: None,
            bytes: downlink.phy_payload,
            counter: None,
            priority: Priority::Item,
            candidates,
            carrier: None,
        });
        match frame.map(|frame| self.send(now, frame)) {
            Ok(Progress::Underway(id)) => drop(self.partner_requests.insert(id, request)),
            Ok(Progress::Ended(trace)) => self.report_to_partner(request, &trace),
            Err(why) => {
                self.effects.push_back(Effect::SentForPartner { request, outcome: Err(why) });
            }
        }
    }

    /// Reports the end of a transmission, if it was for a partner.
    pub(super) fn end_for_partner(&mut self, id: TransmissionId, trace: &AnswerTrace) {
        if let Some(request) = self.partner_requests.remove(&id) {
            self.report_to_partner(request, trace);
        }
    }

    fn report_to_partner(&mut self, request: RequestId, trace: &AnswerTrace) {
        let mut attempts = trace.attempts.iter();
        let sent = attempts.find(|one| one.status == Some(lorawan::TxStatus::Ok)).cloned();
        let why = if let Some(FrameOutcome::NotSent(why)) = trace.failure {
            why
        } else {
            NotSent::Refused
        };
        self.effects.push_back(Effect::SentForPartner { request, outcome: sent.ok_or(why) });
    }
}
