//! Leaves a field out of its CBOR encoding while it has its default value.
//!
//! A field that is added with `#[cbor(with = "mac::cbor_default", has_nil)]` keeps its plain type,
//! and the bytes of all that was stored without it stay the same.

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder};

/// Encodes the value as its type does.
pub fn encode<T: Encode<C>, C, W: minicbor::encode::Write>(
    value: &T,
    encoder: &mut Encoder<W>,
    context: &mut C,
) -> Result<(), minicbor::encode::Error<W::Error>> {
    value.encode(encoder, context)
}

/// Decodes the value. A null stands for the default.
pub fn decode<'b, T: Decode<'b, C> + Default, C>(
    decoder: &mut Decoder<'b>,
    context: &mut C,
) -> Result<T, minicbor::decode::Error> {
    if decoder.datatype()? == Type::Null {
        return decoder.null().map(|()| T::default());
    }
    T::decode(decoder, context)
}

/// Returns the value of a field that is missing.
pub fn nil<T: Default>() -> Option<T> {
    Some(T::default())
}

/// Returns whether the field may be left out.
pub fn is_nil<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use minicbor::{Decode, Encode};

    #[derive(Debug, Default, PartialEq, Encode, Decode)]
    struct Grown {
        #[n(0)]
        first: u8,
        #[n(1)]
        #[cbor(with = "super", has_nil)]
        added: Vec<u16>,
    }

    #[test]
    fn an_added_field_changes_no_bytes_until_it_has_a_value() {
        let before = minicbor::to_vec([7_u8]).unwrap();
        let unused = Grown { first: 7, ..Grown::default() };
        assert_eq!(minicbor::to_vec(&unused).unwrap(), before);
        assert_eq!(minicbor::decode::<Grown>(&before).unwrap(), unused);

        let used = Grown { first: 7, added: vec![1] };
        assert_eq!(minicbor::decode::<Grown>(&minicbor::to_vec(&used).unwrap()).unwrap(), used);
    }
}
