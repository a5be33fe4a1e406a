//! The API's data types for join servers. ChirpStack has their settings in its configuration file,
//! and only the context in its API.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Tags;
use super::schema::Time;

/// A join server. Its secrets read as empty, and an empty one keeps its value.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct JoinServer {
    /// Its name, which never changes: letters, digits, `_`, `-` and `.`.
    pub name: String,
    /// The JoinEUIs that it answers, like `70b3d57ed0000000/36`. The longest prefix counts.
    pub join_eui_prefixes: Vec<String>,
    /// Where each JoinReq is posted.
    pub url: String,
    /// The NSID of this network server, 16 hexadecimal digits. With it, the Backend Interfaces
    /// have version 1.1, and without it 1.0.
    pub ns_id: String,
    /// How many calls each node may make in a second, up to 500. 0 for 50.
    pub calls_per_second: u32,
    /// The key encryption keys by label, each of 32, 48 or 64 hexadecimal digits. They are secret.
    pub keks: Tags,
    /// Further headers of each request, like `Authorization`. Their values are secret, and must be
    /// given again for another host.
    pub headers: Tags,
    /// The CAs to trust, as PEM. Empty for those of the system.
    pub ca_certificate: String,
    /// The certificate to show to the join server, with its chain, as PEM. Empty for none.
    pub client_certificate: String,
    /// Its private key, as PEM. It is secret.
    pub client_key: String,
}

impl core::fmt::Debug for JoinServer {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "JoinServer({:?})", self.name)
    }
}

/// One join server, with its version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct JoinServerDetails {
    /// Its settings.
    pub join_server: JoinServer,
    /// When they were last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
}

/// What a join server has said about a device that does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct JoinServerTest {
    /// Whether it has taken the request, and has refused only the device.
    pub is_ok: bool,
    /// Its answer, or why there was none.
    pub message: String,
}

/// How an application comes by the AppSKey of a session whose payloads the server cannot read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct JoinServerContext {
    /// Names the keys at the join server, in hexadecimal. Empty if it has sent none.
    pub session_key_id: String,
    /// The AppSKey, wrapped for the application. Null if the join server has sent none.
    pub app_s_key: Option<KeyEnvelope>,
}

/// A key that is wrapped as in RFC 3394.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KeyEnvelope {
    /// The label of the key encryption key.
    pub kek_label: String,
    /// 24 bytes, in base64.
    pub aes_key: String,
}
