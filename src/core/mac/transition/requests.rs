//! Decides which MAC requests the server should send to a device. The server sends a MAC request
//! when a device's settings differ from its device profile. The server also sends periodic status
//! requests (DevStatusReq).
//!
//! The server repeats a MAC request in every downlink until the device answers it. After
//! [`TRIES_MAX`] tries or [`REJECTIONS_MAX`] refusals, the request [pauses](super::pause). Without
//! a dialogue, that lasts for the rest of the session. Source: LoRaWAN 1.0.4 §5.

use clock::{Duration, WallTime};
use lorawan::{
    ChannelMask, DownlinkMacCommand, LINK_ADR_KEEP, LinkAdrReq, MAX_EIRP_DBM, MacCommand as _,
    Region,
};
use planted_bugs::Bug;

use super::back_off::can_enable_all_channels;
use super::channel_plan;
use super::class_b::{CID_PING_SLOT_CHANNEL, ping_slot_channel};
use super::rejoin::{
    CID_FORCE_REJOIN, CID_REJOIN_PARAM_SETUP, force_rejoin_request, rejoin_param_setup,
};
use super::relay::{self, lists, settings};
use crate::region::{default_channels, extra_channels};
use crate::{
    AdrBackOff, ChannelSet, DYNAMIC_CHANNELS_MAX, DeviceSession, EXTRA_CHANNELS_MAX, ExtraChannel,
    LinkSettings, MacProfile, MacVersion, PendingRequest, TxParams,
};

pub(super) const CID_LINK_ADR: u8 = 0x03;
pub(super) const CID_DUTY_CYCLE: u8 = 0x04;
pub(super) const CID_RX_PARAM_SETUP: u8 = 0x05;
pub(super) const CID_DEV_STATUS: u8 = 0x06;
pub(super) const CID_NEW_CHANNEL: u8 = 0x07;
pub(super) const CID_RX_TIMING_SETUP: u8 = 0x08;
pub(super) const CID_TX_PARAM_SETUP: u8 = 0x09;
pub(super) const CID_DL_CHANNEL: u8 = 0x0A;
pub(super) const CID_ADR_PARAM_SETUP: u8 = 0x0C;

/// Maximum number of times that the server sends a MAC request without getting an answer.
pub(super) const TRIES_MAX: u8 = 16;
/// Number of rejections after which a MAC request pauses.
pub(super) const REJECTIONS_MAX: u8 = 2;

const LINK_ADR_REQ_LEN: usize = 5;
const NEW_CHANNEL_REQ_LEN: usize = 6;
const DL_CHANNEL_REQ_LEN: usize = 5;
/// Requests of one kind in a downlink. The answers to five leave room in the FOpts of an uplink.
const BLOCK_MAX: usize = 5;
const SECONDS_PER_DAY: u64 = 86_400;
/// MAC commands that are too long for FOpts go on port 0, up to what SF12 carries.
pub(super) const PORT_0_LEN_MAX: usize = 51;
/// Number of tries without an answer after which a request changes its place in the downlink.
const TRIES_IN_PLACE: u8 = 2;

