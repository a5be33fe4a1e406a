//! Reads a join server's response to a [`JoinReq`], and opens its keys.
//!
//! The join-accept is encrypted for the device, so only the transaction tells whose it is. Unknown
//! fields and result codes are accepted, and `null` counts as absent.

use core::fmt;

use lorawan::{Frame, Key};
use minicbor::{Decode, Encode};
use planted_bugs::Bug;
use serde_json::Value;

use crate::envelope::from_hex;
use crate::{JoinReq, Keks, KeyEnvelope, LABEL_BYTES_MAX, UnwrapError};

/// Size limit of a response, in bytes. A JoinAns has about 700, and a PRStartAns has all tokens.
pub const ANSWER_BYTES_MAX: usize = 64 << 10;
/// How many characters of a join server's own text are passed on.
const TEXT_CHARS_MAX: usize = 200;

/// An HTTP response. Its body can have keys in the clear, and is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpAnswer {
    /// The status code.
    pub status: u16,
    /// The body.
    pub body: Vec<u8>,
}

impl HttpAnswer {
    /// Returns `null` for a body that is too long, or is no JSON.
    pub(crate) fn json(&self) -> Value {
        let json = self.body.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(&self.body);
        let json = if json.len() <= ANSWER_BYTES_MAX { json } else { b"null" };
        serde_json::from_slice(json).unwrap_or_default()
    }
}

impl fmt::Debug for HttpAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HttpAnswer({}, {} bytes)", self.status, self.body.len())
    }
}

/// How an application comes by the AppSKey of a session whose payloads the server cannot read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct JoinServerContext {
    /// Names the keys at the join server; empty if it has sent none.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub session_key_id: Vec<u8>,
    /// The AppSKey, wrapped for the application.
    #[n(1)]
    pub app_s_key: Option<KeyEnvelope>,
}

impl JoinServerContext {
    /// Size limit of `session_key_id`, in bytes. Each uplink of the session carries it.
    pub const ID_BYTES_MAX: usize = 256;
}

/// A join server's consent to a join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinAns {
    /// The encrypted join-accept.
    pub phy_payload: Vec<u8>,
    /// FNwkSIntKey, SNwkSIntKey and NwkSEncKey. Without OptNeg, all three are the NwkSKey.
    pub network_keys: [Key; 3],
    /// The AppSKey, or what the application gets in its place.
    pub app_s_key: Result<Key, JoinServerContext>,
}

