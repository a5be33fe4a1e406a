//! Passes uplinks to their payload codecs, and the reports of scripts to those who have asked.

use broker::BrokerView;
use clock::{Now, WallTime};
use codec::{Report, Task};
use integration::payload_codec::{self, NO_CODEC, Step};
use mac::{Decoded, FrameId};

use crate::effect::Effect;
use crate::input::Token;
use crate::machine::Node;

impl Node {
    pub(crate) fn decode(&mut self, now: Now, id: FrameId, task: Task, received_at: WallTime) {
        let device = self.state.device(id.dev_eui);
        match device.and_then(|one| payload_codec::begin_for(&self.state, one, task, received_at)) {
            Some(Step::Script(mut job)) => {
                job.is_urgent = true;
                self.effects.push_back(Effect::RunScript { token: Token::Decode(id), job })
            }
            Some(Step::Done(report)) => self.decoded(now, id, report),
            None => self.decoded(now, id, Report::failed(NO_CODEC)),
        }
    }

    pub(crate) fn handle_script_ran(&mut self, now: Now, token: Token, report: Report) {
        match token {
            Token::Decode(id) => self.decoded(now, id, report),
            Token::HeldEvent(key) => self.handle_held_decoded(now, key, report),
            Token::Broker(token) => {
                self.broker.handle_script_ran(
                    BrokerView { now, state: &self.state },
                    token,
                    report,
                );
            }
            Token::Mac(_) | Token::Buffer(_) | Token::Airtime => {}
        }
    }

    fn decoded(&mut self, now: Now, id: FrameId, report: Report) {
        if report.is_busy {
            return self.metrics.decodes.count("too_late");
        }
        let (decoded, result) = decoded_of(report);
        let is_in_time = self.mac.handle_decoded(now, id, decoded);
        self.metrics.decodes.count(if is_in_time { result } else { "too_late" });
    }
}

/// Returns what an event takes of a report, and its label in metrics.
pub(super) fn decoded_of(report: Report) -> (Decoded, &'static str) {
    match report.into_json() {
        Ok(object) => (Decoded::Object(object), "decoded"),
        Err(why) => (Decoded::Failed(why), "failed"),
    }
}