/// The requests in their usual order.
const KINDS: [(u8, Builder); 18] = [
    (CID_TX_PARAM_SETUP, tx_param_setup),
    (CID_LINK_ADR, link_adr),
    (CID_NEW_CHANNEL, new_channels),
    (CID_RX_PARAM_SETUP, rx_param_setup),
    (CID_RX_TIMING_SETUP, rx_timing_setup),
    (CID_DL_CHANNEL, dl_channels),
    (CID_DUTY_CYCLE, duty_cycle),
    (CID_DEV_STATUS, dev_status),
    (CID_PING_SLOT_CHANNEL, |of| {
        Vec::from_iter(ping_slot_channel(of.session, of.profile, of.region))
    }),
    (CID_REJOIN_PARAM_SETUP, |of| Vec::from_iter(rejoin_param_setup(of.session, of.profile))),
    (CID_FORCE_REJOIN, |of| Vec::from_iter(force_rejoin_request(of.session))),
    (relay::CID_RELAY_CONF, |of| Vec::from_iter(settings::relay_conf(of.session, of.profile))),
    (relay::CID_CONFIGURE_FWD_LIMIT, |of| {
        Vec::from_iter(settings::forward_limits(of.session, of.profile))
    }),
    (relay::CID_UPDATE_UPLINK_LIST, |of| {
        Vec::from_iter(lists::update_uplink_list(of.session, of.profile))
    }),
    (relay::CID_CTRL_UPLINK_LIST, |of| {
        Vec::from_iter(lists::ctrl_uplink_list(of.session, of.profile))
    }),
    (relay::CID_FILTER_LIST, |of| Vec::from_iter(lists::filter_list(of.session, of.profile))),
    (relay::CID_END_DEVICE_CONF, |of| {
        Vec::from_iter(settings::end_device_conf(of.session, of.profile))
    }),
    // Last, because a device that does not know a command skips those behind it.
    (CID_ADR_PARAM_SETUP, adr_param_setup),
];

/// Returns the name of a request that the server sends. Source: LoRaWAN 1.1 §5 and §14; TS011.
#[must_use]
pub const fn request_name(cid: u8) -> Option<&'static str> {
    Some(match cid {
        CID_LINK_ADR => "LinkADRReq",
        CID_DUTY_CYCLE => "DutyCycleReq",
        CID_RX_PARAM_SETUP => "RXParamSetupReq",
        CID_DEV_STATUS => "DevStatusReq",
        CID_NEW_CHANNEL => "NewChannelReq",
        CID_RX_TIMING_SETUP => "RXTimingSetupReq",
        CID_TX_PARAM_SETUP => "TxParamSetupReq",
        CID_DL_CHANNEL => "DlChannelReq",
        CID_ADR_PARAM_SETUP => "ADRParamSetupReq",
        CID_FORCE_REJOIN => "ForceRejoinReq",
        CID_REJOIN_PARAM_SETUP => "RejoinParamSetupReq",
        CID_PING_SLOT_CHANNEL => "PingSlotChannelReq",
        relay::CID_RELAY_CONF => "RelayConfReq",
        relay::CID_END_DEVICE_CONF => "EndDeviceConfReq",
        relay::CID_FILTER_LIST => "FilterListReq",
        relay::CID_UPDATE_UPLINK_LIST => "UpdateUplinkListReq",
        relay::CID_CTRL_UPLINK_LIST => "CtrlUplinkListReq",
        relay::CID_CONFIGURE_FWD_LIMIT => "ConfigureFwdLimitReq",
        _ => return None,
    })
}

/// Chooses the MAC requests for the next downlink, as many as fit into `space` bytes.
pub(super) fn wanted(
    session: &DeviceSession,
    profile: &MacProfile,
    now: WallTime,
    space: usize,
) -> Vec<PendingRequest> {
    let Ok(region) = profile.region_table() else { return Vec::new() };
    let mut left = space;
    let mut requests = Vec::new();
    for (cid, build) in in_order(session) {
        let is_refused = session.rejected.get(&cid).is_some_and(|times| *times >= REJECTIONS_MAX);
        // The device would repeat its old answer if it missed the new request, and nothing would
        // tell the two apart. So a downlink without the request ends that answer first.
        let is_being_answered = session.dialogue.is_some_and(|one| one.sticky.contains(cid))
            && !planted_bugs::planted(Bug::OldAnswerTaken);
        if is_refused || is_being_answered {
            continue;
        }
        let context = Context { session, profile, region, now, space: left };
        let bytes = DownlinkMacCommand::encode_all(&build(&context));
        if bytes.is_empty() || bytes.len() > left {
            continue;
        }
        let tries = tries_before(session, cid, &bytes);
        if tries < TRIES_MAX {
            left -= bytes.len();
            let tries = tries + u8::from(!never_gives_up(session));
            requests.push(PendingRequest { cid, bytes, tries, f_cnt_down: None });
        }
    }
    requests
}

