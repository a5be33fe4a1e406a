//! The settings of the network, and the channels and certificate that follow for a gateway.

use std::net::SocketAddr;

use gateway::certificate_authority::Authority;
use gateway::{GatewayKind, RadioPlan};
use lorawan::{GatewayEui, NetId, Region};
use mac::{ChannelPlan, ChannelSet};
use secrets::Vault;
use store::State;
use store::model::Gateway;

/// The tag that gives a station another name of its region.
const REGION_TAG: &str = "station_region";
const NO_PLAN: &str = "the gateway needs a channel plan";

/// The settings of a node that concern gateways, devices and clients.
#[derive(Clone, Debug, Default)]
pub struct NetworkSettings {
    /// The default region, such as `EU868`, for new device profiles that do not specify one. If no
    /// default region is configured, each device profile must specify its own.
    pub region: String,
    /// The default uplink channels for new device profiles. The default applies only in regions
    /// with a fixed channel plan.
    pub channels: Option<ChannelSet>,
    /// The NetID for which the API generates device addresses.
    pub net_id: NetId,
    /// The MQTT broker's port, which the API includes in its response when it creates an MQTT
    /// account.
    pub mqtt_port: u16,
    /// The UDP port of each listener for packet forwarders.
    pub udp_ports: Vec<u16>,
    /// How Basics Stations reach this node.
    pub stations: gateway::station::StationSettings,
}

impl NetworkSettings {
    /// Returns the cluster's default region, or else this node's; empty if neither has one.
    pub fn default_region(&self, state: &State) -> String {
        state.cluster_settings().region.unwrap_or_else(|| self.region.clone())
    }

    /// Returns how to treat a gateway whose datagram has come `from` there to this `listener`.
    pub(crate) fn gateway_kind(
        &self,
        state: &State,
        (listener, from): (u8, SocketAddr),
        gateway: GatewayEui,
    ) -> GatewayKind {
        let port = self.udp_ports.get(usize::from(listener)).copied();
        if state.gateway(gateway).is_some() {
            GatewayKind::Registered
        } else if state.is_foreign_source(port, from.ip()) && !state.is_partner_gateway(gateway) {
            GatewayKind::Foreign
        } else {
            GatewayKind::Unregistered
        }
    }
}

/// Returns the plan of a gateway: its own, or else that of the default region.
pub(crate) fn channel_plan_of(
    state: &State,
    settings: &NetworkSettings,
    gateway: &Gateway,
) -> Option<ChannelPlan> {
    let built_in = |name: &str| ChannelPlan::built_in().into_iter().find(|one| one.name == name);
    match &gateway.channel_plan {
        Some(of) if of.plan.is_built_in => built_in(&of.plan.name),
        Some(of) => state.channel_plans().find(|one| one.name == of.plan.name).cloned(),
        None => {
            let region = settings.default_region(state);
            let channels = settings.channels.filter(|_| region == settings.region);
            built_in(&region.to_lowercase()).or_else(|| {
                Some(ChannelPlan { region, channels: Some(channels?), ..Default::default() })
            })
        }
    }
}

/// Returns the channels of a gateway.
pub fn radio_plan(
    state: &State,
    settings: &NetworkSettings,
    gateway: &Gateway,
) -> Result<RadioPlan, String> {
    let plan = channel_plan_of(state, settings, gateway).ok_or(NO_PLAN)?;
    Ok(RadioPlan {
        region: Region::from_name(&plan.region).map_err(|error| error.to_string())?,
        uplink_hz: plan.uplink_frequencies_hz(),
        max_eirp_dbm: gateway.max_eirp_dbm,
        station_region: gateway.tags.get(REGION_TAG).map(|name| name.trim().to_uppercase()),
    })
}

/// Returns whether gateways of a region should send beacons: a profile or a multicast group there
/// has class B.
pub fn uses_class_b(state: &State, region: &Region) -> bool {
    let own = state.tenants().flat_map(|tenant| state.profiles_of(tenant.id));
    let mut profiles = own.chain(state.global_profiles()).map(|one| &one.mac);
    let mut channels = state.multicast_groups().map(|one| &one.channel);
    profiles.any(|one| one.region == region.name && one.class_b().is_some())
        || channels.any(|one| one.region == region.name && one.ping_slot_periodicity.is_some())
}

/// Returns the certificate that stations must trust, as DER. `None` if they have no way to TLS.
pub fn station_trust(settings: &NetworkSettings, vault: &Vault) -> Option<Vec<u8>> {
    let own = || Authority::new(vault.authority_secret()).certificate().to_vec();
    settings.stations.trust.clone().or_else(|| settings.stations.tls_port.map(|_| own()))
}
