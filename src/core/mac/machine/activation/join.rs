//! Handles over-the-air activation (OTAA) of devices. The node builds the join-accept before it
//! proposes the activation to the Raft log. The node sends the join-accept only after the cluster
//! has committed the activation. Without a quorum, `local_join` takes over.
//!
//! Source: LoRaWAN 1.0.4 §6.2, 1.1 §6.2.

use bytes::Bytes;
use clock::{Instant, Now};
use lorawan::{
    DevAddr, DevEui, JOIN_ACCEPT_DELAY1, JoinAccept, JoinContext, JoinNonce, JoinReqType, Key,
    RX2_AFTER_RX1, derive_js_enc_key, derive_js_int_key, derive_session_1_0, derive_session_1_1,
};
use planted_bugs::Bug;
use rand_chacha::rand_core::Rng as _;

use super::local_join::local_join_time;
use crate::machine::Mac;
use crate::machine::answer::downlink::{data_windows, join_windows};
use crate::machine::effect::{Effect, FrameOutcome, NotSent};
use crate::machine::error::UplinkError;
use crate::machine::flow::{JoinFlow, JoinRequest, Pending, Stage};
use crate::machine::receive::verify::region_of;
use crate::machine::relay::wrap::windows_through_relay;
use crate::machine::schedule::airtime::Priority;
use crate::machine::send::candidates::candidates;
use crate::machine::send::outgoing::Outgoing;
use crate::machine::views::{Devices, JoinView};
use crate::transition::windows_after_rekey;
use crate::{
    AcceptJoin, DevAddrPrefix, EXTRA_CHANNELS_MAX, JoinLane, JoinReply, MacProfile, MacVersion,
    RECEPTIONS_MAX, Rejoin, RequestId, RxWindows, SessionKeys, mesh,
};

/// The highest possible JoinNonce. JoinNonce is a 24-bit field.
const JOIN_NONCE_MAX: u32 = 0x00FF_FFFF;
/// Maximum number of attempts to pick a random device address that is not already in use. If the
/// node finds no free address, it gives the device an address that another device already uses. If
/// two devices share an address, the MIC shows which device has sent a frame.
const DRAWS_MAX: usize = 16;
/// Maximum number of times the node rebuilds a join-accept. The node must rebuild the join-accept
/// if a concurrent activation has used the same JoinNonce.
const REBUILDS_MAX: u8 = 3;

/// What the network gives a device that joins, whoever has its keys.
#[derive(Debug)]
pub(crate) struct Offer {
    pub(super) mac_version: MacVersion,
    extra_channels_hz: Vec<u32>,
    /// The join-accept, but for its JoinNonce.
    pub(super) fields: JoinAccept,
}

impl Mac {
    /// Derives and encrypts the session keys, builds the join-accept, and proposes the device's
    /// activation to the Raft log.
    ///
    /// * `nonce`: the JoinNonce to use, or `None` to use the device's next JoinNonce from the
    ///   replicated state.
    pub(crate) fn propose_join(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut JoinFlow,
        nonce: Option<JoinNonce>,
    ) {
        match self.build_join(devices, flow, nonce, None) {
            Ok((join, join_accept)) => self.commit_join(now, devices, flow, join, join_accept),
            Err(error) => self.refuse(now, flow, error),
        }
    }

    /// Proposes a join, and keeps its join-accept until the cluster has replied.
    pub(super) fn commit_join(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut JoinFlow,
        join: AcceptJoin,
        join_accept: Bytes,
    ) {
        let request = self.draw_request();
        flow.body.local_at =
            local_join_time(devices, flow).filter(|_| flow.body.local_accept.is_none());
        flow.body.join = Some(join);
        flow.body.join_accept = join_accept;
        flow.pending.push(Pending::Request(request));
        let until = flow.opened_at + JOIN_ACCEPT_DELAY1 + RX2_AFTER_RX1;
        self.send_join_proposal(now, devices, flow, (request, until));
    }

    /// Makes or repeats the proposal of a join, whose result is of use `until` that time.
    pub(crate) fn send_join_proposal(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut JoinFlow,
        (request, until): (RequestId, Instant),
    ) {
        if self.await_local_joins(now, devices, flow, (request, until)) {
            return;
        }
        let join = flow.body.join.clone().map(Box::new);
        self.effects.extend(join.map(|join| Effect::Join { request, join }));
        flow.stage = Stage::Committing { request, has_failed: false, until };
        flow.deadline = flow.body.commit_deadline(until);
    }

