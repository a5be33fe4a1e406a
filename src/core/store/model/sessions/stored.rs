//! The stored form of a device: an array, in which the parts of [`Sessions`] lie between the other
//! fields. A derive cannot flatten a field, so this does what it would do.
//!
//! [`Sessions`]: super::Sessions

use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::model::Device;

/// Every release has written at least so many fields.
const FIELDS_MIN: u64 = 21;

macro_rules! stored_in_this_order {
    ($($($field:ident).+),+ $(,)?) => {
        impl<C> Encode<C> for Device {
            fn encode<W: Write>(
                &self,
                encoder: &mut Encoder<W>,
                context: &mut C,
            ) -> Result<(), encode::Error<W::Error>> {
                let is_nil = [$(Encode::<C>::is_nil(&self.$($field).+)),+];
                let length = is_nil.iter().rposition(|is_nil| !is_nil).map_or(0, |last| last + 1);
                encoder.array(length as u64)?;
                let mut left = 0..length;
                $(if left.next().is_some() {
                    self.$($field).+.encode(encoder, context)?;
                })+
                Ok(())
            }
        }

        impl<'b, C> Decode<'b, C> for Device {
            fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
                let Some(length @ FIELDS_MIN..) = decoder.array()? else {
                    return Err(decode::Error::message("a device lacks fields"));
                };
                let (mut device, mut left) = (Self::default(), 0..length);
                $(if left.next().is_some() {
                    device.$($field).+ = decoder.decode_with(context)?;
                })+
                left.try_for_each(|_| decoder.skip())?;
                Ok(device)
            }
        }
    };
}

// A new field is optional, and goes at the end.
stored_in_this_order! {
    dev_eui,
    application_id,
    device_profile_id,
    name,
    description,
    join_eui,
    skip_f_cnt_check,
    is_disabled,
    variables,
    tags,
    keys,
    sessions.current,
    sessions.pending,
    sessions.last_epoch,
    queue,
    status,
    last_seen_at,
    last_reply,
    last_owner,
    created_at,
    updated_at,
    earlier_replies,
    last_join_eui,
    sessions.ended,
    heard_by,
    sessions.replaced,
    failures,
    recent_uplinks,
    sessions.local,
    local_queues,
    values,
    outside_nonces,
    relay_devices,
}
