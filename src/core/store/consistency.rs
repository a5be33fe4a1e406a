//! The rules that hold between the parts of the state after every log entry.

use crate::State;
use crate::index::Index;

impl State {
    /// Panics if the parts of the state contradict each other. This visits all of them, so only the
    /// simulator and the fuzzer call it.
    pub fn assert_consistent(&self) {
        self.index.assert_equals(&Index::of(self));
        self.events.assert_consistent();
        self.assert_references_hold();
    }

    fn assert_references_hold(&self) {
        for application in self.applications.values() {
            assert!(self.tenants.contains_key(&application.tenant_id), "it has a tenant");
        }
        for gateway in self.gateways.values() {
            assert!(self.tenants.contains_key(&gateway.tenant_id), "it has a tenant");
        }
        for device in self.devices.values() {
            assert!(
                self.applications.contains_key(&device.application_id),
                "it has an application"
            );
            assert!(
                self.device_profiles.contains_key(&device.device_profile_id),
                "it has a profile"
            );
        }
        for (tenant, user) in self.tenant_users.keys() {
            assert!(self.tenants.contains_key(tenant), "a right ends with its tenant");
            assert!(self.users.contains_key(user), "a right ends with its user");
        }
        for (group, dev_eui) in self.multicast_members.keys() {
            assert!(self.multicast_groups.contains_key(group), "a membership ends with its group");
            assert!(self.devices.contains_key(dev_eui), "a membership ends with its device");
        }
        for (group, _) in self.multicast_items.keys() {
            assert!(self.multicast_groups.contains_key(group), "an item ends with its group");
        }
        for (deployment, _) in self.fuota_devices.keys() {
            assert!(self.fuota_deployments.contains_key(deployment), "it has a deployment");
        }
    }
}
