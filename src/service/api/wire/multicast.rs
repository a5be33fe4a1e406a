//! The API's data types for multicast groups.
//!
//! Source: `api/proto/api/multicast_group.proto` of chirpstack/chirpstack.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::names;
use super::schema::{Time, needs};

/// A multicast group: devices that share an address and session keys, so that one downlink reaches
/// them all.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
#[schemars(transform = needs("mcAddr"))]
pub struct MulticastGroup {
    /// UUID of the group, assigned by the server.
    pub id: String,
    /// Name of the group.
    pub name: String,
    /// Application of the group and its members. It cannot be changed.
    pub application_id: String,
    /// Region of the members, like `EU868`. If it is empty, the server's region is used.
    #[serde(deserialize_with = "names::region")]
    pub region: String,
    /// The multicast address (McAddr), 8 hexadecimal digits.
    pub mc_addr: String,
    /// The McNwkSKey. Only device administrators see it. An update without it keeps it.
    pub mc_nwk_s_key: String,
    /// The McAppSKey. Only device administrators see it. An update without it keeps it.
    pub mc_app_s_key: String,
    /// The frame counter of the next queued item. It never falls under the same address and keys.
    pub f_cnt: u32,
    /// How the members listen: `CLASS_C`, which is the default, or `CLASS_B`.
    #[serde(deserialize_with = "names::group_type")]
    pub group_type: String,
    /// Data rate index of the downlinks.
    pub dr: u32,
    /// Frequency in hertz. The value 0 selects the region's default for RX2 or for ping slots.
    pub frequency: u32,
    /// A class B group has a ping slot about every 2^n seconds, with n up to 7.
    pub class_b_ping_slot_periodicity: u32,
    /// `DELAY`, or `GPS_TIME` to give each gateway with true GPS time the time of its turn.
    #[serde(deserialize_with = "names::scheduling_type")]
    pub class_c_scheduling_type: String,
}

impl core::fmt::Debug for MulticastGroup {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "MulticastGroup({})", self.name)
    }
}

/// A multicast group, with creation and modification timestamps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MulticastGroupDetails {
    /// The settings of the group.
    pub multicast_group: MulticastGroup,
    /// When the group was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the group was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
}

/// One entry in a list of multicast groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MulticastGroupListItem {
    /// UUID of the group, assigned by the server.
    pub id: String,
    /// When the group was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the group was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// Name of the group.
    pub name: String,
    /// Region of the members.
    pub region: String,
    /// `CLASS_C` or `CLASS_B`.
    pub group_type: String,
    /// Application of the group.
    pub application_id: String,
    /// Name of the application.
    pub application_name: String,
    /// The multicast address.
    pub mc_addr: String,
    /// Number of members. ChirpStack does not have this field.
    pub device_count: u32,
    /// Number of items in the queue. ChirpStack does not have this field.
    pub queued: u32,
}

/// A downlink in the queue of a multicast group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("fPort"))]
pub struct MulticastQueueItem {
    /// The group.
    pub multicast_group_id: String,
    /// The frame counter of the item, assigned by the server.
    pub f_cnt: u32,
    /// FPort of the downlink, 1..=223.
    pub f_port: u32,
    /// Application payload of the downlink in base64.
    #[schemars(extend("format" = "byte"))]
    pub data: String,
    /// When the item is dropped if it has not been sent.
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<WallTime>,
    /// In a request: the seconds after which the downlink expires, even if the server's clock is
    /// set meanwhile. It wins over `expiresAt`. ChirpStack's API does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_in_seconds: Option<u32>,
}

/// The response to a request that queues a multicast downlink.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MulticastEnqueued {
    /// The frame counter of the item, assigned by the server.
    pub f_cnt: u32,
}

/// The queue of a multicast group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MulticastQueue {
    /// The downlinks, in the order in which they are sent.
    pub items: Vec<MulticastQueueItem>,
}

/// Names one device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("devEui"))]
pub struct DeviceRef {
    /// DevEUI or name of the device.
    pub dev_eui: String,
}

/// Names one gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("gatewayId"))]
pub struct GatewayRef {
    /// EUI or name of the gateway.
    pub gateway_id: String,
}

/// Names several devices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("devEuis"))]
pub struct DeviceRefs {
    /// DevEUIs or names of up to 1,000 devices. If one is refused, nothing is changed.
    pub dev_euis: Vec<String>,
}

/// Names several gateways.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("gatewayIds"))]
pub struct GatewayRefs {
    /// EUIs or names of the gateways. If one is refused, nothing is changed.
    pub gateway_ids: Vec<String>,
}

/// What a multicast group has sent, and whom it reaches. ChirpStack's API does not have it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MulticastStatus {
    /// Number of members.
    pub device_count: u32,
    /// Number of queued items.
    pub queued: u32,
    /// Number of items that at least one gateway has sent.
    pub sent: u64,
    /// How many of those have missed some members.
    pub partly_sent: u64,
    /// Number of items that no gateway has sent.
    pub dropped: u64,
    /// When a gateway last sent an item.
    #[schemars(with = "Option<Time>")]
    pub last_sent_at: Option<WallTime>,
    /// Why an item last missed members; empty if none has.
    pub last_error: String,
    /// When that was.
    #[schemars(with = "Option<Time>")]
    pub last_error_at: Option<WallTime>,
    /// Whether the gateways were added to the group. Otherwise the server chooses them.
    pub has_own_gateways: bool,
    /// The gateways that would send the next item, in their order.
    pub gateways: Vec<MulticastGateway>,
    /// Number of members for which no gateway is known.
    pub uncovered_count: u32,
    /// The DevEUIs of the first 100 of those members.
    pub uncovered: Vec<String>,
    /// Why each of them is not reached, in the same order.
    pub uncovered_reasons: Vec<String>,
    /// The longest payload of an item, in bytes.
    pub max_payload_size: u32,
    /// The deployment that has made the group and alone changes it; otherwise empty.
    pub fuota_deployment_id: String,
    /// Whether the caller can change the group and queue downlinks for it.
    pub can_change: bool,
}

/// A gateway that sends for a multicast group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MulticastGateway {
    /// EUI of the gateway.
    pub gateway_id: String,
    /// Name of the gateway; empty if the caller may not see it.
    pub name: String,
    /// Number of members that it reaches, and no gateway before it.
    pub device_count: u32,
}
