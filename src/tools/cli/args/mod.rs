//! What the arguments of all commands share: options, the forms of values, and help texts.

pub(crate) mod connection;
pub(crate) mod erl_flags;
pub(crate) mod examples;
pub(crate) mod help;
pub(crate) mod options;
pub(crate) mod switches;
pub(crate) mod values;
