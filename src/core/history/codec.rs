//! The bytes of an [`Entry`]. There are a hundred million of them in a week, so they are not CBOR.
//!
//! A structure is one integer with a bit for each field that is present, and then those fields. A
//! field that has its usual value is left out. Later versions may add kinds of entry, and fields at
//! the end of a frame: a reader ignores the bytes behind the fields that it knows.

use bytes::Bytes;
use eventual_store::varint;
use lorawan::{CodeRate, DevAddr, GatewayEui, Modulation, TxStatus};

use crate::frame::{
    Answer, Attempt, Channel, Entry, Frame, FrameKind, FrameResult, Measurement, Reception, Trace,
};
use crate::resolution::Resolution;

const KINDS: [FrameKind; 3] = [FrameKind::Uplink, FrameKind::Join, FrameKind::Other];
const RESULTS: [FrameResult; 5] = [
    FrameResult::Accepted,
    FrameResult::Buffered,
    FrameResult::Repeated,
    FrameResult::Refused,
    FrameResult::Unknown,
];
/// The first bytes below this one begin a frame, and give its kind and result.
const BATTERY: u8 = 64;
const ERROR: u8 = 65;
/// Stands for a modulation that follows as CBOR. Other bytes are spreading factors.
const OTHER_MODULATION: u8 = 0;

trait Field: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn take(bytes: &mut &[u8]) -> Option<Self>;
}

macro_rules! integers {
    ($put:ident, $take:ident: $($type:ty),*) => {$(
        impl Field for $type {
            fn put(&self, out: &mut Vec<u8>) {
                varint::$put(out, (*self).into());
            }

            fn take(bytes: &mut &[u8]) -> Option<Self> {
                varint::$take(bytes)?.try_into().ok()
            }
        }
    )*};
}
integers!(put, take: u8, u32, u64);
integers!(put_signed, take_signed: i8, i16, i32);

impl Field for bool {
    fn put(&self, _: &mut Vec<u8>) {}

    fn take(_: &mut &[u8]) -> Option<Self> {
        Some(true)
    }
}

impl<T: Field> Field for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        self.iter().for_each(|value| value.put(out));
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        T::take(bytes).map(Some)
    }
}

impl<T: Field> Field for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        varint::put(out, self.len() as u64);
        self.iter().for_each(|item| item.put(out));
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        (0..varint::take(bytes)?).map(|_| T::take(bytes)).collect()
    }
}

fn put_slice(out: &mut Vec<u8>, slice: &[u8]) {
    varint::put(out, slice.len() as u64);
    out.extend_from_slice(slice);
}

fn take_slice<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(varint::take(bytes)?).ok()?;
    bytes.split_off(..length)
}

impl Field for Bytes {
    fn put(&self, out: &mut Vec<u8>) {
        put_slice(out, self);
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        take_slice(bytes).map(Self::copy_from_slice)
    }
}

impl Field for String {
    fn put(&self, out: &mut Vec<u8>) {
        put_slice(out, self.as_bytes());
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        str::from_utf8(take_slice(bytes)?).ok().map(str::to_owned)
    }
}

impl Field for GatewayEui {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_be_bytes());
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        bytes.split_off(..8)?.try_into().ok().map(Self::from_be_bytes)
    }
}

impl Field for DevAddr {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_u32().to_le_bytes());
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        Some(Self::from_u32(u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?)))
    }
}

impl Field for Resolution {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        Self::ALL.get(usize::from(*bytes.split_off_first()?)).copied()
    }
}

impl Field for Measurement {
    fn put(&self, out: &mut Vec<u8>) {
        self.name.put(out);
        // The low bytes of a whole number are 0.
        self.bits.swap_bytes().put(out);
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        Some(Self { name: String::take(bytes)?, bits: u64::take(bytes)?.swap_bytes() })
    }
}

fn put_cbor(out: &mut Vec<u8>, value: impl minicbor::Encode<()>) {
    put_slice(out, &minicbor::to_vec(value).expect("writing to a vector cannot fail"));
}

impl Field for TxStatus {
    fn put(&self, out: &mut Vec<u8>) {
        put_cbor(out, self);
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        minicbor::decode(take_slice(bytes)?).ok()
    }
}

const fn usual_modulation(spreading_factor: u8) -> Modulation {
    Modulation::Lora { spreading_factor, bandwidth_hz: 125_000, code_rate: CodeRate::Cr45 }
}

