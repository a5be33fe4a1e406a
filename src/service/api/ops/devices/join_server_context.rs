//! Converts what a session has in place of an AppSKey that only the application can read.

use backend_interfaces::{JoinServerContext, KeyEnvelope, LABEL_BYTES_MAX};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::ApiError;
use crate::endpoint::ApiResult;
use crate::wire;

pub(crate) fn context_to_wire(context: &JoinServerContext) -> wire::JoinServerContext {
    let envelope = |key: &KeyEnvelope| wire::KeyEnvelope {
        kek_label: key.kek_label.clone(),
        aes_key: STANDARD.encode(&key.aes_key),
    };
    wire::JoinServerContext {
        session_key_id: hex::encode(&context.session_key_id),
        app_s_key: context.app_s_key.as_ref().map(envelope),
    }
}

pub(crate) fn context_of_wire(given: &wire::JoinServerContext) -> ApiResult<JoinServerContext> {
    let invalid = |why| ApiError::invalid("session.joinServerContext", why);
    let session_key_id = hex::decode(&given.session_key_id)
        .ok()
        .filter(|id| id.len() <= JoinServerContext::ID_BYTES_MAX)
        .ok_or_else(|| invalid("sessionKeyId has up to 256 bytes in hexadecimal"))?;
    // A key without a label would be stored in the clear.
    let envelope = |key: &wire::KeyEnvelope| {
        let has_label = (1..=LABEL_BYTES_MAX).contains(&key.kek_label.len());
        let aes_key = user_text::base64(&key.aes_key).filter(|it| has_label && it.len() == 24);
        let aes_key = aes_key.ok_or_else(|| invalid("appSKey has a label, and 24 bytes in base64"));
        ApiResult::Ok(KeyEnvelope { kek_label: key.kek_label.clone(), aes_key: aes_key? })
    };
    let app_s_key = given.app_s_key.as_ref().map(envelope).transpose()?;
    Ok(JoinServerContext { session_key_id, app_s_key })
}
