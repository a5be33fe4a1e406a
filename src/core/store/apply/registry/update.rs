//! Applies a change that must not overwrite another one, and gives each change its own version.

use clock::{Duration, WallTime};
use planted_bugs::Bug;

use crate::apply::{Applied, ApplyResult, Names};
use crate::legacy::OldRule;
use crate::multicast::MulticastCommand;
use crate::{Reply, State, Update};

/// How far an `updated_at` can run ahead of the cluster's time. One that is further ahead comes
/// from before [`crate::Command::SetTimeBack`], and the next change corrects it.
const AHEAD_MAX: Duration = Duration::from_secs(1);

impl State {
    pub(crate) fn update_if_unchanged(
        &mut self,
        read: WallTime,
        update: &Update,
        applied: &mut Applied,
    ) -> ApplyResult {
        if !planted_bugs::planted(Bug::VersionUnchecked) {
            self.check_unchanged(update, read)?;
        }
        match update {
            Update::Tenant(put) => self.put_tenant(put, Names::Unique),
            Update::User(put) => self.put_user(put),
            Update::Application(put) => self.put_application(put, Names::Unique),
            Update::DeviceProfile(put) => self.put_device_profile(put, Names::Unique),
            Update::Device(put) => self.put_device(put, applied),
            Update::Gateway(put) => self.put_gateway(put),
            Update::Integration(put) => self.put_integration(put),
            Update::ChannelPlan(put) => self.put_channel_plan(put),
            Update::MqttAccount(put) => self.put_mqtt_account(put, applied),
            Update::DeviceKeys(dev_eui, keys) => {
                let keys = (&keys.nwk_key, keys.app_key.as_ref(), keys.gen_app_key.as_ref());
                self.set_device_keys(*dev_eui, Some(true), keys, applied)
            }
            Update::MulticastGroup(put) => {
                self.apply_multicast(&MulticastCommand::Put(put.clone()), applied)
            }
            Update::Partner(put) => self.put_partner(put).map(|()| Reply::Done),
            Update::JoinServer(put) => self.put_join_server(put),
            Update::Deployment(id, settings) => {
                self.update_fuota(*id, settings).map(|()| Reply::Done)
            }
        }
    }

    /// Returns the `updated_at` of an object that is written now, and had `before` until now.
    ///
    /// The cluster's time is the same for all proposals of one entry, and stands still while the
    /// leader's clock is behind it. A change therefore counts on by a microsecond, or it would look
    /// like no change to a caller who has read the object before.
    pub(crate) fn next_updated_at(&self, before: Option<WallTime>) -> WallTime {
        let now = self.time();
        let counts_on = |before: &WallTime| {
            !self.is_under(OldRule::NoObjectVersions)
                && *before >= now
                && before.since(now) < AHEAD_MAX
        };
        before.filter(counts_on).map_or(now, |at| at.saturating_add(Duration::from_micros(1)))
    }
}
