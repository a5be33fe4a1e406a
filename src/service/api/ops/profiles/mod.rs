//! Device profiles, and the channel plans, codecs and models that they refer to.

pub(super) mod channel_plans;
pub(super) mod codecs;
pub(super) mod device_models;
pub(super) mod device_profiles;
mod measurements;
mod packages;
mod radio;
mod relay;
mod saved_downlinks;
