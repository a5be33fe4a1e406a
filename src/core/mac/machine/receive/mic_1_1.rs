//! Verifies the MIC of a LoRaWAN 1.1 uplink. Half of it covers TxDr, TxCh and ConfFCnt, which are
//! not in the frame, and which the server does not always know for certain.
//!
//! Source: LoRaWAN 1.1 §4.4.2; Lora-net/LoRaMac-node, src/mac/LoRaMacCrypto.c.

use lorawan::{Ciphers1_1, DataFrame, Direction, MicContext, Uplink, mic_1_0};

use crate::machine::error::UplinkError;
use crate::machine::views::{Devices, SessionView};
use crate::transition::{CLASS_B_C_TRIES_MAX, ItemState};
use crate::{DYNAMIC_CHANNELS_MAX, DeviceSession};

/// How many counters can have been used since the downlink that a device acknowledges. Class C
/// items go on while the device repeats an uplink, and hears none of them.
const MISSED_MAX: u32 = 32;
/// The last two ranges, because this side may have taken the device since the other got its range.
/// So many tries leave 23 bits of the MIC to a forger.
const UNSEEN_MAX: u32 = 512;

/// Returns the frame's counter among `f_cnts`, and whether it acknowledges the item in flight.
pub(crate) fn verify(
    devices: &impl Devices,
    view: &SessionView<'_>,
    keys: &Ciphers1_1,
    (frame, rx): (&DataFrame<'_>, &Uplink),
    f_cnts: &[u32],
) -> Result<Option<(u32, bool)>, UplinkError> {
    let Ciphers1_1 { f_nwk_s_int_key: f_key, s_nwk_s_int_key: s_key, .. } = keys;
    let mut verdict = Ok(None);
    for &f_cnt in f_cnts {
        let cmac_f = mic_1_0(f_key, Direction::Up, frame.dev_addr, f_cnt, frame.message());
        if cmac_f[..2] != frame.mic()[2..] {
            continue;
        }
        verdict = Err(UplinkError::MicContext { dev_eui: view.dev_eui });
        let Some((tx_dr, channels)) = tx_params(view, rx) else { break };
        let acks = if frame.fctrl.ack { conf_f_cnts(devices, view) } else { vec![(0, false)] };
        let fits = |conf_fcnt, tx_ch| {
            frame.verify_1_1(f_key, s_key, f_cnt, MicContext { conf_fcnt, tx_dr, tx_ch })
        };
        for (conf_fcnt, ack) in acks {
            if channels.iter().any(|tx_ch| fits(conf_fcnt, *tx_ch)) {
                return Ok(Some((f_cnt, ack)));
            }
        }
        if frame.fctrl.ack
            && let Some(&tx_ch) = channels.first()
            && unseen_f_cnts(devices, view).any(|conf_fcnt| fits(conf_fcnt, tx_ch))
        {
            return Ok(Some((f_cnt, false)));
        }
    }
    verdict
}

/// Returns TxDr, and the values that TxCh can have. A device uses a new channel before it has
/// answered the NewChannelReq, and an ABP device has channels that the server never gave it.
fn tx_params(view: &SessionView<'_>, rx: &Uplink) -> Option<(u8, Vec<u8>)> {
    let (region, session) = (view.profile.region_table().ok()?, view.session);
    let extra = session.extra_channels.iter().map(|(index, one)| (*index, one.frequency_hz));
    let known = region.uplink_channel_index(rx.frequency_hz, extra);
    let first_extra = region.uplink_channel_count();
    let is_settled = session.pending.is_empty() && !session.abp;
    let is_certain = known.is_some_and(|index| index < first_extra || is_settled);
    let others = (first_extra..DYNAMIC_CHANNELS_MAX).filter(|_| !is_certain);
    Some((region.dr_of(rx.modulation, Direction::Up)?, known.into_iter().chain(others).collect()))
}

/// Returns the values that ConfFCnt can have, each with whether it means the item in flight.
fn conf_f_cnts(devices: &impl Devices, view: &SessionView<'_>) -> Vec<(u16, bool)> {
    let DeviceSession { a_f_cnt_down: a, n_f_cnt_down: n, .. } = view.session;
    let awaited = devices.queue(view.dev_eui).iter().find_map(|item| {
        let ItemState::AwaitsAck { f_cnt_down, .. } = item.state else { return None };
        Some((f_cnt_down, item.timeouts.min(CLASS_B_C_TRIES_MAX - 1)))
    });
    let first_try = awaited.map_or(0, |(f_cnt, repeats)| f_cnt.saturating_sub(repeats.into()));
    let awaited = awaited.map(|(f_cnt, _)| f_cnt);
    // Behind: an item that has timed out. Ahead: this node's state lags, or was restored.
    let near =
        |f_cnt: u32| f_cnt.saturating_sub(CLASS_B_C_TRIES_MAX.into())..f_cnt.saturating_add(2);
    let items = awaited.into_iter().chain(near(a.next)).chain(near(a.reported));
    let items = items.map(|f_cnt| (f_cnt, f_cnt >= first_try));
    // LoRaMac-node names its last downlink, even if that came after the confirmed one.
    let mut all: Vec<(u16, bool)> = Vec::new();
    let network = [(n.reported.saturating_sub(1), true), (n.reported, true)];
    let missed = (a.next.saturating_sub(MISSED_MAX)..a.next).rev().map(|f_cnt| (f_cnt, false));
    // Ranges ahead leave wide gaps, so the counters that were used take the place of guesses.
    let (dev_eui, epoch) = (view.dev_eui, view.session.epoch);
    let mut local = devices.local_f_cnts(dev_eui, epoch);
    local.truncate(MISSED_MAX as usize);
    let ahead = view.session.a_range_ahead().filter(|_| devices.has_local_downlinks(dev_eui));
    let ahead = ahead.into_iter().flat_map(|range| near(range.lo));
    let ahead = ahead.map(|f_cnt| (f_cnt, f_cnt >= first_try));
    let logged = devices.logged_f_cnts(dev_eui, epoch).into_iter();
    let logged = logged.map(|f_cnt| (f_cnt, awaited.is_some() && f_cnt >= first_try));
    let others = ahead.chain(logged).chain(missed).take(MISSED_MAX as usize - local.len());
    for (f_cnt, ack) in local.into_iter().chain(items).chain(network).chain(others) {
        if all.iter().all(|(known, _)| *known != low_half(f_cnt)) {
            all.push((low_half(f_cnt), ack));
        }
    }
    all
}

/// Returns the counters with which a node out of reach can have sent its local items.
fn unseen_f_cnts(devices: &impl Devices, view: &SessionView<'_>) -> impl Iterator<Item = u16> {
    let is_possible = devices.has_local_downlinks(view.dev_eui) && devices.misses_member();
    let next = if is_possible { view.session.a_f_cnt_down.next } else { 0 };
    (next.saturating_sub(UNSEEN_MAX)..next).map(low_half)
}

/// The 16 bits of a frame counter that ConfFCnt has.
pub(crate) const fn low_half(f_cnt: u32) -> u16 {
    let [low, high, ..] = f_cnt.to_le_bytes();
    u16::from_le_bytes([low, high])
}
