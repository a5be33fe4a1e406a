//! The replicated state: the result of all log entries applied so far. A clone of the state shares
//! the memory of its maps with the original. A clone is therefore cheap, and a snapshot can be
//! written from it while the node applies further entries.

use std::sync::Arc;

use clock::WallTime;
use imbl::OrdMap;
use lorawan::{DevAddr, DevEui, GatewayEui, JoinNonce};
use mac::{NodeId, RequestId, SessionEpoch};
use minicbor::{Decode, Encode};

use crate::client_session::{ClientSession, Retained, StoredMessage};
use crate::event_log::EventLog;
use crate::index::Index;
use crate::member::{ClusterSettings, Member, Nameplate};
use crate::model::{
    ApiKey, Application, Device, DeviceProfile, Gateway, MqttAccount, Tenant, TenantUser, User,
};
use crate::{Id, MqttWill, Reply};

/// The identity of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Cluster {
    /// The cluster's identifier, drawn by the founder.
    #[n(0)]
    pub id: Id,
    /// The cluster's name.
    #[n(1)]
    pub name: String,
    /// The cluster from whose data this cluster was made; `None` for a cluster that started empty.
    #[n(2)]
    pub parent: Option<Parent>,
}

/// A cluster from whose data another cluster was restored or recovered.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Parent {
    /// Identifier of the parent cluster.
    #[n(0)]
    pub id: Id,
    /// Key, name and address of each node in the parent cluster.
    #[n(1)]
    pub nodes: Vec<Nameplate>,
}

/// All values of the state that are not in a map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Core {
    /// Log index of the last applied entry.
    #[n(0)]
    pub(crate) applied: u64,
    /// State time: the highest wall-clock time that a leader has written into a log entry. State
    /// time goes back only through [`crate::Command::SetTimeBack`].
    #[n(1)]
    pub(crate) now: WallTime,
    /// Leader ticks: time in microseconds on the leaders' monotonic clocks since the cluster was
    /// founded.
    #[n(2)]
    pub(crate) ticks: u64,
    /// The identity of the cluster; `None` before the founding.
    #[n(3)]
    pub(crate) cluster: Option<Cluster>,
    /// The feature level of the cluster. Commands that need a higher feature level must not be
    /// proposed yet.
    #[n(4)]
    pub(crate) feature_level: u32,
    /// The fencing number of the newest MQTT connection with a persistent session.
    #[n(5)]
    pub(crate) last_fence: u64,
    /// The number of the newest stored MQTT message.
    #[n(6)]
    pub(crate) last_message: u64,
    /// The number of the newest answer in the list of recorded answers.
    #[n(7)]
    pub(crate) last_reply: u64,
    /// The highest session epoch that any deleted device has had. The first session epoch of a new
    /// device is higher than this value. If a device is deleted and created again, its events
    /// therefore get new identifiers.
    #[n(8)]
    pub(crate) epoch_floor: SessionEpoch,
    /// The first JoinNonce of a device that gets new root keys. This JoinNonce is higher than every
    /// JoinNonce that was used with deleted root keys.
    #[n(9)]
    pub(crate) join_nonce_floor: JoinNonce,
    /// State time of the newest copied data folder with which a node has continued; `None` if there
    /// was none. See [`crate::Command::SkipNumbers`].
    #[n(10)]
    pub(crate) copied_at: Option<WallTime>,
    /// The settings of the cluster; `None` if an operator has never changed them.
    #[n(11)]
    pub(crate) settings: Option<ClusterSettings>,
    /// See [`State::dissolved_into`].
    #[n(12)]
    pub(crate) dissolved_into: Option<String>,
}

/// The downlink counters of a session that has ended. The counters are kept, because a later
/// session might use the same keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RetiredNumbers {
    /// The next NFCntDown to grant.
    #[n(0)]
    pub(crate) n_next: u32,
    /// Epoch of the last grant of NFCntDown values.
    #[n(1)]
    pub(crate) n_epoch: u32,
    /// The next AFCntDown to grant.
    #[n(2)]
    pub(crate) a_next: u32,
    /// Epoch of the last grant of AFCntDown values.
    #[n(3)]
    pub(crate) a_epoch: u32,
}

/// The replicated state: everything that the log has decided. Only [`Self::apply`] changes the
/// state.
#[derive(Clone, Debug, Default)]
pub struct State {
    pub(crate) core: Core,
    pub(crate) members: OrdMap<NodeId, Member>,
    pub(crate) tenants: OrdMap<Id, Arc<Tenant>>,
    pub(crate) tenant_users: OrdMap<(Id, Id), TenantUser>,
    pub(crate) users: OrdMap<Id, Arc<User>>,
    pub(crate) api_keys: OrdMap<Id, Arc<ApiKey>>,
    pub(crate) mqtt_accounts: OrdMap<String, Arc<MqttAccount>>,
    pub(crate) applications: OrdMap<Id, Arc<Application>>,
    pub(crate) device_profiles: OrdMap<Id, Arc<DeviceProfile>>,
    pub(crate) devices: OrdMap<DevEui, Arc<Device>>,
    pub(crate) gateways: OrdMap<GatewayEui, Arc<Gateway>>,
    pub(crate) retired: OrdMap<(DevEui, DevAddr), RetiredNumbers>,
    pub(crate) client_sessions: OrdMap<String, Arc<ClientSession>>,
    pub(crate) messages: OrdMap<u64, Arc<StoredMessage>>,
    pub(crate) retained: OrdMap<String, Arc<Retained>>,
    pub(crate) wills: OrdMap<String, Arc<MqttWill>>,
    /// Recorded answers for retries, oldest first.
    pub(crate) replies: OrdMap<u64, (RequestId, Arc<Reply>)>,
    pub(crate) events: EventLog,
    /// Indexes that are computed from the other fields.
    pub(crate) index: Index,
}

impl State {
    /// The empty state before the first log entry.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }
}
