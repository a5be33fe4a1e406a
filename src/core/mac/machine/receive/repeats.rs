//! Retransmissions of an uplink. They are counted for the loss rate of ADR. They are not in the
//! log, so the count travels with the device's next uplink.

use std::collections::BTreeMap;

use clock::{Duration, Now};
use lorawan::{DevEui, Uplink};

use crate::machine::flow::{AnyFlow, RxInfo, Stage};
use crate::machine::views::Devices;
use crate::machine::{FrameId, LogCode, LogEvent, LogLevel, Mac};

/// Beyond this many devices, a count is forgotten, and ADR takes its repeats as lost.
const DEVICES_MAX: usize = crate::machine::SERVED_DEVICES_MAX;

/// The counter of each device's latest repeated uplink, and the number of its repeats.
#[derive(Debug, Default)]
pub(crate) struct Repeats(BTreeMap<DevEui, (u32, u8)>);

impl Repeats {
    pub(crate) fn count(&mut self, dev_eui: DevEui, f_cnt: u32) {
        let count = self.of(dev_eui, f_cnt);
        *count = count.saturating_add(1);
    }

    /// A downlink ends the repeats, so none is missed.
    pub(crate) fn note_answer(&mut self, dev_eui: DevEui, f_cnt: u32) {
        *self.of(dev_eui, f_cnt) = u8::MAX;
    }

    /// Returns the number of repeats of the uplink `f_cnt`.
    pub(crate) fn take(&mut self, dev_eui: DevEui, f_cnt: Option<u32>) -> u8 {
        self.0.remove(&dev_eui).filter(|(of, _)| Some(*of) == f_cnt).map_or(0, |(_, count)| count)
    }

    fn of(&mut self, dev_eui: DevEui, f_cnt: u32) -> &mut u8 {
        if self.0.len() >= DEVICES_MAX && !self.0.contains_key(&dev_eui) {
            self.0.pop_first();
        }
        let entry = self.0.entry(dev_eui).or_insert((f_cnt, 0));
        if entry.0 != f_cnt {
            *entry = (f_cnt, 0);
        }
        &mut entry.1
    }
}

impl Mac {
    /// Gives a copy of a confirmed uplink a flow of its own, if the device may still lack its ACK.
    /// The earlier copies can be from a gateway's backlog, and this one from the live transmission.
    pub(super) fn admit_retransmission(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: &Uplink,
        copy: &RxInfo,
    ) {
        let Some(AnyFlow::Data(flow)) = self.flows.with_frame(&rx.phy_payload) else { return };
        let body = &flow.body;
        if !body.accept.confirmed || flow.copies.iter().any(|one| one.is_duplicate_of(copy)) {
            return;
        }
        // A station fails in silence. An answer to the same transmission would collide with its
        // answer, so this copy must be of another channel, or come after RX1.
        let is_of_next_transmission = || {
            let view = devices.session(body.accept.dev_eui, body.accept.session_epoch);
            let rx1_delay_s = view.map_or(1, |view| view.session.rx1_delay_s.max(1));
            flow.copies.iter().all(|one| one.frequency_hz != copy.frequency_hz)
                || now.instant.since(flow.opened_at) >= Duration::from_secs(rx1_delay_s.into())
        };
        let is_due = matches!(flow.stage, Stage::Done { is_unanswered: true })
            || matches!(flow.stage, Stage::Sending) && is_of_next_transmission();
        if is_due {
            self.flows.detach(&rx.phy_payload);
        }
    }

    /// Tells the application that an uplink has come again.
    pub(crate) fn log_repeat(&mut self, now: Now, frame: FrameId) {
        let event = LogEvent {
            dev_eui: frame.dev_eui,
            level: LogLevel::Info,
            code: LogCode::UplinkFCntRetransmission,
            description: format!("uplink {} received again", frame.f_cnt),
            frame: Some(frame),
            context: vec![("f_cnt_up", frame.f_cnt.to_string())],
        };
        self.log_event(now, event);
    }
}
