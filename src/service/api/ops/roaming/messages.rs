//! Takes the messages of roaming partners. A message counts only with the token of the partner
//! that it names as its sender.

use backend_interfaces::roaming::Message;
use integration::roaming::Settings;
use lorawan::NetId;
use node::RoamingResponse;
use secrets::Secret;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{Params, ResponseFormat, schema};
use crate::wire::BackendMessage;
use crate::{ApiError, Unavailable};

const EXAMPLE: &str = r#"{"ProtocolVersion": "1.0", "SenderID": "00003c", "ReceiverID": "000013",
    "TransactionID": 7, "MessageType": "PRStopReq", "DevEUI": "0102030405060708"}"#;

/// Take a message of passive roaming.
#[derive(Clone, Debug)]
pub struct TakeRoamingMessage {
    /// The message.
    pub message: Value,
    /// What the caller shows in its header `Authorization`. The HTTP server sets it.
    pub token: Secret,
}

impl TakeRoamingMessage {
    fn of(params: &Params) -> Self {
        Self { message: params.body.clone().into(), token: Secret::new(String::new()) }
    }
}

#[endpoint(Public, AlwaysLocal, POST "/api/v1/roaming" {
    summary: "Where roaming partners post their messages, each with its own token.",
    body: schema::<BackendMessage>,
    example: EXAMPLE,
    form: ResponseFormat::BackendInterfaces,
    parse: |params| Ok(Self::of(params)),
}, POST "/api/v1/roaming/{role}" {
    summary: "The same, for a partner that adds `/fns`, `/sns` or `/hns`.",
    body: schema::<BackendMessage>,
    example: EXAMPLE,
    form: ResponseFormat::BackendInterfaces,
    parse: |params| Ok(Self::of(params)),
})]
async fn take_roaming_message(
    cx: RequestContext,
    call: TakeRoamingMessage,
) -> ApiResult<BackendMessage> {
    if cx.state.cluster().is_none() {
        return Err(ApiError::Unavailable(Unavailable::Starting));
    }
    let message =
        Message::read(&call.message).map_err(|why| ApiError::invalid("body", why.to_string()))?;
    let partner = cx.sender_of(&message, &call.token).ok_or_else(|| {
        let why = "the SenderID is no roaming partner, or the token is not that of this partner";
        ApiError::Unauthenticated(why.to_owned())
    })?;
    match cx.backend.ask_node(move |node, now| node.handle_roaming(now, partner, message)).await? {
        RoamingResponse::Answer(answer) => {
            Ok(serde_json::from_value(answer.to_json()).expect("a message is an object"))
        }
        RoamingResponse::Empty => Ok(BackendMessage::default()),
        RoamingResponse::Unavailable => Err(ApiError::Unavailable(Unavailable::Stopping)),
    }
}

impl RequestContext {
    fn sender_of(&self, message: &Message, token: &Secret) -> Option<NetId> {
        let net_id = NetId::from_be_bytes(message.header.sender[..].try_into().ok()?);
        let settings = Settings::open(&self.vault, self.state.partner(net_id)?)?;
        // The time that a comparison of hashes takes tells nothing of the token.
        (Sha256::digest(&settings.token) == Sha256::digest(token.expose())).then_some(net_id)
    }
}
