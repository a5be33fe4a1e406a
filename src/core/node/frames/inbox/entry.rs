//! What the inbox keeps of a frame, and its form on disk. A page is a sequence of entries.

use std::net::SocketAddr;

use bytes::Bytes;
use clock::{Duration, Instant, WallTime};
use lorawan::Uplink;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Decoder, Encode};

use crate::peers::ForwardedUplink;

/// A frame, as far as the node has got with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// A PUSH_DATA with so many frames. An overloaded node has no time to parse it.
    Datagram { listener: u8, from: SocketAddr, bytes: Bytes, frames: usize },
    /// A reception that the MAC layer has not seen.
    Unread(Uplink),
    /// A reception that the MAC layer has seen, so that it is counted and shown already.
    Counted(Uplink),
    /// A copy of a reception that is on its way to a roaming partner.
    Visitor(Uplink),
    /// The frame of a [`mac::Overflow`].
    Verified(Bytes),
}

impl Content {
    pub(crate) const fn frames(&self) -> usize {
        match self {
            Self::Datagram { frames, .. } => *frames,
            Self::Unread(_) | Self::Counted(_) | Self::Visitor(_) | Self::Verified(_) => 1,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) arrived: WallTime,
    pub(crate) content: Content,
}

/// A record of 0.4 is a page with one of these. Its field 0 says what the frame waits for.
#[derive(Default, Encode, Decode)]
struct Stored {
    #[n(1)]
    arrived: WallTime,
    #[n(2)]
    rx: Option<ForwardedUplink>,
    #[n(3)]
    #[cbor(with = "mac::cbor_default", has_nil)]
    is_unread: bool,
    #[n(4)]
    datagram: Option<(u8, SocketAddr, ByteVec, usize)>,
    #[n(5)]
    verified: Option<ByteVec>,
    #[n(6)]
    visitor: Option<ForwardedUplink>,
}

impl Entry {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut stored = Stored { arrived: self.arrived, ..Stored::default() };
        match &self.content {
            Content::Datagram { listener, from, bytes, frames } => {
                stored.datagram = Some((*listener, *from, bytes.to_vec().into(), *frames));
            }
            Content::Unread(rx) | Content::Counted(rx) => {
                stored.rx = Some(ForwardedUplink::of(rx, rx.received_at));
                stored.is_unread = matches!(self.content, Content::Unread(_));
            }
            Content::Visitor(rx) => stored.visitor = Some(ForwardedUplink::of(rx, rx.received_at)),
            Content::Verified(frame) => stored.verified = Some(frame.to_vec().into()),
        }
        minicbor::to_vec(stored).expect("writing to a vector cannot fail")
    }

    fn of(Stored { arrived, rx, is_unread, datagram, verified, visitor }: Stored) -> Option<Self> {
        let content = if let Some((listener, from, bytes, frames)) = datagram {
            Content::Datagram { listener, from, bytes: Vec::from(bytes).into(), frames }
        } else if let Some(frame) = verified {
            Content::Verified(Vec::from(frame).into())
        } else if let Some(rx) = visitor {
            Content::Visitor(rx.build(Instant::ZERO, Duration::ZERO))
        } else {
            let rx = rx?.build(Instant::ZERO, Duration::ZERO);
            if is_unread { Content::Unread(rx) } else { Content::Counted(rx) }
        };
        Some(Self { arrived, content })
    }
}

/// Decodes the record of a page, whose first byte is its format.
pub(crate) fn entries(record: &[u8]) -> impl Iterator<Item = Entry> {
    let mut decoder = Decoder::new(record.get(1..).unwrap_or_default());
    core::iter::from_fn(move || Entry::of(decoder.decode().ok()?))
}
