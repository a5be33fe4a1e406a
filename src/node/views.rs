//! Adapter types that give one component of a node read-only access to the data of other
//! components. The `mac` crate reads the replicated state, and uses the `Vault` to encrypt and
//! decrypt device keys. The API reads the status of the gateways and of this node's peers. The
//! adapters in this module only hold references, and have no state of their own.

use api::metrics::catalog;
use api::wire::{Metric, NodeInfo, NodeState, PartitionInfo, UnknownGateway};
use api::{Api, ApiView, GatewayPath, NodeView};
use clock::{Duration, Now, WallTime};
use cluster::autoclean;
use gateway::{Gateways, PATH_AGE_MAX};
use integration::payload_codec;
use lorawan::{DevAddr, DevEui, DevNonce, GatewayEui, JoinEui, Key};
use mac::transition::{GapHorizon, QueueItem};
use mac::{
    DeviceSession, Devices, GatewayView, JoinView, NodeId, Owner, Sealed, SessionEpoch,
    SessionKeys, SessionView,
};
use secrets::{Vault, aad_root, aad_session};
use store::State;
use store::model::Device;

use crate::alerts::LocalAlerts;
use crate::machine::{Node, Phase};
use crate::membership::autoclean::clean_rules;
use crate::membership::partition::Connectivity;
use crate::metrics::Metrics;
use crate::metrics::gauges::GaugeValues;
use crate::peers::link::LinkEntry;
use crate::peers::{Ages, Peers};
use crate::records::Records;

/// Gives the `mac` crate read access to the node's state and keys.
#[derive(Clone, Copy)]
pub(crate) struct StateView<'a> {
    pub(crate) now: Now,
    pub(crate) state: &'a State,
    pub(crate) vault: &'a Vault,
    pub(crate) gateways: &'a Gateways,
    pub(crate) peers: &'a Peers,
}

impl<'a> StateView<'a> {
    /// Returns the connection of downlinks, the time of that report, and the delay to its node.
    fn link(&self, gateway: GatewayEui) -> Option<(LinkEntry, clock::Instant, Duration)> {
        let now = self.now.instant;
        if let Some(link) =
            self.gateways.known(gateway).and_then(|it| it.link).filter(|it| it.is_open)
        {
            let blocked = self.gateways.connections.blocked(now, gateway);
            return Some((LinkEntry::of(now, &link, &blocked), now, Duration::ZERO));
        }
        let (node, _) = self.peers.path(now, gateway)?;
        let (link, at) = self.peers.paths.link(node, gateway)?;
        Some((link.clone(), at, self.peers.transit(node)))
    }

    fn view(&self, device: &'a Device, session: &'a DeviceSession) -> Option<SessionView<'a>> {
        let profile = self.state.device_profile(device.device_profile_id)?;
        Some(SessionView {
            dev_eui: device.dev_eui,
            session,
            profile: &profile.mac,
            skip_f_cnt_check: device.skip_f_cnt_check,
            is_disabled: device.is_disabled,
        })
    }
}

