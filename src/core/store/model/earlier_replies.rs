//! A per-device cache of replies, which lets a late retry receive the same reply as the original
//! request. The cache holds the state machine's replies to uplink, join and downlink commands. The
//! reply to the device's most recent command is stored separately, in `Device::last_reply`.

use mac::RequestId;
use minicbor::{Decode, Decoder, Encode};

use crate::Reply;
use crate::raft_log::codec;

/// Maximum number of `PlanDownlink` replies that are cached per device, including the newest reply.
/// Uplink, join and other replies share a separate quota of the same size. Because the quotas are
/// separate, a burst of `PlanDownlink` replies cannot push an uplink reply or a join reply out of
/// the cache.
const REPLIES_PER_KIND: usize = 2;

/// The older entries in a device's reply cache. Each reply is stored with its request identifier,
/// newest first. The replies are stored in encoded form, which uses one twentieth as much memory as
/// the decoded values. Saving memory matters here, because nearly every device has cached replies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct EarlierReplies(
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    Vec<u8>,
);

impl EarlierReplies {
    /// Returns the cached reply to `request`.
    pub fn find(&self, request: RequestId) -> Option<Reply> {
        self.iter().find(|(requested, _)| *requested == request).map(|(_, reply)| reply)
    }

    /// Returns the cached replies with their request identifiers, newest first.
    pub fn iter(&self) -> impl Iterator<Item = (RequestId, Reply)> + '_ {
        let mut decoder = Decoder::new(&self.0);
        core::iter::from_fn(move || decoder.decode().ok())
    }

    /// Adds a reply (`before`) to the device's cache of older replies. Call this function when
    /// `newest` replaces `before` in `Device::last_reply`. The cache holds at most
    /// `REPLIES_PER_KIND` replies to `PlanDownlink` commands, and the same number of other replies.
    /// A new `PlanDownlink` reply can evict only the oldest `PlanDownlink` reply. Other replies
    /// likewise evict only each other, oldest first. The cache's size limits also count the most
    /// recent reply, although that reply is stored separately. Returns `None` if the resulting list
    /// is empty.
    pub(crate) fn with(
        newest: &Reply,
        before: (RequestId, Reply),
        earlier: Option<Self>,
    ) -> Option<Self> {
        let mut kept = [0_usize; 2];
        kept[usize::from(is_plan(newest))] += 1;
        let mut bytes = Vec::new();
        let earlier = earlier.unwrap_or_default();
        for (request, reply) in core::iter::once(before).chain(earlier.iter()) {
            let of_kind = &mut kept[usize::from(is_plan(&reply))];
            if *of_kind < REPLIES_PER_KIND {
                *of_kind += 1;
                codec::write(&(request, reply), &mut bytes);
            }
        }
        bytes.shrink_to_fit();
        (!bytes.is_empty()).then_some(Self(bytes))
    }
}

const fn is_plan(reply: &Reply) -> bool {
    matches!(reply, Reply::Plan(_))
}
