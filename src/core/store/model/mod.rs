//! The registry: tenants, accounts, devices, gateways, and their associated data. Field names and
//! meanings follow ChirpStack's REST API, so that ChirpStack clients also work with Tern. If a
//! field does not exist in ChirpStack's API, the field's comment says so.

mod account;
mod application;
mod device;
mod earlier_replies;
mod excursion;
mod failures;
mod gateway;
mod gateway_credentials;
mod last_reply;
mod latest_values;
mod local_queues;
mod measurement;
mod outside_nonces;
mod profile;
mod recent_uplinks;
mod sessions;
mod tenant;

use std::collections::BTreeMap;

pub use account::{ApiKey, MqttAccount, MqttScope, PasswordHash, User};
pub use application::Application;
pub use device::{Device, DeviceKeys, DeviceStatus, ItemState, QueueItem, UsedNonces};
pub use earlier_replies::EarlierReplies;
pub use excursion::Excursion;
pub use failures::Failures;
pub use gateway::{Gateway, GatewayPlan, GatewayReport};
pub use gateway_credentials::{
    Credential, CredentialChange, CredentialCheck, CredentialKind, GatewayCredentials,
};
pub use last_reply::LastReply;
pub(crate) use latest_values::Reading;
pub use latest_values::{Crossing, LatestValue, LatestValues, VALUES_MAX};
pub use local_queues::LocalQueues;
pub use lorawan::Location;
pub(crate) use mac::transition::GapHorizon;
pub use measurement::{Measurement, Number, Threshold};
pub use outside_nonces::OutsideNonces;
pub use profile::{
    AppLayerParams, DeviceModel, DeviceProfile, Package, PayloadCodec, SavedDownlink,
    UnusedSettings,
};
pub use recent_uplinks::RecentUplinks;
pub use sessions::{EndedSession, LocalJoin, Sessions};
pub use tenant::{Tenant, TenantUser};

/// Key-value pairs that users attach to an object.
pub type Tags = BTreeMap<String, String>;
