//! Tells whether a crash could still lose an uplink, for a sender that waits to be sure.

use bytes::Bytes;
use lorawan::Frame;

use super::uplink_buffer::FrameId;
use crate::Digest;
use crate::machine::Mac;
use crate::machine::flow::AnyFlow;

impl Mac {
    /// Returns whether a frame that [`Self::handle_uplink`] has taken is on a disk, or is of no use
    /// to the cluster.
    #[must_use]
    pub fn is_durable(&self, frame: &Bytes) -> bool {
        match self.flows.with_frame(frame) {
            Some(AnyFlow::Data(flow)) => match self.buffer.get(&FrameId::of(&flow.body.accept)) {
                Some(entry) => entry.on_disk,
                None => flow.body.repeat || !flow.stage.is_undecided(),
            },
            Some(AnyFlow::Join(_)) => true,
            // A late frame goes to the buffer at once, and has no flow that knows its session.
            None => {
                let Ok(Frame::Data(frame)) = Frame::parse(frame) else { return true };
                let digest = Digest::of(frame.mtype(), frame.f_port, frame.frm_payload);
                self.buffer.unwritten().all(|id| id.digest.content() != digest.content())
            }
        }
    }
}
