//! Ends an empty cluster whose members have found another cluster by discovery.
//!
//! The log decides the end, so that no acknowledged change is lost. A change before the end makes
//! the log refuse the end. After the end, the log refuses every change.

use super::Decision;
use crate::levels::lacking;
use crate::limits::DISSOLVE_LEVEL;
use crate::{Command, Refusal, Reply, State};

impl State {
    /// Whether the cluster has nothing but its members and what its founding has made.
    pub fn is_unused(&self) -> bool {
        let is_as_founded = self.users.len() == 1
            && self.tenants.len() == 1
            && self.users.values().all(|one| one.generation == 0)
            && self.users.values().all(|one| one.updated_at == one.created_at)
            && self.tenants.values().all(|one| one.updated_at == one.created_at);
        let sizes = [
            self.tenant_users.len(),
            self.api_keys.len(),
            self.mqtt_accounts.len(),
            self.applications.len(),
            self.device_profiles.len(),
            self.devices.len(),
            self.gateways.len(),
            self.retired.len(),
            self.client_sessions.len(),
            self.retained.len(),
            self.wills.len(),
        ];
        let is_restored = self.cluster().is_some_and(|cluster| cluster.parent.is_some());
        is_as_founded && sizes == [0; 11] && !is_restored && self.core.settings.is_none()
    }

    /// If this cluster has ended, returns the address of a node of the cluster that its members
    /// join.
    pub fn dissolved_into(&self) -> Option<&str> {
        self.core.dissolved_into.as_deref()
    }

    pub(super) fn dissolve(&mut self, into: &str, members: u32) -> Decision {
        if self.core.feature_level < DISSOLVE_LEVEL {
            return Err(lacking(DISSOLVE_LEVEL));
        }
        // If this cluster has grown, the other cluster may have decided to join this one.
        if !self.is_unused() || u32::try_from(self.live_members().count()) != Ok(members) {
            return Err(Refusal::InUse("the cluster has changed meanwhile".into()));
        }
        self.core.dissolved_into = Some(into.to_owned());
        Ok(Reply::Done)
    }

    /// Refuses a command after the end of the cluster. A member may still start.
    pub(super) fn check_not_dissolved(&self, command: &Command) -> Result<(), Refusal> {
        if self.dissolved_into().is_none() || matches!(command, Command::Boot { .. }) {
            return Ok(());
        }
        let text = "this empty cluster joins another one: try again in a few seconds";
        Err(Refusal::InUse(text.into()))
    }
}
