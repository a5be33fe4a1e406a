//! The table `[draw]` of a scenario: the features that only some seeds of a swarm have.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::value::{NumberRange, Share, Span, SpanRange};
use crate::{FaultKind, Network, Scenario};

/// The table `[draw]` of a scenario. Each key is the share of the seeds that have a feature, and
/// each is drawn by itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Draw {
    /// Sets `devices.adr`.
    pub adr: Share,
    /// Sets `devices.class_c`.
    pub class_c: Share,
    /// Sets `gateways.duty_cycle`.
    pub duty_cycle: Share,
    /// The region AS923, with `devices.dwell_time`.
    pub dwell_time: Share,
    /// The region US915 with ADR and its second sub-band, unless the seed has a dwell time.
    pub us915: Share,
    /// Gives the first half of the devices old firmware, and the last one incomplete firmware.
    pub firmware: Share,
    /// Sets `nodes.alerts`.
    pub alerts: Share,
    /// One uplink in twenty waits in the backlogs of the gateways.
    pub backlogs: Share,
    /// Sets `devices.skip_fcnt_check`.
    pub skip_fcnt_check: Share,
    /// Adds an administrator. A single node then keeps its disk, which has the account.
    pub admin: Share,
    /// Gives the root keys of two devices in three to a join server.
    pub join_server: Share,
    /// Adds a roaming partner. Only its gateway hears the last device.
    pub partner: Share,
    /// Adds a relay with two end devices.
    pub relay: Share,
    /// Seeds that draw neither of these two, because they were pinned without them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub direct_seeds: Vec<u64>,
    /// Adds a node that has `schema` in RAM.
    pub in_ram: Share,
    /// The nodes stand at two sites, with local downlinks and an integration of the smaller site.
    pub sites: Share,
    /// Three times as many devices send as often as they can, which is too much for the gateways.
    /// In class C they together get as many queue items as before.
    pub overload: Share,
    /// Outside its faults, the network loses nothing, no disk stalls, and gateways have no defect.
    pub quiet: Share,
    /// Seeds that draw nothing, because they were pinned without it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub except_seeds: Vec<u64>,
}

/// Returns whether a seed has the feature of this name. The mixing is that of SplitMix64.
fn is_drawn(seed: u64, name: &str, share: Share) -> bool {
    let mix = |state: u64, byte: u8| {
        let mut x = state.wrapping_add(0x9E37_79B9_7F4A_7C15) ^ u64::from(byte);
        x = (x ^ (x >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        x ^ (x >> 31)
    };
    let [.., high, low] = name.bytes().fold(seed, mix).to_be_bytes();
    f64::from(u16::from_be_bytes([high, low])) < share.0 * 65_536.0
}

impl Scenario {
    /// Replaces the table `[draw]` by what this seed draws.
    pub(crate) fn draw_features(&mut self, seed: u64) {
        let draw = std::mem::take(&mut self.draw);
        let has = |name, share| !draw.except_seeds.contains(&seed) && is_drawn(seed, name, share);
        self.devices.adr |= has("adr", draw.adr);
        self.devices.class_c |= has("class_c", draw.class_c);
        self.gateways.duty_cycle |= has("duty_cycle", draw.duty_cycle);
        self.nodes.alerts |= has("alerts", draw.alerts);
        self.devices.skip_fcnt_check |= has("skip_fcnt_check", draw.skip_fcnt_check);
        if has("backlogs", draw.backlogs) {
            self.gateways.backlog_share = Share(0.05);
        }
        if has("dwell_time", draw.dwell_time) {
            (self.nodes.region, self.devices.dwell_time) = ("AS923".to_owned(), true);
        } else if has("us915", draw.us915) {
            // DR13 is its SF7 for downlinks.
            (self.nodes.region, self.fuota.data_rate) = ("US915".to_owned(), 13);
            self.devices.adr = true;
        }
        if has("firmware", draw.firmware) {
            let count = u64::from(self.devices.count);
            self.devices.old_firmware = Some(NumberRange(1..=count.div_ceil(2)));
            self.devices.incomplete_firmware = Some(NumberRange::fixed(count));
        }
        if has("admin", draw.admin) {
            (self.admins.count, self.admins.every) = (1, SpanRange::ms(4_000, 12_000));
            self.fault.retain(|fault| self.nodes.count > 1 || fault.kind != FaultKind::WipeDisk);
        }
        self.admins.access &= !std::mem::take(&mut self.admins.except_seeds).contains(&seed);
        let is_pinned = std::mem::take(&mut self.join_server.except_seeds).contains(&seed);
        if has("join_server", draw.join_server) && !is_pinned {
            let count = u64::from(self.devices.count);
            self.join_server.devices = Some(NumberRange(1..=(2 * count).div_ceil(3)));
        }
        if has("in_ram", draw.in_ram) {
            (self.nodes.count, self.nodes.in_ram) = (self.nodes.count + 1, self.nodes.in_ram + 1);
        }
        if has("sites", draw.sites) {
            let sites = ["north", "south"].into_iter().cycle().take(self.nodes.count as usize);
            self.nodes.sites = sites.map(str::to_owned).collect();
            self.integrations.site = Some("south".to_owned());
            self.devices.local_downlinks = true;
        }
        if has("overload", draw.overload) {
            self.devices.count *= 3;
            // Longer class C queues would keep a station busy long after the run.
            if let Some(SpanRange(every)) = &mut self.workload.downlink_every
                && self.devices.class_c
            {
                *every = every.start * 3..every.end * 3;
            }
            self.workload.uplink_every = SpanRange::ms(100, 2_000);
        }
        let is_direct = draw.direct_seeds.contains(&seed);
        if has("partner", draw.partner) && !is_direct {
            self.partner.enabled = true;
            self.partner.abroad = Some(NumberRange::fixed(self.devices.count.into()));
        }
        if has("relay", draw.relay) && !is_direct {
            (self.devices.count, self.devices.behind_relay) = (self.devices.count + 3, 2);
        }
        if has("quiet", draw.quiet) {
            self.calm_down();
        }
    }

    fn calm_down(&mut self) {
        let (none, gateways) = (Share(0.0), &mut self.gateways);
        self.network = Network { latency: self.network.latency.clone(), ..Network::default() };
        (gateways.late_share, gateways.tx_ack_lost, gateways.tx_refused) = (none, none, none);
        (gateways.twins, gateways.tx_ack_late) = (0, Span(Duration::ZERO));
        self.disk.stall_share = none;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_are_drawn_by_their_shares_and_apart() {
        let text = "title = 'a'\nduration = '1s'\n[draw]\nadr = 0.5\nclass_c = 0.5\nalerts = 1.0\n\
            except_seeds = [7]\n";
        let scenario = Scenario::parse("a.toml", text).unwrap();
        let both = (0..1_000).map(|seed| scenario.for_seed(seed).devices);
        let both = both.filter(|devices| devices.adr && devices.class_c).count();
        assert!((200..300).contains(&both), "{both}");
        assert_eq!([6, 7].map(|seed| scenario.for_seed(seed).nodes.alerts), [true, false]);
    }
}
