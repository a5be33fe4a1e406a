//! Counts the join-requests, or the uplinks, of registered devices that this node has refused. The
//! log knows nothing of them, so the leader reads them in the node's report.

use std::collections::BTreeMap;

use clock::{Duration, Now};
use lorawan::DevEui;
use reports::RefusedFrames;
use store::State;

/// A device is reported after this many refusals in a row.
const REFUSALS_MIN: u32 = 3;
/// Refusals that are closer together are copies of one frame.
const COPIES_WITHIN: Duration = Duration::from_secs(1);
/// A device is forgotten this long after its last refusal.
pub(super) const REFUSALS_KEPT: Duration = Duration::from_secs(24 * 3_600);
/// Maximum number of devices that are counted. More than a tenant's single alerts, so that a
/// larger number still shows as a group.
const DEVICES_MAX: usize = 256;

#[derive(Debug)]
struct Refusals {
    count: u32,
    last: Now,
    reason: String,
}

impl Refusals {
    fn is_current(&self, now: Now, state: &State, dev_eui: DevEui) -> bool {
        now.instant.since(self.last.instant) < REFUSALS_KEPT
            && state.device(dev_eui).is_some_and(|one| one.last_seen_at < Some(self.last.wall))
    }
}

#[derive(Debug, Default)]
pub(super) struct DeviceRefusals(BTreeMap<DevEui, Refusals>);

impl DeviceRefusals {
    pub(super) fn add(&mut self, now: Now, state: &State, dev_eui: DevEui, reason: &str) {
        let before = self.0.get(&dev_eui);
        if state.device(dev_eui).is_none()
            || (before.is_none() && self.0.len() >= DEVICES_MAX)
            || before.is_some_and(|one| now.instant.since(one.last.instant) < COPIES_WITHIN)
        {
            return;
        }
        let before = before.filter(|one| one.is_current(now, state, dev_eui));
        let count = before.map_or(1, |one| one.count.saturating_add(1));
        self.0.insert(dev_eui, Refusals { count, last: now, reason: reason.to_owned() });
    }

    /// Forgets the devices that were accepted since, or have given up.
    pub(super) fn prune(&mut self, now: Now, state: &State) {
        self.0.retain(|dev_eui, one| one.is_current(now, state, *dev_eui));
    }

    pub(super) fn report(&self, now: Now, state: &State) -> Vec<RefusedFrames> {
        let due = self.0.iter().filter(|(dev_eui, one)| {
            one.count >= REFUSALS_MIN && one.is_current(now, state, **dev_eui)
        });
        due.map(|(id, one)| RefusedFrames { dev_eui: id.to_string(), reason: one.reason.clone() })
            .collect()
    }
}
