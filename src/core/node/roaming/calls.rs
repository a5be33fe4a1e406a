//! This node's calls to partners, and the answers to them.
//!
//! Nothing tells beforehand whether a partner answers asynchronously. So a call whose response has
//! no answer stays open. An answer that no call here waits for goes to all other nodes.

use backend_interfaces::HttpAnswer;
use backend_interfaces::roaming::{Answer, Body, Header, Kind, Message, Request};
use clock::{Duration, Instant, Now};
use integration::backend_post::{CALL_TIMEOUT, Post};
use integration::target::Target;
use lorawan::NetId;
use mac::RequestId;
use planted_bugs::Bug;

use super::collecting::Reception;
use super::expiring::Expiring;
use super::forwarding::Forward;
use super::serving::Order;
use super::{Roaming, RoamingMessage};
use crate::context::Context;
use crate::effect::Effect;

/// A little longer than a POST can last, so that its own error is the one that is told.
const OPEN_FOR: Duration = CALL_TIMEOUT.saturating_add(Duration::from_millis(500));

/// A partner that is not asynchronous may yet post an answer to a downlink within this time. If it
/// does not, its status of success is all that it says. Source: helium/downlink-service.
const TAKEN_AFTER: Duration = Duration::from_millis(500);

/// Why a call was made.
pub(super) enum Purpose {
    /// To give a partner the uplink of one of its devices.
    Uplink(Box<Forward>),
    /// To have a partner send a downlink.
    Downlink(Order),
    /// To ask a join server which network serves the device of this join-request.
    HomeNs(Vec<Reception>),
    /// To answer an asynchronous partner.
    Answer(NetId),
}

impl Purpose {
    const fn partner(&self) -> Option<NetId> {
        match self {
            Self::Uplink(forward) => Some(forward.partner),
            Self::Downlink(Order { partner, .. }) | Self::Answer(partner) => Some(*partner),
            Self::HomeNs(_) => None,
        }
    }
}

/// An answer, or else the rest of the sentence "the partner ...".
pub(super) type Outcome = Result<Answer, String>;

struct Call {
    request: RequestId,
    header: Header,
    purpose: Purpose,
    /// Whether silence means success.
    is_taken: bool,
}

/// The open calls, by the first four bytes of their request ID. A request has those as its
/// TransactionID.
#[derive(Default)]
pub(super) struct Calls(Expiring<u32, Call>);

const fn number_of(RequestId([a, b, c, d, ..]): RequestId) -> u32 {
    u32::from_be_bytes([a, b, c, d])
}

impl Calls {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.next_deadline()
    }

    fn unused_id(&mut self, cx: &mut Context) -> RequestId {
        loop {
            let request = RequestId(cx.random_bytes());
            if self.0.get_mut(&number_of(request)).is_none() {
                return request;
            }
        }
    }

    fn post(&mut self, cx: &mut Context, now: Now, call: Call, target: Target, message: &Message) {
        let (request, body) = (call.request, message.to_json().to_string().into_bytes());
        self.0.insert(number_of(request), call, now.instant + OPEN_FOR, body.len());
        let post = Box::new(Post { target, body, shares_connection: true });
        cx.effects.push_back(Effect::PostMessage { request, post });
    }
}

impl Roaming {
    /// Sends a request. Its [`Outcome`] goes to the part that `purpose` names.
    pub(super) fn call(
        &mut self,
        cx: &mut Context,
        now: Now,
        (target, header): (Target, Header),
        (kind, body): (Kind, Request),
        purpose: Purpose,
    ) {
        if self.calls.0.is_full() {
            return self.end_call(cx, now, purpose, Err("leaves too many calls open".to_owned()));
        }
        let request = self.calls.unused_id(cx);
        let header = Header { transaction_id: number_of(request), ..header };
        let message = Message { header: header.clone(), kind, body: Body::Request(body) };
        self.calls.post(
            cx,
            now,
            Call { request, header, purpose, is_taken: false },
            target,
            &message,
        );
    }

    /// Returns false if the answer cannot be posted.
    pub(super) fn post_answer(
        &mut self,
        cx: &mut Context,
        now: Now,
        (partner, role): (NetId, &str),
        message: &Message,
    ) -> bool {
        let Some(settings) = self.settings_of(cx, partner).filter(|_| !self.calls.0.is_full())
        else {
            return false;
        };
        let (request, header) = (self.calls.unused_id(cx), message.header.clone());
        let call = Call { request, header, purpose: Purpose::Answer(partner), is_taken: false };
        self.calls.post(cx, now, call, settings.target_for(role), message);
        true
    }

