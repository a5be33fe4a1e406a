//! Finds the frame of an end device in that of its relay.

use std::sync::Arc;

use bytes::Bytes;
use lorawan::Frame;

use super::{Decoder, FrameContent, TracedFact};
use crate::oracle::{Reading, Transmission};

impl Decoder {
    /// Remembers what a relay forwards in an uplink with this payload.
    pub fn relayed(&mut self, payload: &Bytes, carried: &Arc<FrameContent>) {
        self.relayed.insert(payload.clone(), Arc::clone(carried));
    }

    /// Returns the end device's reading in that of a relay.
    pub fn reading_in(&self, outer: &Reading) -> Option<&Reading> {
        match self.relayed.get(&outer.payload)?.as_ref() {
            FrameContent::Data { reading, .. } => Some(reading),
            FrameContent::Join { .. } => None,
        }
    }

    /// Returns the downlink to an end device, if the last one that was decoded had one in it.
    pub fn take_unwrapped(&mut self) -> Option<TracedFact> {
        self.unwrapped.take()
    }

    /// * `asked`: the uplinks that the downlink to the relay could answer.
    pub(super) fn unwrap(
        &mut self,
        how: Transmission,
        asked: &[Arc<FrameContent>],
        inner: &Bytes,
    ) -> Result<TracedFact, String> {
        let within = asked.iter().filter_map(|outer| match outer.as_ref() {
            FrameContent::Data { reading, .. } => self.relayed.get(&reading.payload).cloned(),
            FrameContent::Join { .. } => None,
        });
        let within: Vec<_> = within.collect();
        match Frame::parse(inner) {
            Ok(Frame::JoinAccept(accept)) => self.join_accept(how, &within, accept, inner),
            Ok(Frame::Data(data)) => self.data(how, &within, &data, inner),
            Ok(_) | Err(_) => {
                Err(format!("a relay is to repeat {inner:02x?}, which is no downlink"))
            }
        }
    }
}
