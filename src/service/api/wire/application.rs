//! The API's data types for applications.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::{Time, needs};
use super::{Tags, Threshold};

/// An application: a group of devices that belong to one tenant.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
pub struct Application {
    /// UUID of the application, assigned by the server.
    pub id: String,
    /// Name of the application.
    pub name: String,
    /// Description of the application, as free text.
    pub description: String,
    /// Tenant that owns the application.
    pub tenant_id: String,
    /// Tags of the application: names and values that the user chooses. Every event of the
    /// application's devices contains the application's tags.
    pub tags: Tags,
    /// Up to 32 ranges of decoded values that raise an alert. If it is left out, a stored
    /// application keeps them. ChirpStack does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<Threshold>", !skip_serializing_if)]
    pub thresholds: Option<Vec<Threshold>>,
}

/// An application, with creation and modification timestamps.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ApplicationDetails {
    /// The application's ID, name, description, tenant and tags.
    pub application: Application,
    /// When the application was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the application was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
}

/// A summary of one application, as returned when listing applications.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ApplicationListItem {
    /// UUID of the application, assigned by the server.
    pub id: String,
    /// When the application was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the application was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// Name of the application.
    pub name: String,
    /// Description of the application, as free text.
    pub description: String,
    /// Tenant that owns the application. ChirpStack's API leaves out this field in lists.
    pub tenant_id: String,
}
