//! Lets the crate `mac` read the replicated state, the keys, and the paths to gateways.

use clock::{Duration, Now};
use gateway::{Gateways, PATH_AGE_MAX};
use integration::payload_codec;
use lorawan::{DevAddr, DevEui, DevNonce, GatewayEui, JoinEui, Key};
use mac::transition::{GapHorizon, QueueItem};
use mac::{
    DevAddrPrefix, DeviceSession, Devices, GatewayView, JoinView, LocalJoinView, NodeId, Owner,
    Sealed, SessionEpoch, SessionKeys, SessionView,
};
use secrets::{Vault, aad_root, aad_session};
use store::model::Device;
use store::{SiteName, State};

use crate::frames::local_sessions::LocalSessions;
use crate::peers::Peers;
use crate::peers::link::LinkEntry;

/// Gives the `mac` crate read access to the node's state and keys.
#[derive(Clone, Copy)]
pub(crate) struct StateView<'a> {
    pub(crate) now: Now,
    pub(crate) state: &'a State,
    pub(crate) vault: &'a Vault,
    pub(crate) gateways: &'a Gateways,
    pub(crate) peers: &'a Peers,
    pub(crate) local: &'a LocalSessions,
}

pub(crate) fn state_view<'a>(
    now: Now,
    state: &'a State,
    vault: &'a Vault,
    gateways: &'a Gateways,
    peers: &'a Peers,
    local: &'a LocalSessions,
) -> StateView<'a> {
    StateView { now, state, vault, gateways, peers, local }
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

    /// Returns the sites of those gateways that may send to the device.
    fn sites_of(
        &self,
        dev_eui: DevEui,
        gateways: impl Iterator<Item = GatewayEui>,
    ) -> Vec<SiteName> {
        let site_of = |gateway: GatewayEui| {
            let site = self.state.gateway_site(gateway)?;
            (self.access(gateway, dev_eui) == mac::GatewayAccess::Both).then_some(site)
        };
        gateways.filter_map(site_of).collect()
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
    fn current_session(&self, dev_eui: DevEui) -> Option<SessionView<'_>> {
        let device = self.state.device(dev_eui)?;
        self.view(device, device.sessions.current()?)
    }

    fn sessions(&self, dev_addr: DevAddr) -> Vec<SessionView<'_>> {
        let sessions = self.state.sessions_by_addr(dev_addr);
        let committed = sessions.filter_map(|(device, session)| self.view(device, session));
        let local = self.local.with_address(dev_addr);
        committed.chain(local.filter_map(|(dev_eui, epoch)| self.session(dev_eui, epoch))).collect()
    }

    fn session(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Option<SessionView<'_>> {
        let device = self.state.device(dev_eui)?;
        let session = device.sessions.get(epoch);
        self.view(device, session.or_else(|| self.local.session((dev_eui, epoch)))?)
    }

    fn ended_sessions(&self, dev_addr: DevAddr) -> Vec<SessionView<'_>> {
        let sessions = self.state.ended_sessions_by_addr(dev_addr);
        sessions.filter_map(|(device, session)| self.view(device, session)).collect()
    }

    fn lacks_uplink(&self, dev_eui: DevEui, epoch: SessionEpoch, f_cnt: u32) -> bool {
        let ended = self.state.device(dev_eui).and_then(|device| device.sessions.get_ended(epoch));
        ended.is_some_and(|one| one.lacks(f_cnt))
    }

    fn last_seen_at(&self, dev_eui: DevEui) -> Option<clock::WallTime> {
        self.state.device(dev_eui)?.last_seen_at
    }

    fn f_cnt_before_reset(&self, dev_eui: DevEui) -> Option<u32> {
        self.state.device(dev_eui)?.recent_uplinks.as_ref()?.f_cnt_before_reset()
    }

    fn gateway_clock(&self, gateway: GatewayEui) -> Option<mac::ClockReading> {
        self.state.gateway_clock(gateway)
    }

    fn gap_horizon(&self) -> GapHorizon {
        self.state.gap_horizon()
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
                .and_then(|keys| open(keys.app_key.as_deref()?))
                .filter(|key| *key.expose() != [0; 16]),
            last_join_eui: device.last_join_eui,
            rj_count1: keys.and_then(|keys| keys.rj_count1),
            next_join_nonce: keys
                .map(|keys| self.state.committed_join_nonce(keys.next_join_nonce))
                .unwrap_or_default(),
        })
    }

    fn has_join_server(&self, dev_eui: DevEui, join_eui: JoinEui) -> bool {
        self.state.device(dev_eui).is_some_and(|device| device.keys.is_none())
            && self.state.join_server_of(join_eui).is_some()
    }

    fn is_on_this_side(&self, dev_eui: DevEui) -> bool {
        let has_path = |gateway| self.pull_age(gateway).is_some_and(|age| age <= PATH_AGE_MAX);
        let heard_by = self.state.device(dev_eui).and_then(|device| device.heard_by.as_ref());
        heard_by.is_some_and(|all| all.iter().all(|one| has_path(one.gateway)))
    }

    fn local_join(&self, dev_eui: DevEui) -> Option<LocalJoinView> {
        self.local.view(self.state, self.peers.own(), dev_eui, self.is_on_this_side(dev_eui))
    }

    fn is_uncommitted(&self, dev_eui: DevEui, epoch: SessionEpoch) -> bool {
        self.local.get((dev_eui, epoch)).is_some()
    }

    fn has_local_downlinks(&self, dev_eui: DevEui) -> bool {
        self.state.has_local_downlinks(dev_eui)
    }

    fn local_f_cnts(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Vec<(u32, bool)> {
        self.local.queues.f_cnts(dev_eui, epoch)
    }

    fn logged_f_cnts(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Vec<u32> {
        let known = self.state.device(dev_eui).and_then(|device| device.local_queues.as_ref());
        let all = known.into_iter().flat_map(|one| one.f_cnts.iter().rev());
        all.filter(|(session, _)| *session == epoch).map(|(_, f_cnt)| *f_cnt).collect()
    }

    fn has_unsent_local_item(&self, dev_eui: DevEui) -> bool {
        self.state.device(dev_eui).is_some_and(Device::has_unsent_local_item)
    }

    fn awaits_local_queue(&self, dev_eui: DevEui) -> bool {
        self.local.queues.is_awaited(self.now.instant, dev_eui)
    }

    fn latest_join(&self, dev_eui: DevEui) -> Option<(SessionEpoch, clock::WallTime)> {
        if let Some(local) = self.local.of_device(dev_eui).next_back() {
            return Some((local.epoch(), local.join.received_at));
        }
        let device =
            self.state.device(dev_eui).filter(|device| device.sessions.current().is_none())?;
        Some((device.sessions.pending()?.epoch, device.last_seen_at?))
    }

    fn is_nonce_used(&self, dev_eui: DevEui, join_eui: JoinEui, nonce: DevNonce) -> bool {
        let rules_out = |join: &mac::AcceptJoin| {
            let is_lower = join.mac_version.dev_nonce_rises() && nonce < join.dev_nonce;
            join.join_eui == join_eui && (nonce == join.dev_nonce || is_lower)
        };
        self.state.is_nonce_used(dev_eui, join_eui, nonce)
            || self.local.of_device(dev_eui).any(|local| rules_out(&local.join))
    }

    fn is_dev_addr_taken(&self, dev_addr: DevAddr) -> bool {
        self.state.sessions_by_addr(dev_addr).next().is_some()
            || self.local.with_address(dev_addr).next().is_some()
    }

    fn dev_addr_prefixes(&self, dev_eui: DevEui) -> &[DevAddrPrefix] {
        self.state.dev_addr_prefixes(dev_eui)
    }

    fn prefix_of(&self, dev_addr: DevAddr) -> Option<DevAddrPrefix> {
        self.state.prefix_of(dev_addr)
    }

    fn queue(&self, dev_eui: DevEui) -> Vec<QueueItem<'_>> {
        self.state.device(dev_eui).map_or_else(Vec::new, Device::queue_view)
    }

    fn gateway(&self, gateway: GatewayEui) -> Option<GatewayView> {
        let is_exempt = match self.state.gateway(gateway) {
            Some(registered) => registered.enforce_duty_cycle == Some(false),
            None if self.is_of_partner(gateway) => return Some(GatewayView::OF_PARTNER),
            None if self.is_foreign(gateway) => false,
            None => return None,
        };
        let keeps_duty_cycle = !is_exempt;
        let has_path = self.pull_age(gateway).is_some_and(|age| age <= PATH_AGE_MAX);
        let link = self.link(gateway).and_then(|(link, _, transit)| link.view(transit));
        Some(GatewayView { has_path, keeps_duty_cycle, link })
    }

    fn is_foreign(&self, gateway: GatewayEui) -> bool {
        !self.state.foreign_sources().is_empty() && self.state.gateway(gateway).is_none()
            || self.is_of_partner(gateway)
    }

    fn is_of_partner(&self, gateway: GatewayEui) -> bool {
        self.state.is_partner_gateway(gateway)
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
            None => {
                // All nodes know the gateways of the last uplink, but not those of this frame.
                let heard_by = self.state.device(dev_eui).and_then(|one| one.heard_by.as_ref());
                let gateways = heard_by.into_iter().flatten().map(|one| one.gateway);
                self.peers.rendezvous_at(dev_eui, &self.sites_of(dev_eui, gateways))
            }
        };
        if owner == own { Owner::Local } else { Owner::Remote(owner) }
    }

    fn better_owner(
        &self,
        uplink: &mac::AcceptUplink,
        received_by: Option<NodeId>,
    ) -> Option<NodeId> {
        let gateways = uplink.receptions.iter().map(|one| one.gateway);
        let heard_at = self.sites_of(uplink.dev_eui, gateways);
        self.peers.better_owner(uplink.dev_eui, &heard_at, received_by)
    }

    fn session_owner(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Owner {
        let joined_by = self.local.get((dev_eui, epoch)).map(|local| local.join.owner);
        match joined_by.or_else(|| self.local.queues.sender(self.peers.own(), dev_eui, epoch)) {
            Some(node) if node == self.peers.own() && self.peers.is_serving() => Owner::Local,
            Some(node) if self.peers.serves(node) => Owner::Remote(node),
            Some(_) | None => self.owner(dev_eui),
        }
    }

    fn is_serving(&self) -> bool {
        self.peers.is_serving()
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.peers.finishes(node)
    }

    fn misses_member(&self) -> bool {
        let mut members = self.state.live_members();
        members.any(|(node, _)| node != self.peers.own() && !self.peers.is_connected(node))
    }

    fn has_disk(&self) -> bool {
        !self.state.is_in_memory(self.peers.own())
    }

    fn replica(&self, dev_eui: DevEui) -> Option<NodeId> {
        self.peers.second(dev_eui)
    }
}
