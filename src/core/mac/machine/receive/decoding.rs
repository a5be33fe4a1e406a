//! Has an uplink's payload decoded while its deduplication window is open. The window does not wait
//! for the codec. An uplink without an answer is proposed all the same, and only its event waits.

use clock::{Duration, Now};

use crate::machine::Mac;
use crate::machine::buffer::uplink_buffer::FrameId;
use crate::machine::effect::Effect;
use crate::machine::flow::{Flow, FlowKey, Stage};
use crate::machine::relay::unwrap::is_forwarding;
use crate::machine::views::Devices;
use crate::{AcceptUplink, Decoded};

/// The time that a codec gets for an uplink which this node takes over after its window.
const TAKEN_OVER_WAIT: Duration = Duration::from_millis(50);

const NOT_IN_TIME: &str = "the codec has not answered before the uplink was due";
const NOT_ASKED: &str = "not decoded, because the uplink had no deduplication window";

/// Marks an uplink whose codec has yet to answer.
pub(super) fn await_codec(devices: &impl Devices, accept: &mut AcceptUplink) {
    let is_readable =
        accept.f_port.is_some() && accept.join_server.is_none() && !is_forwarding(devices, accept);
    accept.awaits_codec = is_readable && devices.has_codec(accept.dev_eui);
    accept.decoded = accept.awaits_codec.then(|| Decoded::Failed(NOT_ASKED.to_owned()));
}

impl Mac {
    /// Asks the codec, if the frame has one and is new. Returns whether it has asked.
    pub(crate) fn decode(&mut self, flow: &mut Flow) -> bool {
        let (Stage::Collecting, Some(body)) = (&flow.stage, flow.body.data_mut()) else {
            return false;
        };
        let accept = &mut body.accept;
        let Some(f_port) = accept.f_port.filter(|_| accept.decoded.is_some() && !body.repeat)
        else {
            return false;
        };
        accept.decoded = Some(Decoded::Failed(NOT_IN_TIME.to_owned()));
        let (id, data, received_at) =
            (FrameId::of(accept), accept.data.clone(), accept.received_at);
        self.effects.push_back(Effect::Decode { id, f_port, data, received_at });
        true
    }

    /// Asks the codec about a frame that another node was to handle. Returns whether it has asked.
    pub(super) fn decode_taken_over(&mut self, now: Now, flow: &mut Flow) -> bool {
        let has_asked = self.decode(flow);
        if has_asked {
            flow.deadline = flow.deadline.max(now.instant + TAKEN_OVER_WAIT);
        }
        has_asked
    }

    /// Call this with the answer to an [`Effect::Decode`]. Returns false if it comes too late.
    pub fn handle_decoded(&mut self, now: Now, id: FrameId, decoded: Decoded) -> bool {
        let taken = self.change_data_flow(self.flows.of_key(FlowKey::Data(id)), |mac, flow| {
            let is_open = matches!(flow.stage, Stage::Collecting);
            if is_open {
                flow.body.accept.decoded = Some(decoded);
                flow.body.accept.awaits_codec = false;
                // An overdue window keeps its place, or later uplinks would overtake this one.
                let window_end = (flow.opened_at + mac.config.dedup).max(now.instant);
                flow.deadline = flow.deadline.min(window_end);
            }
            is_open
        });
        taken == Some(true)
    }
}
