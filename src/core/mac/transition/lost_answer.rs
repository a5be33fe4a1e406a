//! Finds a device that has moved its receive windows, and whose answer was lost.
//!
//! Such a device should repeat its answer until it hears a downlink (LoRaWAN 1.0.4 §5.5 and §5.8).
//! Those of LoRaWAN 1.0.0, and some versions of LMIC and RadioLib, answer once. They would never
//! hear the server again, so every other downlink tries the windows that the server has asked for.

use lorawan::{DownlinkMacCommand, MacCommand as _};

use super::requests::TRIES_MAX;
use crate::{DeviceSession, PendingRequest, RxWindows};

/// After fewer tries, it is more likely that the device has missed them all.
const TRIES_IN_OLD_WINDOWS: u8 = 4;

/// Returns the session with the requested windows, if the next downlink should try them.
#[must_use]
pub fn with_requested_windows(session: &DeviceSession) -> Option<DeviceSession> {
    session.uplink.last.filter(|f_cnt| f_cnt.is_multiple_of(2))?;
    let pending = session.pending.iter();
    let overdue = pending.filter(|one| (TRIES_IN_OLD_WINDOWS..TRIES_MAX).contains(&one.tries));
    moved_by(session, overdue)
}

/// Returns the receive windows for the join-accept of a rejoin of type 2.
///
/// That join-accept overwrites what a request has set, but the device still sends its answer. With
/// the requested values in the join-accept, that answer is true.
///
/// Source: LoRaMac-node, `ProcessRadioRxDone` in src/mac/LoRaMac.c.
#[must_use]
pub fn windows_after_rekey(session: &DeviceSession) -> RxWindows {
    moved_by(session, session.pending.iter()).as_ref().unwrap_or(session).windows()
}

/// Returns the session as these requests leave it, if one of them moves a window.
fn moved_by<'a>(
    session: &DeviceSession,
    requests: impl Iterator<Item = &'a PendingRequest>,
) -> Option<DeviceSession> {
    let mut moved = None;
    for request in requests.flat_map(|one| DownlinkMacCommand::walk(&one.bytes)).flatten() {
        if let DownlinkMacCommand::RxTimingSetupReq { delay } = request {
            moved.get_or_insert_with(|| session.clone()).rx1_delay_s = delay.max(1);
        }
        if let DownlinkMacCommand::RxParamSetupReq { rx1_dr_offset, rx2_dr, freq_hz } = request {
            let moved = moved.get_or_insert_with(|| session.clone());
            moved.rx1_dr_offset = rx1_dr_offset;
            (moved.rx2_dr, moved.rx2_frequency_hz) = (rx2_dr, freq_hz);
        }
    }
    moved
}

/// Returns whether queue items wait, because the next downlink tries the requested windows. In a
/// session without a dialogue they do not.
#[must_use]
pub fn holds_items_back(session: &DeviceSession) -> bool {
    session.dialogue.is_some() && with_requested_windows(session).is_some()
}