impl Devices for StateView<'_> {
    fn supports_1_1(&self) -> bool {
        self.state.supports(store::Feature::LoRaWan1_1)
    }

    fn current_session(&self, dev_eui: DevEui) -> Option<SessionView<'_>> {
        let device = self.state.device(dev_eui)?;
        self.view(device, device.session.as_ref()?)
    }

    fn sessions(&self, dev_addr: DevAddr) -> Vec<SessionView<'_>> {
        let sessions = self.state.sessions_by_addr(dev_addr);
        sessions.filter_map(|(device, _, session)| self.view(device, session)).collect()
    }

    fn session(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Option<SessionView<'_>> {
        let device = self.state.device(dev_eui)?;
        let session = device.sessions().find(|session| session.epoch == epoch)?;
        self.view(device, session)
    }

    fn ended_sessions(&self, dev_addr: DevAddr) -> Vec<SessionView<'_>> {
        let sessions = self.state.ended_sessions_by_addr(dev_addr);
        sessions.filter_map(|(device, session)| self.view(device, session)).collect()
    }

    fn lacks_uplink(&self, dev_eui: DevEui, epoch: SessionEpoch, f_cnt: u32) -> bool {
        let ended = self.state.device(dev_eui).and_then(|device| device.ended_sessions.as_ref());
        ended.into_iter().flatten().any(|one| one.epoch == epoch && one.lacks(f_cnt))
    }

    fn gap_horizon(&self) -> GapHorizon {
        self.state.gap_horizon().unwrap_or_default()
    }

    fn keys(&self, dev_eui: DevEui, session: &DeviceSession) -> Option<SessionKeys> {
        let bytes = self.vault.open(&aad_session(dev_eui), &session.keys)?;
        SessionKeys::from_bytes(&bytes).ok()
    }

    fn seal(&self, dev_eui: DevEui, keys: &SessionKeys, nonce: [u8; 24]) -> Option<Sealed> {
        let bytes = zeroize::Zeroizing::new(keys.to_bytes());
        Some(self.vault.seal(&aad_session(dev_eui), nonce, &bytes))
    }

    fn join(&self, dev_eui: DevEui) -> Option<JoinView<'_>> {
        let device = self.state.device(dev_eui)?;
        let profile = self.state.device_profile(device.device_profile_id)?;
        let open = |sealed: &Sealed| {
            let bytes = self.vault.open(&aad_root(dev_eui), sealed)?;
            Some(Key::from_bytes(bytes.as_slice().try_into().ok()?))
        };
        let keys = device.keys.as_ref();
        Some(JoinView {
            profile: &profile.mac,
            is_disabled: device.is_disabled,
            join_eui: device.join_eui,
            nwk_key: keys.and_then(|keys| open(&keys.nwk_key)),
            // ChirpStack's clients send zeros for a key that is not set.
            app_key: keys
                .and_then(|keys| open(keys.app_key.as_ref()?))
                .filter(|key| *key.expose() != [0; 16]),
            last_join_eui: device.last_join_eui,
            rj_count1: keys.and_then(|keys| keys.rj_count1),
            next_join_nonce: keys.map(|keys| keys.next_join_nonce).unwrap_or_default(),
        })
    }

    fn is_nonce_used(&self, dev_eui: DevEui, join_eui: JoinEui, nonce: DevNonce) -> bool {
        self.state.is_nonce_used(dev_eui, join_eui, nonce)
    }

    fn is_dev_addr_taken(&self, dev_addr: DevAddr) -> bool {
        self.state.sessions_by_addr(dev_addr).next().is_some()
    }

    fn queue(&self, dev_eui: DevEui) -> Vec<QueueItem<'_>> {
        self.state.device(dev_eui).map_or_else(Vec::new, Device::queue_view)
    }

    fn gateway(&self, gateway: GatewayEui) -> Option<GatewayView> {
        let is_exempt = self.state.gateway(gateway)?.enforce_duty_cycle == Some(false);
        let keeps_duty_cycle = !is_exempt && self.state.supports(store::Feature::ChannelPlans);
        let has_path = self.pull_age(gateway).is_some_and(|age| age <= PATH_AGE_MAX);
        let link = self.link(gateway).and_then(|(link, _, transit)| link.view(transit));
        Some(GatewayView { has_path, keeps_duty_cycle, link })
    }

    fn blocked_until(&self, gateway: GatewayEui, frequency_hz: u32) -> Option<clock::Instant> {
        let (link, at, _) = self.link(gateway)?;
        Some(at + link.blocked_for(frequency_hz)?)
    }

    fn access(&self, gateway: GatewayEui, dev_eui: DevEui) -> mac::GatewayAccess {
        self.state.gateway_access(gateway, dev_eui)
    }

    fn pull_age(&self, gateway: GatewayEui) -> Option<Duration> {
        let own = self.gateways.known(gateway).and_then(|known| known.path_age(self.now.instant));
        let other = self.peers.path(self.now.instant, gateway).map(|(_, age)| age);
        own.into_iter().chain(other).min()
    }

    fn has_codec(&self, dev_eui: DevEui) -> bool {
        self.state
            .device(dev_eui)
            .is_some_and(|one| payload_codec::codec_of(self.state, one).is_some())
    }

    fn owner(&self, dev_eui: DevEui) -> Owner {
        let own = self.peers.own();
        let holder = self.state.owner_of(dev_eui).filter(|node| !self.state.is_in_memory(*node));
        let can_decide = |node: &NodeId| match *node == own {
            true => self.peers.is_serving(),
            false => self.peers.serves(*node),
        };
        let owner = match holder.filter(can_decide) {
            Some(holder) => holder,
            None => self.peers.rendezvous(dev_eui),
        };
        if owner == own { Owner::Local } else { Owner::Remote(owner) }
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.peers.finishes(node)
    }

    fn has_disk(&self) -> bool {
        !self.state.is_in_memory(self.peers.own())
    }

    fn replica(&self, dev_eui: DevEui) -> Option<NodeId> {
        self.peers.second(dev_eui)
    }
}

