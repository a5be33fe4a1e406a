//! Counts how often a device's latest uplink was heard again, for the loss rate of ADR. Repeats are
//! not in the log, so the count travels with the device's next uplink.

use std::collections::BTreeMap;

use clock::Now;
use lorawan::DevEui;

use crate::machine::flow::{Body, Flow};
use crate::machine::{FrameId, LogCode, LogEvent, LogLevel, Mac};

/// Beyond this many devices, a count is forgotten, and ADR takes its repeats as lost.
const DEVICES_MAX: usize = 131_072;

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
    /// Tells the application that an uplink has come again.
    pub(crate) fn log_repeat(&mut self, now: Now, flow: &Flow) {
        let Body::Data(body) = &flow.body else { return };
        let frame = FrameId::of(&body.accept);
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
