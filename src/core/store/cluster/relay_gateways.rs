//! The relay gateways of the Gateway Mesh. The first heartbeat of one adds it to the tenant of its
//! border gateway. Frames pass whether a relay gateway is listed or not.

use std::sync::Arc;

use clock::{Duration, WallTime};
use lorawan::{GatewayEui, RelayId};
use minicbor::{Decode, Encode};

use crate::apply::ApplyResult;
use crate::{Id, Refusal, Reply, State};

/// Maximum number of relay gateways of one tenant.
pub const RELAY_GATEWAYS_MAX: usize = 1_000;
/// ChirpStack's default: three of the mesh's usual intervals between heartbeats.
pub const STATS_INTERVAL_S_DEFAULT: u32 = 900;

/// What an operator says about a relay gateway.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RelayGatewaySettings {
    /// At first its id.
    #[n(0)]
    pub name: String,
    /// Free text.
    #[n(1)]
    pub description: String,
    /// It is offline after twice this time without a heartbeat.
    #[n(2)]
    pub stats_interval_s: u32,
}

/// The last heartbeat of a relay gateway.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Heartbeat {
    /// The cluster's time. A relay gateway has no network from which to set its clock.
    #[n(0)]
    pub at: WallTime,
    /// The border gateway that has reported it.
    #[n(1)]
    pub border: GatewayEui,
    /// The relay gateways that have repeated it, in their order.
    #[n(2)]
    pub path: Vec<RelayId>,
}

/// A relay gateway.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RelayGateway {
    /// Its tenant.
    #[n(0)]
    pub tenant_id: Id,
    /// Identifies it within the tenant.
    #[n(1)]
    pub relay_id: RelayId,
    /// What an operator says about it.
    #[n(2)]
    pub settings: RelayGatewaySettings,
    /// `None` if an operator has added it, and it has not been heard yet.
    #[n(3)]
    pub heartbeat: Option<Heartbeat>,
    /// When it was added.
    #[n(4)]
    pub created_at: WallTime,
    /// When an operator last changed it.
    #[n(5)]
    pub updated_at: WallTime,
}

impl RelayGateway {
    /// Returns the time without a heartbeat after which it is offline.
    pub fn offline_after(&self) -> Duration {
        Duration::from_secs(2 * u64::from(self.settings.stats_interval_s))
    }

    /// Returns `None` if it has never been heard.
    pub fn is_online(&self, now: WallTime) -> Option<bool> {
        self.heartbeat.as_ref().map(|last| now.since(last.at) <= self.offline_after())
    }
}

/// A change of the relay gateways.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RelayGatewayCommand {
    /// A border gateway has reported a heartbeat.
    #[n(0)]
    Heartbeat {
        /// The border gateway.
        #[n(0)]
        border: GatewayEui,
        /// The relay gateway that has sent it.
        #[n(1)]
        relay_id: RelayId,
        /// As in [`Heartbeat`].
        #[n(2)]
        path: Vec<RelayId>,
    },
    /// Add or change a relay gateway of a tenant.
    #[n(1)]
    Put(#[n(0)] Id, #[n(1)] RelayId, #[n(2)] RelayGatewaySettings),
    /// Delete a relay gateway of a tenant. Its next heartbeat adds it again.
    #[n(2)]
    Delete(#[n(0)] Id, #[n(1)] RelayId),
}

impl State {
    /// Returns all relay gateways, by tenant and id.
    pub fn relay_gateways(&self) -> impl Iterator<Item = &RelayGateway> {
        self.relay_gateways.values().map(AsRef::as_ref)
    }

    /// Finds a relay gateway of a tenant.
    pub fn relay_gateway(&self, tenant: Id, relay_id: RelayId) -> Option<&RelayGateway> {
        self.relay_gateways.get(&(tenant, relay_id)).map(AsRef::as_ref)
    }

    /// Returns whether a tenant has this relay gateway, or may have one more.
    pub fn has_room_for_relay_gateway(&self, tenant: Id, relay_id: RelayId) -> bool {
        self.relay_gateway(tenant, relay_id).is_some()
            || self.relay_ids_of(tenant).count() < RELAY_GATEWAYS_MAX
    }

    fn relay_ids_of(&self, tenant: Id) -> impl Iterator<Item = RelayId> {
        let from_first = self.relay_gateways.range((tenant, RelayId::default())..);
        from_first.map_while(move |((of, relay_id), _)| (*of == tenant).then_some(*relay_id))
    }

    pub(crate) fn apply_relay_gateway(&mut self, command: &RelayGatewayCommand) -> ApplyResult {
        let changed = match command {
            RelayGatewayCommand::Heartbeat { border, relay_id, path } => {
                let gone = || Refusal::NotFound(format!("gateway {border}"));
                let tenant = self.gateway(*border).ok_or_else(gone)?.tenant_id;
                let heartbeat = Heartbeat { at: self.time(), border: *border, path: path.clone() };
                let old = self.relay_gateway_or_new(tenant, *relay_id)?;
                RelayGateway { heartbeat: Some(heartbeat), ..old }
            }
            RelayGatewayCommand::Put(tenant, relay_id, settings) => {
                let old = self.relay_gateway_or_new(*tenant, *relay_id)?;
                RelayGateway { settings: settings.clone(), updated_at: self.time(), ..old }
            }
            RelayGatewayCommand::Delete(tenant, relay_id) => {
                let removed = self.relay_gateways.remove(&(*tenant, *relay_id));
                let gone = || Refusal::NotFound(format!("relay gateway {relay_id}"));
                return removed.map(|_| Reply::Done).ok_or_else(gone);
            }
        };
        self.relay_gateways.insert((changed.tenant_id, changed.relay_id), Arc::new(changed));
        Ok(Reply::Done)
    }

    fn relay_gateway_or_new(
        &self,
        tenant_id: Id,
        relay_id: RelayId,
    ) -> Result<RelayGateway, Refusal> {
        if let Some(known) = self.relay_gateway(tenant_id, relay_id) {
            return Ok(known.clone());
        }
        if self.tenant(tenant_id).is_none() {
            return Err(Refusal::NotFound(format!("tenant {tenant_id}")));
        }
        if !self.has_room_for_relay_gateway(tenant_id, relay_id) {
            let text = format!("at most {RELAY_GATEWAYS_MAX} relay gateways in a tenant");
            return Err(Refusal::LimitReached(text));
        }
        let settings = RelayGatewaySettings {
            name: relay_id.to_string(),
            description: String::new(),
            stats_interval_s: STATS_INTERVAL_S_DEFAULT,
        };
        let (created_at, updated_at) = (self.time(), self.time());
        Ok(RelayGateway { tenant_id, relay_id, settings, heartbeat: None, created_at, updated_at })
    }

    pub(crate) fn remove_relay_gateways_of(&mut self, tenant: Id) {
        for relay_id in self.relay_ids_of(tenant).collect::<Vec<_>>() {
            self.relay_gateways.remove(&(tenant, relay_id));
        }
    }
}
