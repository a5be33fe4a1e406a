//! What the nodes tell each other about roaming. Any of these messages may be lost.

use backend_interfaces::roaming::{Answer, DownlinkData};
use clock::Now;
use lorawan::{DevEui, NetId};
use mac::{NodeId, RequestId};
use minicbor::{Decode, Encode};

use super::{Roaming, Ticket};
use crate::context::Context;
use crate::peers::{DownlinkRequest, ForwardedUplink, PeerMessage};

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum RoamingMessage {
    /// An owner's downlink, for the node that has its tokens, and whether it begins with RX2.
    #[n(0)]
    Downlink(#[n(0)] DownlinkRequest, #[n(1)] bool),
    /// A copy of a visitor's frame, and whether its gateway may answer.
    #[n(1)]
    Copy(#[n(0)] ForwardedUplink, #[n(1)] bool),
    /// The sender has forwarded this frame.
    #[n(2)]
    Forwarded(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// A partner's downlink, for the node that has forwarded the uplink.
    #[n(3)]
    Transmit {
        #[n(0)]
        partner: NetId,
        #[n(1)]
        uplink: Ticket,
        #[n(2)]
        data: DownlinkData,
        #[n(3)]
        request: Ticket,
    },
    /// The answer to the request of a `Transmit`.
    #[n(4)]
    Transmitted(#[n(0)] RequestId, #[n(1)] Answer),
    /// A partner's answer with its TransactionID, for the node that waits for it.
    #[n(5)]
    Answer(#[n(0)] NetId, #[n(1)] u32, #[n(2)] Answer),
    /// A partner has ended the roaming session of a device.
    #[n(6)]
    Stop(#[n(0)] NetId, #[n(1)] DevEui),
}

impl RoamingMessage {
    pub(super) fn send(self, cx: &mut Context, to: NodeId) {
        cx.peers.send(to, PeerMessage::Roaming(Box::new(self)));
    }

    pub(super) fn broadcast(self, cx: &mut Context) {
        cx.peers.broadcast(&PeerMessage::Roaming(Box::new(self)));
    }
}

impl Roaming {
    pub(crate) fn handle_peer(
        &mut self,
        cx: &mut Context,
        now: Now,
        from: NodeId,
        message: RoamingMessage,
    ) {
        use RoamingMessage as M;
        match message {
            M::Downlink(request, is_rx2) => {
                let downlink = request.build(now.instant, cx.peers.transit(from));
                self.send_downlink(cx, now, from, &downlink, is_rx2);
            }
            M::Copy(uplink, may_answer) => self.handle_copy(cx, now, from, (uplink, may_answer)),
            M::Forwarded(frame) => self.collecting.handle_forwarded(now.instant, frame.into()),
            M::Transmit { partner, uplink, data, request } => {
                self.transmit(cx, now, (partner, uplink), data, Some(request));
            }
            M::Transmitted(request, answer) => drop(self.answer(cx, now, request, answer)),
            M::Answer(partner, transaction_id, answer) => {
                self.take_answer(cx, now, (partner, transaction_id), answer);
            }
            M::Stop(partner, dev_eui) => self.forwarding.end_sessions(partner, dev_eui),
        }
    }
}
