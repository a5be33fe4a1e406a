//! What clients publish: ordinary messages, downlink commands, and the frames of gateways.

pub(crate) mod acknowledge;
pub(crate) mod encoding;
pub(crate) mod gateways;
pub(crate) mod publish;
