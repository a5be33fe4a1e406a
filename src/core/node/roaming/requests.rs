//! Answers the requests of partners: in the HTTP response, or by a POST to an asynchronous one.

use std::collections::BTreeMap;

use backend_interfaces::roaming::{Answer, Body, Header, Kind, Message, Request, ResultCode};
use bytes::Bytes;
use clock::{Duration, Instant, Now};
use futures_channel::oneshot::Sender;
use lorawan::NetId;
use mac::RequestId;

use super::Roaming;
use super::expiring::Expiring;
use crate::context::Context;

/// ChirpStack waits five seconds for an answer.
const ANSWER_WITHIN: Duration = Duration::from_millis(4_500);

/// How often the node looks whether the frame of a held answer is on a disk.
const HELD_POLL: Duration = Duration::from_millis(20);

/// The HTTP response to a partner's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoamingResponse {
    /// The answer.
    Answer(Box<Message>),
    /// The message is taken. If it is a request, its answer follows in a POST.
    Empty,
    /// This node has not taken the message, so the partner may try another.
    Unavailable,
}

struct OpenRequest {
    partner: NetId,
    /// That of the answer.
    header: Header,
    kind: Kind,
    /// The partner's role in this exchange, as in the suffix of its URL.
    role: &'static str,
    /// `None` for an asynchronous partner.
    response: Option<Sender<RoamingResponse>>,
}

impl OpenRequest {
    /// Has the partner try again. An asynchronous one does that when no answer comes.
    fn decline(self) {
        if let Some(response) = self.response {
            response.send(RoamingResponse::Unavailable).ok();
        }
    }
}

#[derive(Default)]
pub(super) struct OpenRequests {
    open: Expiring<RequestId, OpenRequest>,
    /// The answers to open requests that wait until their frame is on a disk.
    held: BTreeMap<RequestId, (Bytes, Answer)>,
    poll_at: Option<Instant>,
}

impl OpenRequests {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.open.next_deadline().into_iter().chain(self.poll_at).min()
    }

    pub(super) fn holds_answers(&self) -> bool {
        !self.held.is_empty()
    }

    /// Ends a request once `frame` is on a disk. Its sender does not try again after an answer.
    pub(super) fn hold(&mut self, now: Instant, request: RequestId, frame: Bytes, answer: Answer) {
        self.held.insert(request, (frame, answer));
        self.poll_at.get_or_insert(now + HELD_POLL);
    }
}

impl Roaming {
    /// Begins to answer a request. Returns `None` if this node cannot.
    pub(crate) fn open_request(
        &mut self,
        cx: &mut Context,
        now: Instant,
        (partner, message): (NetId, &Message),
        response: Sender<RoamingResponse>,
    ) -> Option<RequestId> {
        let Some(settings) =
            self.settings_of(cx, partner).filter(|_| !self.requests.open.is_full())
        else {
            response.send(RoamingResponse::Unavailable).ok();
            return None;
        };
        let response = if settings.is_asynchronous {
            response.send(RoamingResponse::Empty).ok();
            None
        } else {
            Some(response)
        };
        let is_of_sns =
            matches!(message.body, Body::Request(Request::Downlink(_) | Request::Stop(_)));
        let (header, kind) = (message.header.clone().reversed(settings.ns_id), message.kind);
        let bytes = header.tokens.iter().map(Vec::len).sum();
        let role = if is_of_sns { "sns" } else { "fns" };
        let id = RequestId(cx.random_bytes());
        let open = OpenRequest { partner, header, kind, role, response };
        self.requests.open.insert(id, open, now + ANSWER_WITHIN, bytes);
        Some(id)
    }

    /// Returns the refusal of a request that is for another network, or outside the partner's role.
    pub(crate) fn refusal_of(
        &self,
        cx: &Context,
        partner: NetId,
        (header, request): (&Header, &Request),
    ) -> Option<Answer> {
        let (partner, own) = (cx.state.partner(partner)?, self.network.net_id);
        let is_agreed = match request {
            Request::Uplink(_) | Request::HomeNs(_) => partner.is_served_through(),
            Request::Downlink(_) => partner.is_forwarded_to(),
            Request::Stop(_) => true,
        };
        // A HomeNSReq is addressed to a JoinEUI.
        if header.receiver != own.to_be_bytes() && !matches!(request, Request::HomeNs(_)) {
            return Some(Answer::new(ResultCode::UnknownReceiver, format!("this is NetID {own}")));
        }
        (!is_agreed).then(|| Answer::new(ResultCode::NoRoamingAgreement, "not in this role"))
    }

    /// Ends a request. Returns false if it is over, or the partner no longer waits.
    pub(crate) fn answer(
        &mut self,
        cx: &mut Context,
        now: Now,
        request: RequestId,
        answer: Answer,
    ) -> bool {
        let open = self.requests.open.remove(&request);
        open.is_some_and(|open| self.send_answer(cx, now, open, answer))
    }

    pub(super) fn release_held_answers(&mut self, cx: &mut Context, now: Now) {
        if self.requests.poll_at.is_none_or(|at| now.instant < at) {
            return;
        }
        for (request, (frame, answer)) in core::mem::take(&mut self.requests.held) {
            if cx.mac.is_durable(&frame) {
                self.answer(cx, now, request, answer);
            } else {
                self.requests.held.insert(request, (frame, answer));
            }
        }
        self.requests.poll_at = self.requests.holds_answers().then_some(now.instant + HELD_POLL);
    }

    pub(super) fn end_overdue_requests(&mut self, cx: &mut Context, now: Now) {
        while let Some((id, open)) = self.requests.open.pop_due(now.instant) {
            if self.requests.held.remove(&id).is_some() {
                open.decline();
                continue;
            }
            let answer = if open.kind == Kind::PrStart {
                let why = "the join is refused, or is answered through another gateway";
                Answer::new(ResultCode::JoinReqFailed, why)
            } else {
                Answer::new(ResultCode::Other, "it is not known whether a gateway has taken it")
            };
            self.send_answer(cx, now, open, answer);
        }
    }

    fn send_answer(
        &mut self,
        cx: &mut Context,
        now: Now,
        OpenRequest { partner, header, kind, role, response }: OpenRequest,
        answer: Answer,
    ) -> bool {
        let message = Message { header, kind, body: Body::Answer(answer) };
        match response {
            Some(response) => response.send(RoamingResponse::Answer(Box::new(message))).is_ok(),
            None => self.post_answer(cx, now, (partner, role), &message),
        }
    }
}
