//! Passes uplinks to their payload codecs, and the reports of scripts to those who have asked.

use broker::BrokerView;
use clock::{Now, WallTime};
use codec::{Output, Report, Task};
use integration::payload_codec::{self, NO_CODEC, Step};
use mac::{Decoded, FrameId};

use crate::effect::Effect;
use crate::input::Token;
use crate::machine::Node;

impl Node {
    pub(crate) fn decode(&mut self, now: Now, id: FrameId, task: Task, received_at: WallTime) {
        let device = self.state.device(id.dev_eui);
        match device.and_then(|one| payload_codec::begin_for(&self.state, one, task, received_at)) {
            Some(Step::Script(job)) => {
                self.effects.push_back(Effect::RunScript { token: Token::Decode(id), job })
            }
            Some(Step::Done(report)) => self.decoded(now, id, report),
            None => self.decoded(now, id, Report::failed(NO_CODEC)),
        }
    }

    pub(crate) fn handle_script_ran(&mut self, now: Now, token: Token, report: Report) {
        match token {
            Token::Decode(id) => self.decoded(now, id, report),
            Token::Api(token) => self.api.handle_script_ran(token, report),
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
        let (decoded, result) = match report.into_result() {
            Ok(Output::Object(object)) => {
                (Decoded::Object(serde_json::Value::from(object).to_string()), "decoded")
            }
            Ok(Output::Payload { .. }) => {
                (Decoded::Failed("the codec has made no object".to_owned()), "failed")
            }
            Err(why) => (Decoded::Failed(why), "failed"),
        };
        let is_in_time = self.mac.handle_decoded(now, id, decoded);
        self.metrics.decodes.count(if is_in_time { result } else { "too_late" });
    }
}