impl Field for Channel {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.frequency_hz.to_le_bytes());
        let usual = (5..=12).find(|factor| usual_modulation(*factor) == self.modulation);
        out.push(usual.unwrap_or(OTHER_MODULATION));
        if usual.is_none() {
            put_cbor(out, self.modulation);
        }
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        let frequency_hz = u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?);
        let modulation = match *bytes.split_off_first()? {
            OTHER_MODULATION => minicbor::decode(take_slice(bytes)?).ok()?,
            factor => usual_modulation(factor),
        };
        Some(Self { frequency_hz, modulation })
    }
}

/// Writes the fields that are not at their default, behind the bits that say which.
macro_rules! put_optional {
    ($out:expr; $($field:expr),*) => {{
        let present = [$(!is_default(&$field)),*];
        varint::put($out, present.iter().rev().fold(0, |bits, one| bits << 1 | u64::from(*one)));
        $(if !is_default(&$field) { $field.put($out); })*
    }};
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Reads the fields that `put_optional!` has written, in their order.
struct Optional<'a, 'b> {
    present: u64,
    bytes: &'a mut &'b [u8],
}

impl<'a, 'b> Optional<'a, 'b> {
    fn new(bytes: &'a mut &'b [u8]) -> Option<Self> {
        Some(Self { present: varint::take(bytes)?, bytes })
    }

    fn field<T: Field + Default>(&mut self) -> Option<T> {
        let is_present = self.present & 1 == 1;
        self.present >>= 1;
        if is_present { T::take(self.bytes) } else { Some(T::default()) }
    }
}

/// Implements [`Field`] for a structure: first the fields that are always there, then the others.
macro_rules! structure {
    ($type:ty: $($fixed:ident),*; $($optional:ident),*) => {
        impl Field for $type {
            fn put(&self, out: &mut Vec<u8>) {
                $(self.$fixed.put(out);)*
                put_optional!(out; $(self.$optional),*);
            }

            fn take(bytes: &mut &[u8]) -> Option<Self> {
                $(let $fixed = Field::take(bytes)?;)*
                let mut rest = Optional::new(bytes)?;
                Some(Self { $($fixed,)* $($optional: rest.field()?,)* })
            }
        }
    };
}
structure!(Reception: gateway; rssi_dbm, snr_ddb, via, after_ms, channel);
structure!(Attempt: gateway, window, channel, eirp_dbm, spare_ms; status);
structure!(Answer: phy_payload; f_cnt_down, attempts, failure);
structure!(Trace: node; phy_payload, mac_commands, decided_after_ms, reason, verdict, answer);

/// Returns the DevAddr that a data frame has behind its first byte.
fn address_on_air(trace: Option<&Trace>) -> Option<DevAddr> {
    DevAddr::take(&mut trace?.phy_payload.get(1..)?)
}

pub(crate) fn encode(entry: &Entry) -> Bytes {
    let frame = match entry {
        Entry::Frame(frame) => frame,
        Entry::Battery(level) => return vec![BATTERY, *level].into(),
        Entry::Error(code) => return vec![ERROR, *code].into(),
    };
    let mut out = Vec::with_capacity(128);
    out.push((frame.kind as u8) << 3 | frame.result as u8);
    let is_on_air =
        frame.dev_addr.is_some() && frame.dev_addr == address_on_air(frame.trace.as_ref());
    let dev_addr = frame.dev_addr.filter(|_| !is_on_air);
    put_optional!(&mut out;
        frame.f_cnt, frame.f_port, frame.data, frame.channel, frame.dr, frame.receptions,
        frame.trace, is_on_air, dev_addr, frame.lost, frame.is_problem, frame.measurements,
        frame.summed_in
    );
    out.into()
}

pub(crate) fn decode(mut bytes: &[u8]) -> Option<Entry> {
    let head = match *bytes.split_off_first()? {
        BATTERY => return bytes.first().copied().map(Entry::Battery),
        ERROR => return bytes.first().copied().map(Entry::Error),
        head => usize::from(head),
    };
    let mut rest = Optional::new(&mut bytes)?;
    let (f_cnt, f_port, data) = (rest.field()?, rest.field()?, rest.field()?);
    let (channel, dr, receptions) = (rest.field()?, rest.field()?, rest.field()?);
    let (trace, is_on_air, dev_addr): (Option<Trace>, bool, _) =
        (rest.field()?, rest.field()?, rest.field()?);
    Some(Entry::Frame(Box::new(Frame {
        kind: *KINDS.get(head >> 3)?,
        result: *RESULTS.get(head & 7)?,
        dev_addr: if is_on_air { address_on_air(trace.as_ref()) } else { dev_addr },
        lost: rest.field()?,
        is_problem: rest.field()?,
        measurements: rest.field()?,
        summed_in: rest.field()?,
        f_cnt,
        f_port,
        data,
        channel,
        dr,
        receptions,
        trace,
    })))
}
