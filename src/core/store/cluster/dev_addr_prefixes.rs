//! The blocks of addresses that an operator has set for the cluster or for a tenant.
//!
//! They decide only which address a join gets. A session keeps its address when they change.

use lorawan::{DevAddr, DevEui};
use mac::DevAddrPrefix;

use crate::model::Tenant;
use crate::{Id, State};

impl Tenant {
    /// Returns the tenant's own prefixes.
    pub fn prefixes(&self) -> &[DevAddrPrefix] {
        self.dev_addr_prefixes.as_deref().unwrap_or_default()
    }
}

impl State {
    /// Returns the prefixes for the tenants that have none of their own.
    pub fn cluster_prefixes(&self) -> &[DevAddrPrefix] {
        let settings = self.core.settings.as_ref();
        settings.and_then(|settings| settings.dev_addr_prefixes.as_deref()).unwrap_or_default()
    }

    /// Returns the prefixes of a device's addresses. Without any, the NetID gives the prefix.
    pub fn dev_addr_prefixes(&self, dev_eui: DevEui) -> &[DevAddrPrefix] {
        let tenant = self.device(dev_eui).and_then(|one| self.tenant_of(one.application_id));
        let own = tenant.and_then(|id| self.tenant(id)).map(Tenant::prefixes);
        own.filter(|own| !own.is_empty()).unwrap_or_else(|| self.cluster_prefixes())
    }

    /// Returns the longest prefix of the cluster or of a tenant that contains an address.
    pub fn prefix_of(&self, dev_addr: DevAddr) -> Option<DevAddrPrefix> {
        let is_of_a_tenant = |prefix: &DevAddrPrefix| {
            let mut later = self.index.tenant_prefixes.range((*prefix, Id([0; 16]))..);
            later.next().is_some_and(|(first, _)| first == prefix)
        };
        let of_tenant = match self.index.tenant_prefixes.is_empty() {
            true => None,
            false => {
                (0..=32).rev().map(|len| DevAddrPrefix::new(dev_addr, len)).find(is_of_a_tenant)
            }
        };
        let of_cluster = self.cluster_prefixes().iter().filter(|prefix| prefix.contains(dev_addr));
        of_cluster.copied().chain(of_tenant).min_by_key(DevAddrPrefix::free_bits)
    }
}
