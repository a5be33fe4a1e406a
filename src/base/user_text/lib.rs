//! Reads values in the many forms in which people and programs write them. Settings, imported
//! files, the API and MQTT commands share these parsers, and so accept the same forms.
//! [`terminal`] escapes such text when it is printed, and [`Natural`] sorts it.

mod natural;
mod scalar;
pub mod strict_json;
pub mod terminal;
pub mod tolerant_json;

pub use natural::Natural;
pub use scalar::{TextError, base64, duration, duration_text, text, whole, yes_or_no};
