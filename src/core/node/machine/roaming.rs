//! Passes the messages of roaming partners to [`crate::roaming`], and their uplinks to the MAC
//! layer.

use backend_interfaces::roaming::{Answer, Body, Message, Request, ResultCode};
use clock::Now;
use futures_channel::oneshot::{self, Receiver, Sender};
use lorawan::{NetId, Uplink};
use mac::UplinkError;

use super::Node;
use crate::roaming::{RoamingResponse, receptions_of};

impl Node {
    /// Handles a message whose sender has proved to be this partner.
    pub fn handle_roaming(
        &mut self,
        now: Now,
        partner: NetId,
        message: Message,
    ) -> Receiver<RoamingResponse> {
        let (response, receiver) = oneshot::channel();
        if let Body::Answer(answer) = message.body {
            let transaction = (partner, message.header.transaction_id);
            self.roaming.handle_posted_answer(&mut self.cx, now, transaction, answer);
            response.send(RoamingResponse::Empty).ok();
        } else if let Body::Notification(result) = &message.body {
            self.roaming.handle_notification(&self.cx, partner, result);
            response.send(RoamingResponse::Empty).ok();
        } else if let Body::Request(request @ Request::Uplink(data)) = &message.body
            && !self.cx.takes_frames()
        {
            // The frame is kept if it can be, because ChirpStack does not try another node.
            let refusal = self.roaming.refusal_of(&self.cx, partner, (&message.header, request));
            if refusal.is_none() && !self.cx.rules.witness {
                let (_, receptions) = receptions_of(&mut self.cx, now, partner, data);
                self.take_receptions(now, receptions).ok();
            }
            response.send(RoamingResponse::Unavailable).ok();
        } else {
            self.handle_roaming_request(now, partner, message, response);
        }
        self.settle(now);
        receiver
    }

    fn handle_roaming_request(
        &mut self,
        now: Now,
        partner: NetId,
        message: Message,
        response: Sender<RoamingResponse>,
    ) {
        let (cx, roaming) = (&mut self.cx, &mut self.roaming);
        let Some(id) = roaming.open_request(cx, now.instant, (partner, &message), response) else {
            return;
        };
        let answer = match message.body {
            Body::Request(request)
                if let Some(refusal) =
                    roaming.refusal_of(cx, partner, (&message.header, &request)) =>
            {
                refusal
            }
            Body::Request(Request::Uplink(data)) => {
                let (ticket, receptions) = receptions_of(cx, now, partner, &data);
                let taken = self.take_receptions(now, receptions);
                let request = (partner, id, message.header);
                return self.roaming.finish_uplink(
                    &mut self.cx,
                    now,
                    request,
                    (ticket, data),
                    taken,
                );
            }
            Body::Request(Request::Downlink(data)) => {
                return roaming.handle_downlink_request(cx, now, (partner, id), data);
            }
            Body::Request(Request::Stop(dev_eui)) => roaming.stop(cx, partner, dev_eui),
            Body::Request(Request::HomeNs(dev_eui)) => roaming.home_network(cx, dev_eui),
            Body::Malformed(why) => Answer::new(ResultCode::MalformedRequest, why.to_string()),
            Body::Answer(_) | Body::Notification(_) => unreachable!("it opens no request"),
        };
        roaming.answer(cx, now, id, answer);
    }

    /// Errors: none of the receptions is taken.
    fn take_receptions(&mut self, now: Now, receptions: Vec<Uplink>) -> Result<(), UplinkError> {
        let results = receptions.into_iter().map(|uplink| self.handle_uplink(now, &uplink).result);
        let none = UplinkError::UnknownGateway { gateway: lorawan::GatewayEui::default() };
        results.reduce(Result::or).unwrap_or(Err(none))
    }
}
