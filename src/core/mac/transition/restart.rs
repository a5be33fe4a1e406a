//! Follows the restart of an ABP device, which forgets all that MAC commands have told it.
//!
//! The server must then answer in the windows with which the device starts, or the device never
//! hears it again. Its requests follow anew, because the session differs from the profile. Source:
//! LoRaWAN 1.1 §5.1 (ResetInd); a 1.0 device shows a restart only by its frame counter.

use super::requests::{CID_RX_PARAM_SETUP, CID_RX_TIMING_SETUP};
use crate::region::default_channels;
use crate::{DeviceSession, MacProfile, RxWindows};

/// Number of frames by which a slow gateway's frame is assumed to be overtaken at most.
const OVERTAKEN_MAX: u32 = 16;

/// Returns whether a frame whose counter has gone back was merely overtaken by newer frames. Its
/// counter is then just below the last, and either far from 0 or known to be missing.
#[must_use]
pub fn is_overtaken(session: &DeviceSession, f_cnt: u32) -> bool {
    let behind = session.uplink.last.and_then(|last| last.checked_sub(f_cnt));
    let is_missing = super::gap_of(session.gaps.as_deref(), f_cnt).is_some();
    // Devices begin to count at 0 or at 1.
    behind.is_some_and(|behind| behind <= OVERTAKEN_MAX)
        && (f_cnt > OVERTAKEN_MAX || is_missing && f_cnt > 1)
}

/// Notes an ABP device's receive windows before a MAC answer moves them, and resets its MAC state
/// if it has restarted. Call this for each accepted uplink before [`super::apply_mac_answers()`].
pub fn follow_restart(session: &mut DeviceSession, profile: &MacProfile, has_restarted: bool) {
    if !session.abp {
        return;
    }
    let moves = |cid| matches!(cid, CID_RX_PARAM_SETUP | CID_RX_TIMING_SETUP);
    if session.boot_windows.is_none() && session.pending.iter().any(|one| moves(one.cid)) {
        session.boot_windows = Some(session.windows());
    }
    if !has_restarted {
        return;
    }
    if let Some(boot) = session.boot_windows.take() {
        let RxWindows { rx1_delay_s, rx1_dr_offset, rx2_dr, rx2_frequency_hz } = boot;
        (session.rx1_delay_s, session.rx1_dr_offset) = (rx1_delay_s, rx1_dr_offset);
        (session.rx2_dr, session.rx2_frequency_hz) = (rx2_dr, rx2_frequency_hz);
    }
    if let Ok(region) = profile.region_table() {
        session.channels = default_channels(region);
    }
    session.extra_channels.clear();
    (session.link, session.dialogue) = (None, None);
    (session.tx_power, session.nb_trans) = (0, 1);
    session.pending.clear();
    session.rejected.clear();
}
