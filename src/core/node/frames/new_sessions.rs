//! Gives a second check to the uplinks that reached this node before their session did.

use clock::{Now, WallTime};
use store::Change;

use crate::context::{Advance, Context};
use crate::views::state_view;

/// Allows for a follower's clock that is behind the leader's.
const CLOCK_ERROR_US: i64 = 1_000_000;

pub(crate) fn follow(cx: &mut Context, now: Now, advance: Advance<'_>) {
    let Advance::Entry { entry, applied } = advance else { return };
    let changed = applied.changes.iter().filter_map(|change| {
        let Change::Device(dev_eui) = change else { return None };
        cx.state.device(*dev_eui)
    });
    let sessions = changed
        .flat_map(|device| device.current_and_pending().map(|one| (device.dev_eui, one.epoch)));
    let error_us = if cx.is_leader() { 0 } else { CLOCK_ERROR_US };
    let devices =
        state_view(now, &cx.state, &cx.vault, &cx.gateways, &cx.peers, &cx.local_sessions);
    let since = WallTime::from_unix_micros(entry.wall.unix_micros().saturating_sub(error_us));
    cx.mac.handle_new_sessions(now, &devices, sessions, since);
}
