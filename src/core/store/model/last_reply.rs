//! The reply to a device's most recent uplink, join or downlink command.
//!
//! Every device that has been heard has one, so it is kept encoded. A decoded reply takes the room
//! of the largest kind, which is a planned downlink.

use mac::RequestId;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::Reply;
use crate::raft_log::codec;

/// A request and its reply. Snapshots have it as that pair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastReply(Box<[u8]>);

impl LastReply {
    /// Encodes the pair.
    pub fn new(request: RequestId, reply: &Reply) -> Self {
        // Room for the reply to an uplink.
        let mut bytes = Vec::with_capacity(64);
        codec::write(&(request, reply), &mut bytes);
        Self(bytes.as_slice().into())
    }

    /// Decodes the pair.
    pub fn to_pair(&self) -> (RequestId, Reply) {
        decode(&self.0).expect("these bytes were encoded from such a pair")
    }

    /// Returns the reply, if it is the one to `request`.
    pub(crate) fn to(&self, request: RequestId) -> Option<Reply> {
        let mut decoder = Decoder::new(&self.0);
        decoder.array().ok()?;
        let requested: RequestId = decoder.decode().ok()?;
        if requested == request { decoder.decode().ok() } else { None }
    }
}

impl<C> Encode<C> for LastReply {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        encoder.writer_mut().write_all(&self.0).map_err(encode::Error::write)
    }
}

impl<'b, C> Decode<'b, C> for LastReply {
    /// The pair is encoded anew, so that a field which this version does not know is noticed.
    fn decode(decoder: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        let (request, reply) = decoder.decode()?;
        Ok(Self::new(request, &reply))
    }
}

#[cfg(test)]
mod tests {
    use mac::UplinkReply;

    use super::*;
    use crate::model::Device;

    #[test]
    fn it_is_stored_as_the_pair_and_answers_only_its_own_request() {
        let (request, reply) = (RequestId([1; 16]), Reply::Uplink(UplinkReply::Conflict));
        let last = LastReply::new(request, &reply);
        let bytes = minicbor::to_vec((request, &reply)).unwrap();
        assert_eq!(minicbor::to_vec(&last).unwrap(), bytes);
        assert_eq!(decode::<LastReply>(&bytes).unwrap(), last);
        assert_eq!((last.to(request), last.to(RequestId([2; 16]))), (Some(reply), None));
    }

    /// An `Arc` adds 16 bytes, and the allocator's next size is 1,280.
    #[test]
    fn a_device_stays_small() {
        assert!(size_of::<Device>() + 16 <= 1_024, "{} bytes", size_of::<Device>());
    }
}
