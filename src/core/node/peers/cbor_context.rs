//! CBOR encoding for the `context` field of uplinks and downlinks. The field holds opaque bytes
//! that only the code for the gateway's protocol interprets. If the `context` field is empty, it is
//! omitted from the encoded message.

use bytes::Bytes;
use lorawan::CONTEXT_LEN_MAX;
use minicbor::data::Type;
use minicbor::{Decoder, Encoder};

/// Encodes a non-empty `context` field as a CBOR byte string.
pub(super) fn encode<C, W: minicbor::encode::Write>(
    context: &Bytes,
    encoder: &mut Encoder<W>,
    _: &mut C,
) -> Result<(), minicbor::encode::Error<W::Error>> {
    encoder.bytes(context)?.ok()
}

/// Decodes a `context` field. A CBOR null is decoded as an empty byte string.
///
/// * Errors: the `context` field is longer than [`CONTEXT_LEN_MAX`].
pub(super) fn decode<C>(
    decoder: &mut Decoder<'_>,
    _: &mut C,
) -> Result<Bytes, minicbor::decode::Error> {
    if decoder.datatype()? == Type::Null {
        return decoder.null().map(|()| Bytes::new());
    }
    let context = decoder.bytes()?;
    if context.len() > CONTEXT_LEN_MAX {
        return Err(minicbor::decode::Error::message("the context is too long"));
    }
    Ok(Bytes::copy_from_slice(context))
}

/// Returns the value to use if a message omits the `context` field: an empty byte string.
pub(super) const fn nil() -> Option<Bytes> {
    Some(Bytes::new())
}

/// Returns whether the `context` field is empty, in which case the encoder omits it.
pub(super) const fn is_nil(context: &Bytes) -> bool {
    context.is_empty()
}
