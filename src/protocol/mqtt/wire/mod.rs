//! Converts between packets and bytes. No other module uses the codec library.

pub(crate) mod decode;
mod diagnose;
pub(crate) mod encode;
mod properties;
pub(crate) mod v31;