    /// * `lane`: the lane of the DevAddr, for a local join.
    pub(super) fn build_join(
        &mut self,
        devices: &impl Devices,
        flow: &JoinFlow,
        nonce: Option<JoinNonce>,
        lane: Option<JoinLane>,
    ) -> Result<(AcceptJoin, Bytes), UplinkError> {
        let JoinRequest { dev_eui, join_eui, dev_nonce, rejoin } = flow.body.request;
        let gone = UplinkError::Gone { dev_eui };
        let JoinView { nwk_key, app_key, next_join_nonce, .. } =
            devices.join(dev_eui).ok_or(gone)?;
        let nwk_key = nwk_key.ok_or(UplinkError::NoRootKey { dev_eui })?;
        if planted_bugs::planted(Bug::SecretInLog) {
            let key = u128::from_be_bytes(*nwk_key.expose());
            tracing::info!(%dev_eui, key = format!("{key:032x}"), "join");
        }
        let next = nonce.unwrap_or(next_join_nonce);
        if next.0 > JOIN_NONCE_MAX {
            return Err(UplinkError::JoinNonceExhausted { dev_eui, next });
        }
        let offer = self.offer(devices, flow, lane, app_key.is_some())?;
        let keys = SessionKeys::from(match app_key.filter(|_| offer.fields.opt_neg) {
            Some(app_key) => derive_session_1_1(&nwk_key, &app_key, next, join_eui, dev_nonce),
            None if rejoin.is_some() => return Err(UplinkError::NoRootKey { dev_eui }),
            None => derive_session_1_0(&nwk_key, next, self.config.net_id, dev_nonce),
        });
        let join = self.accept_of(devices, flow, &offer, next, &keys)?;
        let join_accept = encode(&JoinAccept { join_nonce: next, ..offer.fields }, &join, &nwk_key);
        Ok((join, join_accept.into()))
    }

    /// Chooses the address, the version and the radio settings of a new session.
    ///
    /// * `has_app_key`: whether whoever makes the join-accept has both root keys of LoRaWAN 1.1.
    pub(super) fn offer(
        &mut self,
        devices: &impl Devices,
        flow: &JoinFlow,
        lane: Option<JoinLane>,
        has_app_key: bool,
    ) -> Result<Offer, UplinkError> {
        let JoinRequest { dev_eui, rejoin, .. } = flow.body.request;
        let profile = devices.join(dev_eui).ok_or(UplinkError::Gone { dev_eui })?.profile;
        let region = region_of(dev_eui, profile)?;
        let mac_version = session_version(profile.mac_version, has_app_key);
        let windows = offered_windows(devices, flow, rejoin, (profile, region));
        let extra_channels_hz = extra_channels(profile, region, rejoin);
        // Below LoRaWAN 1.0.3, a CFList has no channel masks. They follow in a LinkADRReq.
        let masks = profile.channels.filter(|_| profile.mac_version.knows_mask_list());
        let enabled: Vec<u8> = masks.iter().flat_map(crate::ChannelSet::iter).collect();
        let fields = JoinAccept {
            join_nonce: JoinNonce::default(),
            net_id: self.config.net_id,
            dev_addr: self.draw_dev_addr(devices, dev_eui, lane),
            opt_neg: mac_version.is_1_1(),
            rx1_dr_offset: windows.rx1_dr_offset,
            rx2_dr: windows.rx2_dr,
            rx_delay: windows.rx1_delay_s,
            cf_list: region.cf_list(&extra_channels_hz, enabled).filter(|_| rejoin.is_none()),
        };
        Ok(Offer { mac_version, extra_channels_hz, fields })
    }

