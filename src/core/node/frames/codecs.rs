//! Passes uplinks to their payload codecs, and the reports of scripts to those who have asked.

use clock::{Now, WallTime};
use codec::{Report, Task};
use integration::payload_codec::{self, NO_CODEC, Step};
use mac::{Decoded, FrameId};

use crate::context::Context;
use crate::effect::Effect;
use crate::input::Token;

pub(crate) fn decode(cx: &mut Context, now: Now, id: FrameId, task: Task, received_at: WallTime) {
    let device = cx.state.device(id.dev_eui);
    match device.and_then(|device| payload_codec::begin_for(&cx.state, device, task, received_at)) {
        Some(Step::Script(mut job)) => {
            job.is_urgent = true;
            cx.effects.push_back(Effect::RunScript { token: Token::Decode(id), job })
        }
        Some(Step::Done(report)) => handle_decoded(cx, now, id, report),
        None => handle_decoded(cx, now, id, Report::failed(NO_CODEC)),
    }
}

pub(crate) fn handle_decoded(cx: &mut Context, now: Now, id: FrameId, report: Report) {
    if report.is_busy {
        return cx.metrics.decodes.count("too_late");
    }
    let (decoded, result) = decoded_of(report);
    let is_in_time = cx.mac.handle_decoded(now, id, decoded);
    cx.metrics.decodes.count(if is_in_time { result } else { "too_late" });
}

/// Returns what an event takes of a report, and its label in metrics.
pub(super) fn decoded_of(report: Report) -> (Decoded, &'static str) {
    match report.into_json() {
        Ok(object) => (Decoded::Object(object), "decoded"),
        Err(why) => (Decoded::Failed(why), "failed"),
    }
}
