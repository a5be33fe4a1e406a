//! Encodes a value behind an `Arc` exactly like the value itself.

use std::sync::Arc;

use minicbor::{Decode, Decoder, Encode, Encoder};

/// Writes the value.
pub(crate) fn encode<C, T: Encode<C>, W: minicbor::encode::Write>(
    value: &Arc<T>,
    encoder: &mut Encoder<W>,
    context: &mut C,
) -> Result<(), minicbor::encode::Error<W::Error>> {
    value.as_ref().encode(encoder, context)
}

/// Reads the value.
pub(crate) fn decode<'b, C, T: Decode<'b, C>>(
    decoder: &mut Decoder<'b>,
    context: &mut C,
) -> Result<Arc<T>, minicbor::decode::Error> {
    T::decode(decoder, context).map(Arc::new)
}

/// The same for a text.
pub(crate) mod text {
    use super::{Arc, Decoder, Encoder};

    pub(crate) fn encode<C, W: minicbor::encode::Write>(
        value: &Arc<str>,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        encoder.str(value)?.ok()
    }

    pub(crate) fn decode<C>(
        decoder: &mut Decoder<'_>,
        _: &mut C,
    ) -> Result<Arc<str>, minicbor::decode::Error> {
        decoder.str().map(Arc::from)
    }
}