/// Why a response is of no use. Each text continues "the join server ..." or "the partner ...".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AnswerError {
    /// The result code is not `Success`.
    #[error(
        "refuses it with {code}{}{description}",
        if description.is_empty() { "" } else { ": " }
    )]
    Refused {
        /// Like `MICFailed`.
        code: String,
        /// What the join server says about it.
        description: String,
    },
    /// An HTTP error without a result code.
    #[error("answers with HTTP status {0}")]
    Status(u16),
    /// A successful response without a body.
    #[error("sends an empty response, as if it were set to answer asynchronously")]
    Empty,
    /// The body is too long, or is no JSON with a result.
    #[error("sends no message of the Backend Interfaces")]
    NoMessage,
    /// This field is not that of the request.
    #[error("answers another request: its {0} differs")]
    OtherRequest(&'static str),
    /// This field is missing or malformed.
    #[error("sends no valid {0}")]
    Field(&'static str),
    /// This key cannot be opened.
    #[error("sends a key that cannot be used: its {0} {1}")]
    Key(&'static str, UnwrapError),
}

impl JoinReq {
    /// Reads the response to this request. An AppSKey under a label that `keks` lacks is taken to
    /// be for the application.
    pub fn read_answer(&self, answer: &HttpAnswer, keks: &Keks) -> Result<JoinAns, AnswerError> {
        let message = successful_message(answer)?;
        if !planted_bugs::planted(Bug::JoinAnsUnmatched) {
            self.check_header(&message)?;
        }
        let phy_payload = bytes_of(&message["PHYPayload"])
            .filter(|bytes| matches!(Frame::parse(bytes), Ok(Frame::JoinAccept(_))))
            .ok_or(AnswerError::Field("PHYPayload"))?;
        let key = |field| {
            let envelope = envelope_of(&message, field)?.ok_or(AnswerError::Field(field))?;
            envelope.open(keks).map_err(|error| AnswerError::Key(field, error))
        };
        let network_keys = if self.has_opt_neg() {
            [key("FNwkSIntKey")?, key("SNwkSIntKey")?, key("NwkSEncKey")?]
        } else {
            // LoRaWAN 1.1 calls the one network key of such a session FNwkSIntKey.
            let is_renamed = message["NwkSKey"].is_null() && !message["FNwkSIntKey"].is_null();
            let only = key(if is_renamed { "FNwkSIntKey" } else { "NwkSKey" })?;
            [only.clone(), only.clone(), only]
        };
        Ok(JoinAns { phy_payload, network_keys, app_s_key: app_s_key_of(&message, keks)? })
    }

    fn check_header(&self, message: &Value) -> Result<(), AnswerError> {
        if message["MessageType"] != "JoinAns" {
            return Err(AnswerError::OtherRequest("MessageType"));
        }
        if message["TransactionID"] != self.transaction_id {
            return Err(AnswerError::OtherRequest("TransactionID"));
        }
        let ids: [(_, &[u8]); 3] = [
            ("SenderID", &self.join_eui.to_be_bytes()),
            ("ReceiverID", &self.net_id.to_be_bytes()),
            ("DevEUI", &self.dev_eui.to_be_bytes()),
        ];
        // What is left out does not contradict the request.
        let differs = |(field, own): &&(&str, &[u8])| {
            bytes_of(&message[*field]).is_none_or(|seen| !seen.is_empty() && seen != *own)
        };
        ids.iter().find(differs).map_or(Ok(()), |(field, _)| Err(AnswerError::OtherRequest(field)))
    }
}

/// A refusal can come with any status. One of brocaar/lorawan can be a bare result.
fn successful_message(response: &HttpAnswer) -> Result<Value, AnswerError> {
    let (HttpAnswer { status, body }, message) = (response, response.json());
    let result = message.get("Result").unwrap_or(&message);
    match (result["ResultCode"].as_str(), status) {
        (Some("Success"), 200..300) => Ok(message),
        (Some(code), _) if code != "Success" => Err(AnswerError::Refused {
            code: printable(code),
            description: printable(result["Description"].as_str().unwrap_or_default()),
        }),
        (_, 200..300) if body.trim_ascii().is_empty() => Err(AnswerError::Empty),
        (_, 200..300) => Err(AnswerError::NoMessage),
        _ => Err(AnswerError::Status(*status)),
    }
}

pub(crate) fn printable(text: &str) -> String {
    let spaced = text.chars().map(|letter| if letter.is_control() { ' ' } else { letter });
    spaced.take(TEXT_CHARS_MAX).collect()
}

/// An absent field has no bytes. Returns `None` for one that is not hexadecimal.
pub(crate) fn bytes_of(field: &Value) -> Option<Vec<u8>> {
    if field.is_null() { Some(Vec::new()) } else { from_hex(field.as_str()?) }
}

fn envelope_of(message: &Value, field: &'static str) -> Result<Option<KeyEnvelope>, AnswerError> {
    let given = &message[field];
    let label = given["KEKLabel"].as_str().unwrap_or_default();
    let is_label = label.len() <= LABEL_BYTES_MAX && !label.contains(char::is_control);
    let aes_key = bytes_of(&given["AESKey"])
        .filter(|_| is_label && (given.is_object() || given.is_null()))
        .ok_or(AnswerError::Field(field))?;
    Ok((!aes_key.is_empty()).then(|| KeyEnvelope { kek_label: label.to_owned(), aes_key }))
}

fn app_s_key_of(
    message: &Value,
    keks: &Keks,
) -> Result<Result<Key, JoinServerContext>, AnswerError> {
    let envelope = envelope_of(message, "AppSKey")?;
    match envelope.as_ref().map(|envelope| envelope.open(keks)) {
        Some(Ok(key)) => Ok(Ok(key)),
        Some(Err(UnwrapError::UnknownLabel(_))) | None => {
            let session_key_id = bytes_of(&message["SessionKeyID"])
                .filter(|id| id.len() <= JoinServerContext::ID_BYTES_MAX)
                .ok_or(AnswerError::Field("SessionKeyID"))?;
            Ok(Err(JoinServerContext { session_key_id, app_s_key: envelope }))
        }
        Some(Err(error)) => Err(AnswerError::Key("AppSKey", error)),
    }
}