impl Node {
    pub(crate) fn with_api(&mut self, now: Now, call: impl FnOnce(&mut Api, &ApiView<'_>)) {
        let facts = LocalView {
            now,
            state: self.node_state(),
            gateways: &self.gateways,
            peers: &self.peers,
            mac: &self.mac,
            metrics: &self.metrics,
            records: &self.records,
            alerts: &self.alerts,
            info: &self.info,
            cluster: self.state.cluster().map(|one| (one.id.to_string(), one.name.clone())),
            applied: self.state.applied_index(),
            replicated: &self.state,
            gauges: GaugeValues {
                has_quorum: self.leader.is_some(),
                leads: self.leader == Some(self.node),
                frames_in_flight: self.mac.frames_in_progress(),
                buffer: self.mac.buffer_stats(),
                mqtt_clients: self.broker.client_count(),
            },
            is_ending: matches!(self.phase, Phase::Draining(drain) if drain.is_end()),
            connectivity: Connectivity {
                node: self.node,
                state: &self.state,
                peers: &self.peers,
                partition: &self.partition,
                leader: self.leader,
                rules: self.rules,
            },
        };
        let view = ApiView { now, state: &self.state, vault: &self.vault, node: &facts };
        call(&mut self.api, &view);
    }
}

/// The node's local data that the API reads.
pub(crate) struct LocalView<'a> {
    pub(crate) now: Now,
    pub(crate) state: NodeState,
    pub(crate) gateways: &'a Gateways,
    pub(crate) peers: &'a Peers,
    pub(crate) mac: &'a mac::Mac,
    pub(crate) metrics: &'a Metrics,
    pub(crate) records: &'a Records,
    pub(crate) alerts: &'a LocalAlerts,
    pub(crate) info: &'a NodeInfo,
    pub(crate) applied: u64,
    pub(crate) cluster: Option<(String, String)>,
    pub(crate) replicated: &'a State,
    pub(crate) gauges: GaugeValues,
    pub(crate) is_ending: bool,
    pub(crate) connectivity: Connectivity<'a>,
}

/// Returns the wall-clock time of an instant in the past.
pub(crate) fn wall_time(now: Now, at: clock::Instant) -> WallTime {
    let ago = i64::try_from(now.instant.since(at).as_micros()).unwrap_or(0);
    WallTime::from_unix_micros(now.wall.unix_micros().saturating_sub(ago))
}