/// Returns the LinkADRReq commands that give a new session the channels of its profile, and keep
/// the data rate `dr`. They have at most `space` bytes.
pub(crate) fn channel_mask_request(
    session: &DeviceSession,
    profile: &MacProfile,
    dr: u8,
    now: WallTime,
    space: usize,
) -> Vec<u8> {
    let Ok(region) = profile.region_table() else { return Vec::new() };
    let session = &DeviceSession { dr, ..session.clone() };
    let context = Context { session, profile, region, now, space: space.min(PORT_0_LEN_MAX) };
    Some(DownlinkMacCommand::encode_all(&link_adr(&context)))
        .filter(|bytes| bytes.len() <= space)
        .unwrap_or_default()
}

/// Returns whether each pause ends, and a try counts at its gateway's TX_ACK and not already when
/// it is planned.
pub(super) fn never_gives_up(session: &DeviceSession) -> bool {
    session.dialogue.is_some() && !planted_bugs::planted(Bug::RefusalsUseUpTries)
}

/// Returns whether the device still lacks what a request of this kind sets.
pub(super) fn is_wanted(
    session: &DeviceSession,
    profile: &MacProfile,
    cid: u8,
    now: WallTime,
) -> bool {
    let Ok(region) = profile.region_table() else { return true };
    let context = Context { session, profile, region, now, space: PORT_0_LEN_MAX };
    KINDS.iter().any(|(kind, build)| *kind == cid && !build(&context).is_empty())
}

/// Returns whether the device can still be expected to answer a TxParamSetupReq, in whichever
/// downlink that goes. Without a dialogue, it is in this one or in none.
pub(super) fn awaits_tx_params(
    session: &DeviceSession,
    profile: &MacProfile,
    now: WallTime,
) -> bool {
    session.dialogue.is_some()
        && is_wanted(session, profile, CID_TX_PARAM_SETUP, now)
        && tries_before(session, CID_TX_PARAM_SETUP, &[]) < TRIES_MAX
}

/// Orders the requests. A device reads nothing behind a command that it does not know. So requests
/// that have gone unanswered move behind the others, and take turns at being the first of them.
fn in_order(session: &DeviceSession) -> [(u8, Builder); 18] {
    let mut kinds = KINDS;
    if session.dialogue.is_none() || session.pending.is_empty() {
        return kinds;
    }
    let turns = |cid: u8| {
        let pending = session.pending.iter().find(|request| request.cid == cid);
        // Every device knows LinkADRReq, and behind a NewChannelReq it would disable that channel.
        pending.filter(|_| cid != CID_LINK_ADR).map_or(0, |one| one.tries / TRIES_IN_PLACE)
    };
    kinds.sort_by_key(|(cid, _)| turns(*cid));
    for equals in kinds.chunk_by_mut(|one, other| turns(one.0) == turns(other.0)) {
        equals.rotate_left(usize::from(turns(equals[0].0)) % equals.len());
    }
    kinds
}

struct Context<'a> {
    session: &'a DeviceSession,
    profile: &'a MacProfile,
    region: &'static Region,
    now: WallTime,
    space: usize,
}