    /// Builds the proposal of a session with these keys.
    pub(super) fn accept_of(
        &mut self,
        devices: &impl Devices,
        flow: &JoinFlow,
        offer: &Offer,
        join_nonce: JoinNonce,
        keys: &SessionKeys,
    ) -> Result<AcceptJoin, UplinkError> {
        let JoinRequest { dev_eui, join_eui, dev_nonce, rejoin } = flow.body.request;
        let mut seal_nonce = [0; 24];
        self.rng.fill_bytes(&mut seal_nonce);
        let keys = devices.seal(dev_eui, keys, seal_nonce);
        let copies = flow.copies.iter().take(RECEPTIONS_MAX);
        Ok(AcceptJoin {
            dev_eui,
            join_eui,
            dev_nonce,
            expected_join_nonce: join_nonce,
            dev_addr: offer.fields.dev_addr,
            mac_version: offer.mac_version,
            keys: keys.ok_or(UplinkError::KeysUnavailable { dev_eui })?,
            rx1_delay_s: offer.fields.rx_delay,
            rx1_dr_offset: offer.fields.rx1_dr_offset,
            rx2_dr: offer.fields.rx2_dr,
            extra_channels_hz: offer.extra_channels_hz.clone(),
            rejoin,
            owner: self.config.owner,
            dr: flow.body.dr,
            frequency_hz: flow.frequency_hz,
            modulation: flow.modulation,
            receptions: copies.map(|copy| copy.reception.clone()).collect(),
            received_at: flow.received_wall,
            outside: None,
        })
    }

    /// Picks a random device address from the device's address ranges. If every random pick is
    /// already in use, the function returns the last pick anyway, because LoRaWAN allows devices to
    /// share a DevAddr.
    fn draw_dev_addr(
        &mut self,
        devices: &impl Devices,
        dev_eui: DevEui,
        lane: Option<JoinLane>,
    ) -> DevAddr {
        let prefixes = devices.dev_addr_prefixes(dev_eui);
        let mut drawn = DevAddr::default();
        for _ in 0..DRAWS_MAX {
            let prefix = DevAddrPrefix::choose(prefixes, self.rng.next_u32());
            let random = self.rng.next_u32();
            let random = lane.map_or(random, |lane| random - random % JoinLane::COUNT + lane.0);
            drawn = prefix.unwrap_or(DevAddrPrefix::of(self.config.net_id)).fill(random);
            if !devices.is_dev_addr_taken(drawn) {
                break;
            }
        }
        drawn
    }

    /// Handles the cluster's reply to a proposal to activate a device.
    pub fn handle_join_reply(
        &mut self,
        now: Now,
        devices: &impl Devices,
        request: RequestId,
        reply: JoinReply,
    ) {
        self.change_join_flow(self.flows.of_pending(Pending::Request(request)), |mac, flow| {
            let JoinRequest { dev_eui, dev_nonce, rejoin, .. } = flow.body.request;
            let error = match reply {
                _ if !flow.stage.awaits(request) => return,
                JoinReply::Accepted { .. } => return mac.send_join_accept(now, devices, flow, 1),
                JoinReply::JoinNonceMoved { next } if flow.body.rebuilt < REBUILDS_MAX => {
                    flow.body.rebuilt += 1;
                    return mac.propose_join(now, devices, flow, Some(next));
                }
                JoinReply::JoinNonceMoved { .. } => return mac.give_up(now, flow),
                JoinReply::DevNonceUsed if rejoin.is_some() => {
                    UplinkError::RejoinReplayed { dev_eui, rj_count: dev_nonce.0 }
                }
                JoinReply::DevNonceUsed => UplinkError::DevNonceUsed { dev_eui, dev_nonce },
                JoinReply::SessionPending => UplinkError::RejoinTooSoon { dev_eui },
                JoinReply::Gone => UplinkError::Gone { dev_eui },
            };
            mac.refuse(now, flow, error);
        });
    }

    /// * `first_window`: with 2, RX1 is tried only if no gateway takes the frame for RX2.
    pub(crate) fn send_join_accept(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut JoinFlow,
        first_window: u8,
    ) {
        flow.body.prefers_rx2 = first_window == 2;
        let Some(dev_addr) = flow.body.join.as_ref().map(|join| join.dev_addr) else { return };
        if self.await_relay_f_cnt(devices, flow) {
            return;
        }
        let Some(outgoing) = self.join_accept_frame(now, devices, flow, 0) else { return };
        self.note_accepted(now, flow, FrameOutcome::Joined { dev_addr });
        self.warn_of_missing_prefix(now, devices, flow);
        self.send_response(now, devices, flow, outgoing);
    }

