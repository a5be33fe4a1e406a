//! The handlers of the API's operations, one file for each group of resources.

pub(crate) mod credentials;
pub(crate) mod device;
mod export;
mod import;
mod mqtt;
mod network;
pub(crate) mod node;
mod profile;
mod queue;
mod users;
