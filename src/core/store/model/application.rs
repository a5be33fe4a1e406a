//! Applications.

use clock::WallTime;
use minicbor::{Decode, Encode};

use super::Tags;
use crate::Id;

/// A group of devices whose events have the same MQTT topic prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Application {
    /// The application's identifier, which is part of every MQTT topic of its events.
    #[n(0)]
    pub id: Id,
    /// The tenant that owns the application.
    #[n(1)]
    pub tenant_id: Id,
    /// The application's name, unique in its tenant.
    #[n(2)]
    pub name: String,
    /// Description in free text.
    #[n(3)]
    pub description: String,
    /// User-defined key-value pairs. These tags are included in every event from the application's
    /// devices.
    #[n(4)]
    pub tags: Tags,
    /// When the application was created.
    #[n(5)]
    pub created_at: WallTime,
    /// When the application was last changed.
    #[n(6)]
    pub updated_at: WallTime,
    /// The ranges of its devices' values.
    #[n(7)]
    pub thresholds: Option<Vec<super::Threshold>>,
}
