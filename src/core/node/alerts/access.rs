//! Finds tenants that have used up a quota, and an audit log that is behind.

use std::ops::Bound;

use clock::Duration;
use store::alerts::AlertKind;
use store::audit::RECORDS_MAX;
use store::held_events::keys_of;
use store::{Id, State};

use super::fleet::Search;

/// An uplink that waits so long for its codec has used up more than one minute's quota.
const HELD_MAX: Duration = Duration::from_secs(30);
const DOWNLINKS_REFUSED: &str = "Its downlinks are refused until the next full hour.";
const UPLINKS_WAIT: &str = "Its uplinks are safe, but they wait until its codecs have time again.";

impl Search<'_> {
    pub(super) fn quotas(&mut self) {
        let state = self.state;
        for tenant in state.tenants().filter(|one| one.quotas.is_some()).map(|one| one.id) {
            let is_throttled =
                state.quotas(tenant).codec_ms_per_minute > 0 && self.awaits_codec(tenant);
            let effects = [
                (state.check_downlink_quota(tenant, self.now).is_err(), DOWNLINKS_REFUSED),
                (is_throttled, UPLINKS_WAIT),
            ];
            let effects: Vec<_> = effects.iter().filter(|it| it.0).map(|it| it.1).collect();
            if !effects.is_empty() {
                self.add_to_group(AlertKind::QuotaReached, Some(tenant), || effects.join(" "));
            }
        }
    }

    fn awaits_codec(&self, tenant: Id) -> bool {
        let keys = keys_of(tenant);
        let held = self.state.held_events(Bound::Included(*keys.start()));
        let mut own = held.take_while(|(key, _)| keys.contains(key));
        own.any(|(_, held)| self.now.since(held.record.time) > HELD_MAX)
    }
}

/// Says why the audit log is behind, if it is.
pub(super) fn audit_delay(state: &State) -> Option<String> {
    let count = state.audit_record_count();
    match state.audit_target().filter(|target| !target.error.is_empty()) {
        Some(target) => Some(format!("Its target takes no records: {}.", target.error)),
        None => (count > RECORDS_MAX / 2).then(|| {
            format!("{count} records wait for its target or the history. {RECORDS_MAX} have room.")
        }),
    }
}
