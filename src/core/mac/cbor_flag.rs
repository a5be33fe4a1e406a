//! Encodes a boolean field in CBOR if the field is `true`, and omits the field if it is `false`.
//! Adding such a boolean field to a type therefore does not change the type's encoding, as long as
//! the field is `false`.

use minicbor::data::Type;
use minicbor::{Decoder, Encoder};

/// Encodes the flag as a CBOR boolean.
pub(crate) fn encode<C, W: minicbor::encode::Write>(
    flag: &bool,
    encoder: &mut Encoder<W>,
    _: &mut C,
) -> Result<(), minicbor::encode::Error<W::Error>> {
    encoder.bool(*flag)?.ok()
}

/// Decodes a flag. A CBOR null means that the flag is not set.
pub(crate) fn decode<C>(
    decoder: &mut Decoder<'_>,
    _: &mut C,
) -> Result<bool, minicbor::decode::Error> {
    if decoder.datatype()? == Type::Null {
        return decoder.null().map(|()| false);
    }
    decoder.bool()
}

/// Returns `false`, the default for a flag that is missing from the encoded data.
pub(crate) const fn nil() -> Option<bool> {
    Some(false)
}

/// Returns whether the encoder should omit the flag, which is the case if the flag is `false`.
pub(crate) const fn is_nil(flag: &bool) -> bool {
    !*flag
}
