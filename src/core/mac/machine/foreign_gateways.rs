//! What is special about *foreign gateways*: those that are heard without being registered.
//!
//! Their frames go the same way as all others. But their number has no bound, so what this node has
//! learned about each is forgotten when it falls silent.
//!
//! Source: helium/helium-packet-router, src/protocols/gwmp/hpr_gwmp_worker.erl.

use clock::Now;

use super::Mac;
use super::effect::LogLevel;
use super::error::LogCode;
use super::flow::{Flow, RxInfo};
use super::views::Devices;

/// Fewer gateways than this are not worth a search for silent ones.
const GATEWAYS_MIN: usize = 4_096;

const NO_HELIUM_PREFIX: &str = "the device has joined through Helium, which forwards uplinks only \
    from the DevAddr block of your route: run `tern cluster set --dev-addr-prefixes BLOCK`, and \
    let the device join again";

impl Mac {
    /// Forgets the foreign gateways that have no path, and those of roaming partners, each time the
    /// known ones have doubled.
    pub(super) fn forget_silent_gateways(&mut self, devices: &impl Devices) {
        if self.gps.heard_count() < GATEWAYS_MIN.max(2 * self.gateways_kept) {
            return;
        }
        let is_kept = |gateway| {
            let is_in_use =
                |view: crate::GatewayView| view.has_path || !devices.is_foreign(gateway);
            devices.gateway(gateway).is_some_and(is_in_use) && !devices.is_of_partner(gateway)
        };
        self.gps.retain(is_kept);
        self.clocks.retain(is_kept);
        self.round_trips.retain(is_kept);
        self.class_b_c.retain_gateways(is_kept);
        self.gateways_kept = self.gps.heard_count();
    }

    /// Helium routes a join-request by its EUIs, but an uplink by its DevAddr. Without a prefix the
    /// join thus succeeds, and the device is never heard again.
    pub(super) fn warn_of_missing_prefix(&mut self, now: Now, devices: &impl Devices, flow: &Flow) {
        let dev_eui = flow.key.dev_eui();
        if flow.copies.iter().all(is_from_helium) && devices.dev_addr_prefixes(dev_eui).is_empty() {
            self.log(now, dev_eui, LogLevel::Warning, LogCode::Otaa, NO_HELIUM_PREFIX.into());
        }
    }
}

fn is_from_helium(copy: &RxInfo) -> bool {
    let network = copy.reception.extras.as_ref().and_then(|extras| extras.metadata.get("network"));
    network.is_some_and(|network| network == "helium_iot")
}
