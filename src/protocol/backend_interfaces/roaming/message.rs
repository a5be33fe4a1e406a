//! A whole message: who sends it to whom, and the request or the answer in it.

use lorawan::{DevEui, NetId, NsId};
use serde_json::{Value, json};

use super::fields::{Malformed, hex_or_null, integer, needed, parsed, remove_nulls, token};
use super::{Answer, DownlinkData, UplinkData};
use crate::answer::bytes_of;
use crate::{AnswerError, HttpAnswer};

/// What every message has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// A NetID, or the JoinEUI of a join server.
    pub sender: Vec<u8>,
    /// The same of the other side.
    pub receiver: Vec<u8>,
    /// A random number that the answer repeats.
    pub transaction_id: u32,
    /// Whether the Backend Interfaces have version 1.1.
    pub is_1_1: bool,
    /// The NSIDs of sender and receiver, in version 1.1.
    pub ns_ids: [Option<NsId>; 2],
    /// SenderToken and ReceiverToken.
    pub tokens: [Vec<u8>; 2],
}

impl Header {
    /// Returns the header of a request of this network. With an NSID, it has version 1.1.
    pub fn new(sender: NetId, ns_id: Option<NsId>, receiver: &[u8]) -> Self {
        Self {
            sender: sender.to_be_bytes().into(),
            receiver: receiver.into(),
            is_1_1: ns_id.is_some(),
            ns_ids: [ns_id, None],
            ..Self::default()
        }
    }

    /// Returns the header of a message in the other direction.
    ///
    /// * `ns_id`: that of this network, if the request of version 1.1 has not named it.
    #[must_use]
    pub fn reversed(mut self, ns_id: Option<NsId>) -> Self {
        let [theirs, own] = self.ns_ids;
        self.ns_ids = [own.or(ns_id.filter(|_| self.is_1_1)), theirs];
        self.tokens.reverse();
        Self { sender: self.receiver, receiver: self.sender, ..self }
    }

    fn read(message: &Value) -> Result<Self, Malformed> {
        let id = |value| bytes_of(value).filter(|id| matches!(id.len(), 3 | 8));
        let version = message["ProtocolVersion"].as_str().unwrap_or_default();
        Ok(Self {
            sender: needed(message, "SenderID", id)?,
            receiver: needed(message, "ReceiverID", id)?,
            transaction_id: needed(message, "TransactionID", integer)?,
            is_1_1: version.starts_with("1.1"),
            ns_ids: ["SenderNSID", "ReceiverNSID"].map(|field| parsed(&message[field])),
            tokens: ["SenderToken", "ReceiverToken"]
                .map(|field| token(&message[field]).unwrap_or_default()),
        })
    }

    /// Reads the HTTP response to the request with this header.
    ///
    /// * Returns `None` if the other side has taken the request, and may answer asynchronously.
    pub fn read_response(&self, response: &HttpAnswer) -> Result<Option<Answer>, AnswerError> {
        let (message, is_taken) = (response.json(), (200..300).contains(&response.status));
        let answer = Answer::read(&message).ok();
        if !is_taken && answer.as_ref().is_none_or(Answer::is_success) {
            return Err(AnswerError::Status(response.status));
        }
        // What is left out does not contradict the request.
        let id = &message["TransactionID"];
        if !id.is_null() && *id != self.transaction_id {
            return Err(AnswerError::OtherRequest("TransactionID"));
        }
        Ok(answer)
    }
}

/// A MessageType without its `Req` or `Ans`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An uplink outside of a roaming session.
    PrStart,
    /// An uplink within one, or a downlink.
    XmitData,
    /// The end of one.
    PrStop,
    /// The question to a join server, which network serves a device.
    HomeNs,
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::PrStart => "PRStart",
            Self::XmitData => "XmitData",
            Self::PrStop => "PRStop",
            Self::HomeNs => "HomeNS",
        }
    }

    fn named(name: &str) -> Option<Self> {
        let all = [Self::PrStart, Self::XmitData, Self::PrStop, Self::HomeNs];
        all.into_iter().find(|kind| kind.name() == name)
    }
}

/// What a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// To take an uplink.
    Uplink(UplinkData),
    /// To send a downlink.
    Downlink(DownlinkData),
    /// To end the roaming session of a device.
    Stop(DevEui),
    /// To name the network of a device.
    HomeNs(DevEui),
}

impl Request {
    fn read(kind: Kind, message: &Value) -> Result<Self, Malformed> {
        match kind {
            Kind::XmitData if message["ULMetaData"].is_null() => {
                DownlinkData::read(message).map(Self::Downlink)
            }
            Kind::PrStart | Kind::XmitData => UplinkData::read(message).map(Self::Uplink),
            Kind::PrStop => needed(message, "DevEUI", parsed).map(Self::Stop),
            Kind::HomeNs => needed(message, "DevEUI", parsed).map(Self::HomeNs),
        }
    }
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// A request.
    Request(Request),
    /// A request that can only be refused.
    Malformed(Malformed),
    /// An answer.
    Answer(Answer),
    /// A PRStartNotif or ErrorNotif of version 1.1. It tells what has become of an answer, and gets
    /// none itself.
    Notification(Answer),
}

/// A message of passive roaming.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Who sends it to whom.
    pub header: Header,
    /// Its type.
    pub kind: Kind,
    /// Its content.
    pub body: Body,
}

impl Message {
    /// Errors: it has no header, so that not even a refusal can be addressed.
    pub fn read(message: &Value) -> Result<Self, Malformed> {
        let name = message["MessageType"].as_str().unwrap_or_default();
        let (kind, body) = if let Some(kind) = name.strip_suffix("Req").and_then(Kind::named) {
            (kind, Request::read(kind, message).map_or_else(Body::Malformed, Body::Request))
        } else if let Some(kind) = name.strip_suffix("Ans").and_then(Kind::named) {
            (kind, Body::Answer(Answer::read(message)?))
        } else if matches!(name, "PRStartNotif" | "ErrorNotif") {
            (Kind::PrStart, Body::Notification(Answer::read(message)?))
        } else {
            return Err(Malformed("MessageType"));
        };
        Ok(Self { header: Header::read(message)?, kind, body })
    }

    /// Returns the body of the POST, or of its response.
    pub fn to_json(&self) -> Value {
        let Self { header, kind, body } = self;
        let ending = match body {
            Body::Request(_) | Body::Malformed(_) => "Req",
            Body::Answer(_) => "Ans",
            Body::Notification(_) => "Notif",
        };
        let mut message = json!({
            "ProtocolVersion": if header.is_1_1 { "1.1" } else { "1.0" },
            "SenderID": hex_or_null(&header.sender),
            "ReceiverID": hex_or_null(&header.receiver),
            "TransactionID": header.transaction_id,
            "MessageType": format!("{}{ending}", kind.name()),
            "SenderNSID": header.ns_ids[0],
            "ReceiverNSID": header.ns_ids[1],
            "SenderToken": hex_or_null(&header.tokens[0]),
            "ReceiverToken": hex_or_null(&header.tokens[1]),
        });
        match body {
            Body::Request(Request::Uplink(uplink)) => uplink.write(&mut message, header.is_1_1),
            Body::Request(Request::Downlink(downlink)) => downlink.write(&mut message),
            Body::Request(Request::Stop(dev_eui) | Request::HomeNs(dev_eui)) => {
                message["DevEUI"] = json!(dev_eui);
            }
            Body::Answer(answer) | Body::Notification(answer) => answer.write(&mut message),
            Body::Malformed(_) => {}
        }
        remove_nulls(&mut message);
        message
    }
}