type Builder = fn(&Context<'_>) -> Vec<DownlinkMacCommand>;

/// Number of downlinks that have carried a request of this kind since the last answer. Without a
/// dialogue, only those with the same bytes count, apart from data rate and power.
fn tries_before(session: &DeviceSession, cid: u8, bytes: &[u8]) -> u8 {
    let same = |old: &PendingRequest| {
        old.bytes.len() == bytes.len()
            && old.bytes.iter().zip(bytes).enumerate().all(|(at, (old, new))| {
                old == new || cid == CID_LINK_ADR && at % LINK_ADR_REQ_LEN == 1
            })
    };
    let pending = session.pending.iter().find(|pending| pending.cid == cid);
    pending.filter(|old| session.dialogue.is_some() || same(old)).map_or(0, |old| old.tries)
}

/// Builds the commands that ask a device to use what ADR has decided, and in a fixed channel plan
/// the channels of its profile. In a dynamic plan the mask has only channels that it has accepted.
fn link_adr(context: &Context<'_>) -> Vec<DownlinkMacCommand> {
    let (session, region) = (context.session, context.region);
    let wanted = session.link.as_ref().and_then(|link| link.adr.wanted);
    let wanted = wanted.filter(|_| context.profile.adr().is_some());
    let wanted = wanted.or_else(|| {
        let DeviceSession { dr, tx_power, nb_trans, dialogue, .. } = *session;
        let settings = LinkSettings { dr: dr.min(region.adr_max_dr), tx_power, nb_trans };
        dialogue?.is_link_in_doubt.then_some(settings)
    });
    let masks_max = context.space / LINK_ADR_REQ_LEN;
    let mut masks = Vec::new();
    let target = region.is_fixed_plan().then(|| wanted_channels(context.profile, region));
    if let Some(target) = target.filter(|target| session.channels != *target && !target.is_empty())
    {
        let atomic = session.mac_version >= MacVersion::V1_0_2;
        masks = channel_plan::masks(region, session.channels, target, atomic, masks_max);
    } else if wanted.is_some() {
        masks = same_channels(session, region, masks_max);
    }
    let (data_rate, tx_power) = match wanted {
        Some(wanted) => (wanted.dr, wanted.tx_power),
        None if session.mac_version.link_adr_keeps() => (LINK_ADR_KEEP, LINK_ADR_KEEP),
        None => {
            let min_tx_power = session.link.as_ref().map_or(0, |link| link.adr.min_tx_power);
            (session.dr.min(region.adr_max_dr), session.tx_power.max(min_tx_power))
        }
    };
    let nb_trans = wanted.map_or(session.nb_trans, |wanted| wanted.nb_trans).max(1);
    masks
        .into_iter()
        .map(|mask| {
            DownlinkMacCommand::LinkAdrReq(LinkAdrReq {
                data_rate,
                tx_power,
                ch_mask: mask.ch_mask,
                ch_mask_cntl: mask.ch_mask_cntl,
                nb_trans,
            })
        })
        .collect()
}

/// Returns masks that leave the device with the channels of its session. In a fixed plan they cover
/// all banks if there is room, because the device may have enabled the others by itself.
fn same_channels(session: &DeviceSession, region: &Region, masks_max: usize) -> Vec<ChannelMask> {
    let states_all = session.dialogue.is_some()
        && can_enable_all_channels(region)
        && session.mac_version >= MacVersion::V1_0_2;
    let whole = || region.channel_masks(default_channels(region).iter(), session.channels.iter());
    let whole = states_all.then(whole).filter(|masks| (1..=masks_max).contains(&masks.len()));
    whole.unwrap_or_else(|| vec![channel_plan::unchanged(session.channels)])
}

/// Returns the channels that the profile enables in a fixed channel plan. If the profile lists no
/// channels, returns all channels.
fn wanted_channels(profile: &MacProfile, region: &Region) -> ChannelSet {
    let all = default_channels(region);
    let wanted = profile.channels.unwrap_or(all);
    all.iter().filter(|channel| wanted.contains(*channel)).collect()
}

/// Builds the commands that configure extra channels on a device with a dynamic channel plan. An
/// ABP device needs NewChannelReq commands because it never receives a join-accept with a channel
/// list. An OTAA device needs NewChannelReq commands if channels were added to its profile after
/// activation.
fn new_channels(context: &Context<'_>) -> Vec<DownlinkMacCommand> {
    let mut changes = channel_changes(context);
    if let Some(refused) = context.session.dialogue.and_then(|one| one.refused_channel) {
        changes.sort_by_key(|(index, _)| *index <= refused);
    }
    let commands = changes.into_iter().map(|(ch_index, one)| {
        let ExtraChannel { frequency_hz, min_dr, max_dr } = one;
        DownlinkMacCommand::NewChannelReq { ch_index, freq_hz: frequency_hz, min_dr, max_dr }
    });
    commands.take((context.space / NEW_CHANNEL_REQ_LEN).min(BLOCK_MAX)).collect()
}

/// Returns the extra channels that the device lacks, and with frequency 0 those that it must drop.
fn channel_changes(context: &Context<'_>) -> Vec<(u8, ExtraChannel)> {
    let Context { session, profile, region, .. } = *context;
    if region.is_fixed_plan() {
        return Vec::new();
    }
    let count_max = match profile.radio {
        Some(_) => usize::from(DYNAMIC_CHANNELS_MAX.saturating_sub(region.uplink_channel_count())),
        None => EXTRA_CHANNELS_MAX,
    };
    let wanted = || extra_channels(region, &profile.extra_channels_hz, count_max);
    // Some devices refuse a channel with data rates that their dwell time forbids.
    let has_dwell_time = session.dialogue.is_some() && profile.tx_params().uplink_dwell_time;
    let missing = wanted().filter_map(|(index, whole)| {
        let min_dr = if has_dwell_time { region.min_dr(true) } else { whole.min_dr };
        let offered = ExtraChannel { min_dr, ..whole };
        let is_there = |own: &ExtraChannel| [whole, offered].contains(own);
        (!session.extra_channels.get(&index).is_some_and(is_there)).then_some((index, offered))
    });
    let is_surplus = |index: u8| profile.radio.is_some() && wanted().all(|(own, _)| own != index);
    let surplus = session.extra_channels.iter().filter(|(index, _)| is_surplus(**index));
    let removed = surplus.map(|(index, one)| (*index, ExtraChannel { frequency_hz: 0, ..*one }));
    missing.chain(removed).collect()
}

/// Returns whether the server can tell the device its dwell times.
fn knows_tx_params(session: &DeviceSession, region: &Region) -> bool {
    region.tx_param_setup && session.mac_version >= MacVersion::V1_0_2
}

/// Returns whether the device limits its downlinks to 400 ms; `None` while that is not known.
#[must_use]
pub fn downlink_dwell_time(session: &DeviceSession, region: &Region) -> Option<bool> {
    if !region.tx_param_setup {
        return Some(false);
    }
    let is_asked = session.pending.iter().any(|pending| pending.cid == CID_TX_PARAM_SETUP);
    let accepted = session.link.as_ref()?.tx_params.filter(|_| !is_asked)?;
    Some(accepted.downlink_dwell_time)
}

fn tx_param_setup(context: &Context<'_>) -> Vec<DownlinkMacCommand> {
    let Context { session, profile, region, .. } = *context;
    if !knows_tx_params(session, region) {
        return Vec::new();
    }
    let wanted = profile.tx_params();
    let limit_dbm = wanted.max_eirp_dbm.unwrap_or(region.max_eirp_dbm);
    let steps = (0..).zip(MAX_EIRP_DBM).take_while(|(_, dbm)| *dbm <= limit_dbm);
    let (max_eirp_index, dbm) = steps.last().unwrap_or((0, MAX_EIRP_DBM[0]));
    let accepted = session.link.as_ref().and_then(|link| link.tx_params);
    let is_known = downlink_dwell_time(session, region).is_some();
    if is_known && accepted == Some(TxParams { max_eirp_dbm: Some(dbm), ..wanted }) {
        return Vec::new();
    }
    let TxParams { uplink_dwell_time, downlink_dwell_time, .. } = wanted;
    vec![DownlinkMacCommand::TxParamSetupReq {
        downlink_dwell_time,
        uplink_dwell_time,
        max_eirp_index,
    }]
}

/// Builds the commands that move RX1 of the channels that the device has, or move it back.
fn dl_channels(context: &Context<'_>) -> Vec<DownlinkMacCommand> {
    let Context { session, profile, region, .. } = *context;
    let Some(radio) = &profile.radio else { return Vec::new() };
    let accepted = session.link.as_ref().map(|link| &link.rx1_frequencies_hz);
    let is_unused =
        radio.rx1_frequencies_hz.is_empty() && accepted.is_none_or(|all| all.is_empty());
    if is_unused || region.is_fixed_plan() || session.mac_version < MacVersion::V1_0_2 {
        return Vec::new();
    }
    let own = (0..).zip(region.uplink_channels().map(|channel| channel.frequency_hz));
    let extra = session.extra_channels.iter().map(|(index, one)| (*index, one.frequency_hz));
    // A NewChannelReq moves RX1 back, and may come behind this request.
    let changes = if session.dialogue.is_some() { channel_changes(context) } else { Vec::new() };
    let extra = extra.filter(|(index, _)| changes.iter().all(|(other, _)| other != index));
    let commands = own.chain(extra).filter_map(|(ch_index, uplink_hz)| {
        let freq_hz = *radio.rx1_frequencies_hz.get(&ch_index).unwrap_or(&uplink_hz);
        let now_hz = *accepted.and_then(|all| all.get(&ch_index)).unwrap_or(&uplink_hz);
        (freq_hz != now_hz).then_some(DownlinkMacCommand::DlChannelReq { ch_index, freq_hz })
    });
    commands.take((context.space / DL_CHANNEL_REQ_LEN).min(BLOCK_MAX)).collect()
}

fn duty_cycle(context: &Context<'_>) -> Vec<DownlinkMacCommand> {
    let max_duty_cycle = context.profile.radio.as_ref().map_or(0, |radio| radio.max_duty_cycle);
    if max_duty_cycle == context.session.link.as_ref().map_or(0, |link| link.max_duty_cycle) {
        return Vec::new();
    }
    vec![DownlinkMacCommand::DutyCycleReq { max_duty_cycle }]
}

fn adr_param_setup(context: &Context<'_>) -> Vec<DownlinkMacCommand> {
    let Context { session, profile, .. } = *context;
    let wanted = profile.radio.as_ref().and_then(|radio| radio.adr.back_off).unwrap_or_default();
    if wanted == session.link.as_ref().and_then(|link| link.adr_back_off).unwrap_or_default() {
        return Vec::new();
    }
    let AdrBackOff { limit_exp, delay_exp } = wanted;
    vec![DownlinkMacCommand::AdrParamSetupReq { limit_exp, delay_exp }]
}

fn rx_param_setup(context: &Context<'_>) -> Vec<DownlinkMacCommand> {
    let (session, profile, region) = (context.session, context.profile, context.region);
    let rx2_dr = profile.rx2_dr.unwrap_or(region.rx2_dr);
    let freq_hz = profile.rx2_frequency_hz.unwrap_or(region.rx2_frequency_hz);
    let wanted = (profile.rx1_dr_offset, rx2_dr, freq_hz);
    if wanted == (session.rx1_dr_offset, session.rx2_dr, session.rx2_frequency_hz) {
        return Vec::new();
    }
    let rx1_dr_offset = profile.rx1_dr_offset;
    vec![DownlinkMacCommand::RxParamSetupReq { rx1_dr_offset, rx2_dr, freq_hz }]
}

fn rx_timing_setup(context: &Context<'_>) -> Vec<DownlinkMacCommand> {
    let least = context.session.mesh().map_or(1, |mesh| mesh.rx1_delay_s);
    let delay = context.profile.rx1_delay_s.max(least).min(15);
    if delay == context.session.rx1_delay_s.max(1) {
        return Vec::new();
    }
    vec![DownlinkMacCommand::RxTimingSetupReq { delay }]
}

fn dev_status(context: &Context<'_>) -> Vec<DownlinkMacCommand> {
    let per_day = u64::from(context.profile.status_requests_per_day);
    let Some(seconds) = SECONDS_PER_DAY.checked_div(per_day) else { return Vec::new() };
    let requested = context.session.status_requested_at;
    let period = Duration::from_secs(seconds.max(1));
    // A device that sends once a period would otherwise be asked only every other time.
    let early = if context.session.dialogue.is_some() { period / 32 } else { Duration::ZERO };
    let due = requested.is_none_or(|at| context.now.since(at) + early >= period);
    if due { vec![DownlinkMacCommand::DevStatusReq] } else { Vec::new() }
}
