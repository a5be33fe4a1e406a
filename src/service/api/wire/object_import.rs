//! The API's data types for taking over an object from another server, with its ID.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::Time;
use super::{Application, DeviceProfile, Gateway, ImportAction, MulticastGroup, Tenant};

/// One object of another server: exactly one of the first five fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct ObjectImport {
    /// A tenant.
    pub tenant: Option<Tenant>,
    /// An application.
    pub application: Option<Application>,
    /// A device profile.
    pub device_profile: Option<DeviceProfile>,
    /// A gateway.
    pub gateway: Option<Gateway>,
    /// A multicast group. Its `fCnt` rises even if the group is kept.
    pub multicast_group: Option<MulticastGroup>,
    /// When the other server has last changed it. An object that was changed here since then is
    /// kept. Without this field it is replaced.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// Whether nothing is written.
    pub dry_run: bool,
}

/// What has become of an object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ObjectVerdict {
    /// `CREATED`, `CHANGED`, `UNCHANGED` or `KEPT`.
    pub action: ImportAction,
    /// What will not work although the object is taken, like a script that does not compile.
    pub warning: String,
}