    /// Returns whether a POST belongs to a call that is still open.
    pub(crate) fn has_call(&mut self, request: RequestId) -> bool {
        self.calls.0.get_mut(&number_of(request)).is_some_and(|call| call.request == request)
    }

    /// Handles the end of a POST for which [`Self::has_call`] holds.
    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context,
        now: Now,
        request: RequestId,
        response: Result<HttpAnswer, String>,
    ) {
        let Some(call) = self.calls.0.get_mut(&number_of(request)) else { return };
        let outcome = match response.map(|response| call.header.read_response(&response)) {
            Ok(Ok(None)) if matches!(call.purpose, Purpose::Answer(_)) => Ok(Answer::success()),
            Ok(Ok(None)) => return self.await_answer(cx, now, number_of(request)),
            Ok(Ok(Some(answer))) => Ok(answer),
            Ok(Err(error)) => Err(error.to_string()),
            Err(why) => Err(format!("has not answered: {why}")),
        };
        if let Some(call) = self.calls.0.remove(&number_of(request)) {
            self.end_call(cx, now, call.purpose, outcome);
        }
    }

    fn await_answer(&mut self, cx: &Context, now: Now, number: u32) {
        let Some(Call { purpose: Purpose::Downlink(order), .. }) = self.calls.0.get_mut(&number)
        else {
            return;
        };
        let partner = order.partner;
        if self.settings_of(cx, partner).is_some_and(|settings| !settings.is_asynchronous)
            && let Some(call) = self.calls.0.remove(&number)
        {
            let call = Call { is_taken: true, ..call };
            self.calls.0.insert(number, call, now.instant + TAKEN_AFTER, 0);
        }
    }

    /// Handles an answer that a partner has posted to this node.
    pub(crate) fn handle_posted_answer(
        &mut self,
        cx: &mut Context,
        now: Now,
        (partner, transaction_id): (NetId, u32),
        answer: Answer,
    ) {
        if let Some(answer) = self.take_answer(cx, now, (partner, transaction_id), answer)
            && !planted_bugs::planted(Bug::RoamingAnswerStaysLocal)
        {
            RoamingMessage::Answer(partner, transaction_id, answer).broadcast(cx);
        }
    }

    /// Gives the answer back if no call of this node to that partner waits for it.
    pub(super) fn take_answer(
        &mut self,
        cx: &mut Context,
        now: Now,
        (partner, transaction_id): (NetId, u32),
        answer: Answer,
    ) -> Option<Answer> {
        let call = self.calls.0.get_mut(&transaction_id);
        if call.is_none_or(|call| call.purpose.partner() != Some(partner)) {
            return Some(answer);
        }
        let call = self.calls.0.remove(&transaction_id)?;
        self.end_call(cx, now, call.purpose, Ok(answer));
        None
    }

    pub(super) fn end_overdue_calls(&mut self, cx: &mut Context, now: Now) {
        while let Some((_, call)) = self.calls.0.pop_due(now.instant) {
            let why = || "has taken a request, and has sent no answer to it".to_owned();
            let outcome = call.is_taken.then(Answer::success).ok_or_else(why);
            self.end_call(cx, now, call.purpose, outcome);
        }
    }

    fn end_call(&mut self, cx: &mut Context, now: Now, purpose: Purpose, outcome: Outcome) {
        if let Some(partner) = purpose.partner() {
            let failure = match &outcome {
                Ok(answer) if answer.is_about_setup() => {
                    Some(format!("answers {} {}", answer.code, answer.description))
                }
                Ok(answer) if matches!(purpose, Purpose::Uplink(_)) => {
                    self.usage.note_uplink_answer(partner, answer)
                }
                Ok(_) => None,
                Err(why) => Some(why.clone()),
            };
            self.usage.note_call(cx, now, partner, failure);
        }
        match purpose {
            Purpose::Uplink(forward) => self.handle_uplink_outcome(cx, now, *forward, outcome),
            Purpose::Downlink(order) => self.handle_downlink_outcome(cx, now, &order, &outcome),
            Purpose::HomeNs(copies) => self.handle_home_network(cx, now, copies, outcome),
            Purpose::Answer(_) => {}
        }
    }
}