    /// Adds the late copies to the others, and finds the gateways and windows for the join-accept.
    ///
    /// * `tried`: the number of copies whose gateways have failed already.
    pub(super) fn join_accept_frame(
        &self,
        now: Now,
        devices: &impl Devices,
        flow: &mut JoinFlow,
        tried: usize,
    ) -> Option<Result<Outgoing, NotSent>> {
        let dev_eui = flow.key.dev_eui();
        flow.copies.append(&mut flow.body.late_copies);
        let body = &flow.body;
        let join = body.join.as_ref()?;
        let windows = match devices.current_session(dev_eui).filter(|_| join.rejoin.is_some()) {
            // The device is still in its session. Only the delays are those of a join.
            Some(view) => {
                let mut all = data_windows(
                    flow.region,
                    (view.session, view.profile),
                    flow.frequency_hz,
                    body.dr,
                );
                for one in &mut all {
                    one.delay = JOIN_ACCEPT_DELAY1 + RX2_AFTER_RX1 * u32::from(one.number - 1);
                }
                all
            }
            None => join_windows(flow.region, flow.frequency_hz, body.dr),
        };
        let windows = windows_through_relay(devices, flow, body.dr).unwrap_or(windows);
        let (delay, bytes) = (self.config.gateway_delay, body.join_accept.clone());
        let copies = flow.copies.get(tried..)?;
        let size = (bytes.len(), Some(now.instant));
        let mut found = candidates(devices, copies, &windows, delay, size);
        if let (Ok(candidates), true) = (&mut found, body.prefers_rx2) {
            candidates.make_contiguous().sort_by_key(|one| one.window.number != 2);
        }
        Some(found.map(|candidates| Outgoing {
            dev_eui,
            dev_addr: None,
            bytes,
            counter: None,
            priority: Priority::JoinAccept,
            candidates,
            carrier: None,
        }))
    }
}

/// The LoRaWAN version of a new session. If the join-accept does not set OptNeg, a LoRaWAN 1.1
/// device behaves like a 1.0.x device for that session (LoRaWAN 1.1 §6.1.1).
fn session_version(version: MacVersion, opt_neg: bool) -> MacVersion {
    if version.is_1_1() && !opt_neg { MacVersion::V1_0_3 } else { version }
}

fn extra_channels(
    profile: &MacProfile,
    region: &lorawan::Region,
    rejoin: Option<Rejoin>,
) -> Vec<u32> {
    // With a CFList, a join-accept at SF10 lasts longer than the dwell time.
    let is_limited =
        profile.tx_params().downlink_dwell_time && !planted_bugs::planted(Bug::DwellTimeIgnored);
    if region.is_fixed_plan() || is_limited || rejoin.is_some() {
        return Vec::new();
    }
    profile.extra_channels_hz.iter().copied().take(EXTRA_CHANNELS_MAX).collect()
}

/// The receive windows of the new session. After a rejoin of type 0 or 1, LoRaMac-node returns to
/// the defaults whatever the join-accept says. So it says the defaults, and MAC commands follow.
fn offered_windows(
    devices: &impl Devices,
    flow: &JoinFlow,
    rejoin: Option<Rejoin>,
    (profile, region): (&MacProfile, &lorawan::Region),
) -> RxWindows {
    match (rejoin, devices.current_session(flow.key.dev_eui())) {
        (None, _) => {
            let windows = profile.windows(region);
            let least = mesh::rx1_delay_s(flow.copies.iter().map(|copy| &copy.reception));
            RxWindows { rx1_delay_s: windows.rx1_delay_s.max(least.unwrap_or(1)), ..windows }
        }
        (Some(Rejoin::Type2(_)), Some(view)) => windows_after_rekey(view.session),
        (Some(_), _) => profile.boot_windows(region),
    }
}

/// Signs and encrypts a join-accept.
fn encode(accept: &JoinAccept, join: &AcceptJoin, nwk_key: &Key) -> Vec<u8> {
    if !accept.opt_neg {
        return accept.encode_1_0(nwk_key);
    }
    let join_req_type = match join.rejoin {
        None => JoinReqType::Join,
        Some(Rejoin::Type0(_)) => JoinReqType::Rejoin0,
        Some(Rejoin::Type1) => JoinReqType::Rejoin1,
        Some(Rejoin::Type2(_)) => JoinReqType::Rejoin2,
    };
    let context = JoinContext { join_req_type, join_eui: join.join_eui, dev_nonce: join.dev_nonce };
    let js_enc_key = join.rejoin.map(|_| derive_js_enc_key(nwk_key, join.dev_eui));
    let js_int_key = derive_js_int_key(nwk_key, join.dev_eui);
    accept.encode_1_1(&js_int_key, js_enc_key.as_ref().unwrap_or(nwk_key), &context)
}