/// Returns the unregistered gateways that send to this node, as far as `wants` selects them.
pub(crate) fn unknown_gateways(
    now: Now,
    gateways: &Gateways,
    wants: impl Fn(GatewayEui) -> bool,
) -> Vec<UnknownGateway> {
    let unknown = gateways.unregistered().filter(|(eui, _)| wants(*eui));
    unknown
        .map(|(eui, known)| UnknownGateway {
            gateway_id: eui.to_string(),
            address: known.last_address.to_string(),
            first_seen_at: Some(wall_time(now, known.first_seen)),
            last_seen_at: Some(wall_time(now, known.last_seen)),
            datagrams: known.datagrams,
        })
        .collect()
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl NodeView for LocalView<'_> {
    fn gateway_path(&self, id: GatewayEui) -> Option<GatewayPath> {
        let now = self.now.instant;
        let own = self.gateways.known(id).map(|known| Ages {
            seen: now.since(known.last_seen),
            pull: known.path_at.map(|at| now.since(at)),
            is_connected: known.link.map(|link| link.is_open),
        });
        let others = self.peers.paths.latest(now, id);
        let Ages { seen, pull, is_connected } = Ages::least(own, others)?;
        let micros = i64::try_from(seen.as_micros()).unwrap_or(i64::MAX);
        let at = self.now.wall.unix_micros().saturating_sub(micros);
        Some(GatewayPath {
            last_seen_at: WallTime::from_unix_micros(at),
            age_ms: millis(seen),
            pull_age_ms: pull.map(millis),
            is_connected,
        })
    }

    fn airtime_used(&self, id: GatewayEui) -> Vec<mac::AirtimeUse> {
        self.mac.airtime_used(self.now.instant, id)
    }

    fn unknown_gateways(&self) -> Vec<UnknownGateway> {
        unknown_gateways(self.now, self.gateways, |_| true)
    }

    fn state(&self) -> NodeState {
        self.state
    }

    fn is_overloaded(&self) -> bool {
        self.metrics.drops.is_overloaded(self.now.instant)
    }

    fn is_ending(&self) -> bool {
        self.is_ending
    }

    fn info(&self) -> NodeInfo {
        let (cluster_id, cluster_name) = self.cluster.clone().unwrap_or_default();
        NodeInfo {
            uptime: self.now.instant.as_micros() / 1_000_000,
            applied: self.applied,
            cluster_id,
            cluster_name,
            dropped: self.metrics.drops.list(),
            ..self.info.clone()
        }
    }

    fn partitions(&self) -> PartitionInfo {
        self.connectivity.info()
    }

    fn clean_rules(&self) -> autoclean::Rules {
        clean_rules(self.replicated, &self.connectivity.rules)
    }

    fn metrics(&self) -> Vec<Metric> {
        let mut metrics = self.metrics.export();
        metrics.push(catalog::RECORDS.export(self.records.counts.samples()));
        metrics.push(datagrams(self.gateways));
        metrics.extend(self.gauges());
        metrics.extend(self.alerts.metrics(self.replicated));
        metrics.extend(crate::fuota::metrics::export(self.replicated));
        metrics.push(crate::integrations::lag_metric(self.replicated, self.now.wall));
        metrics.push(crate::integrations::set_aside_metric(self.replicated));
        let held = api::metrics::number(self.replicated.held_event_count() as u64);
        metrics.push(catalog::HELD_EVENTS.export([([], held)]));
        metrics.extend(self.metrics.export_times());
        metrics
    }
}

/// Returns the metric that counts gateway datagrams, summed over all listening sockets.
fn datagrams(gateways: &Gateways) -> Metric {
    let sample = |(kind, sum): (&str, u64)| ([kind.to_owned()], sum);
    catalog::GATEWAY_DATAGRAMS.export(gateways.stats().into_iter().map(sample))
}

#[cfg(test)]
mod tests {
    use gateway::semtech::{Header, PushData, Stat, TxReply, Version};

    use super::*;

    #[test]
    fn the_datagrams_of_all_listeners_are_one_family() {
        let mut gateways = Gateways::default();
        (0..2).for_each(|seed| gateways.add_semtech(seed));
        let gateway = GatewayEui::from_be_bytes([1; 8]);
        let head = Header { version: Version::V2, token: 1, gateway };
        let push = PushData { stat: Some(Stat::default()), ..PushData::default() }.encode(head);
        let mut take = |listener, times, datagram: &[u8]| {
            let from = ([192, 0, 2, 1], 1_700).into();
            for _ in 0..times {
                let now = clock::Instant::ZERO;
                gateways.handle_datagram(now, listener, from, datagram, |_| true);
            }
        };
        take(0, 2, &push);
        take(0, 1, b"?");
        take(1, 3, &push);
        take(1, 7, &TxReply::OK.encode(head));
        let family = datagrams(&gateways);
        let value = |kind: &str| {
            let wanted = vec![("reason", kind.to_owned())];
            family.samples.iter().find(|(labels, _)| *labels == wanted).map(|(_, value)| *value)
        };
        assert_eq!(value("push_data"), Some(5.0));
        assert_eq!(value("tx_ack_unknown"), Some(7.0));
        assert_eq!(value("unreadable"), Some(1.0));
        assert_eq!(value("pull_data"), Some(0.0));
    }
}
