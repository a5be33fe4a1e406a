//! S34, ping slots: a class B downlink begins in a ping slot of its address, and goes only to a
//! device in class B, through a gateway with true GPS time.
//!
//! * The checker computes the slots and their frequencies itself, for devices and for groups.
//! * A frame of a class B group always has a GPS time, one of a class C group only on request.
//! * The device's last accepted uplink had the ClassB bit, and the gateway has received it with
//!   true GPS time. For 3 s after the next uplink, the one before it still counts.
//!
//! The last rule is not checked for a frame whose slot is over. It rests for 30 s after datagrams
//! were forged or a node was paused.
//!
//! Source: LoRaWAN 1.0.4 §11.1 and §11.2.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clock::GpsTime;
use lorawan::{Aes, DevAddr, DevEui, GatewayEui, Key};
use scenario::FaultKind;

use super::periods::Periods;
use super::{Cases, Exemption, Invariant, Rule, Tampering, Violation, violation};
use crate::oracle::{
    DeviceFact, Fact, FrameStep, MulticastFact, Observation, Setting, Transmission, UplinkId,
};

/// The longest time from the choice of a slot until the slot.
const UNDER_WAY: Duration = Duration::from_secs(3);
/// A node that resumes takes the frames in its sockets for new ones, until newer ones follow.
const AFTER_PAUSE: Duration = Duration::from_secs(30);
pub(super) const BEACON_PERIOD_US: u64 = 128_000_000;
pub(super) const BEACON_RESERVED_US: u64 = 2_120_000;
const SLOT_US: u64 = 30_000;
const SLOTS: u64 = 4_096;

/// Checks the downlinks of class B (invariant S34).
#[derive(Debug, Default)]
pub struct PingSlots {
    setting: Option<Setting>,
    /// The uplinks with the ClassB bit, and the gateways that had true GPS time for them.
    class_b: BTreeMap<UplinkId, BTreeSet<GatewayEui>>,
    /// The uplinks of each class B device, with the time at which a node first applied them.
    accepted: BTreeMap<DevEui, Vec<(Duration, UplinkId)>>,
    /// The uplinks that no node has applied since they were last sent.
    unapplied: BTreeSet<UplinkId>,
    gps_scheduled: BTreeSet<DevAddr>,
    tampering: Tampering,
    pauses: Periods,
    cases: Cases,
}

fn is_ping_slot(address: DevAddr, periodicity: u8, at: GpsTime) -> bool {
    let beacon_s = at.as_micros() / BEACON_PERIOD_US * 128;
    let block = u128::from(beacon_s % (1 << 32)) | u128::from(address.to_u32()) << 32;
    let random = Aes::new(&Key::from_bytes([0; 16])).encrypt_block(block.to_le_bytes());
    let (offset, period) = (u64::from(random[0]) + 256 * u64::from(random[1]), 32 << periodicity);
    (at.as_micros() % BEACON_PERIOD_US).checked_sub(BEACON_RESERVED_US).is_some_and(|since| {
        let slot = since / SLOT_US;
        since.is_multiple_of(SLOT_US) && slot < SLOTS && slot % period == offset % period
    })
}

impl PingSlots {
    fn outside_slot(&mut self, address: DevAddr, how: &Transmission) -> Option<String> {
        let (setting, at) = (self.setting?, how.gps?);
        self.cases.judge(Rule::Slots);
        let channels = setting.region.class_b.ping_slot_hz;
        let hop = u64::from(address.to_u32()) + at.as_micros() / BEACON_PERIOD_US;
        let channel = usize::try_from(hop.checked_rem(channels.len() as u64)?).ok()?;
        let fits = channels[channel] == how.frequency_hz
            && is_ping_slot(address, setting.ping_slot_periodicity, at);
        (!fits).then(|| format!("in no ping slot of {address}: {how:?}"))
    }

    fn unreachable(&mut self, now: Duration, device: DevEui, how: &Transmission) -> Option<String> {
        let is_over = how.gps? < self.setting?.epoch.saturating_add(now).to_gps();
        let exemption = Exemption::first([
            (is_over, Exemption::MissedWindow),
            (self.pauses.touch(now.saturating_sub(AFTER_PAUSE), now), Exemption::PausedNode),
        ])
        .or_else(|| self.tampering.at(now));
        if !self.cases.applies(Rule::ClassB, exemption) {
            return None;
        }
        for (at, uplink) in self.accepted.get(&device).into_iter().flatten().rev() {
            if self.class_b.get(uplink).is_some_and(|all| all.contains(&how.gateway)) {
                return None;
            }
            if *at + UNDER_WAY < now {
                break;
            }
        }
        Some(format!("{device} is not in class B, or the gateway has no true GPS time: {how:?}"))
    }

    fn judge(&mut self, seen: &Observation) -> Option<String> {
        self.tampering.observe(seen);
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Begins(setting) => self.setting = Some(*setting),
            Fact::Fault { kind: FaultKind::Pause, begins, .. } => {
                self.pauses.switch(seen.at, *begins)
            }
            Fact::Device(device, DeviceFact::Registered(can)) if can.class_b => {
                self.accepted.entry(*device).or_default();
            }
            Fact::UplinkSent { reading, .. } if self.accepted.contains_key(&reading.device) => {
                // A retransmission makes no new entry, but a restart applies the old one again.
                let uplink = reading.into();
                if self.accepted[&reading.device].last().is_none_or(|(_, last)| *last != uplink) {
                    self.unapplied.insert(uplink);
                }
            }
            Fact::Device(_, DeviceFact::ClassBUplink(uplink)) => {
                self.class_b.entry(uplink.clone()).or_default();
            }
            Fact::Device(_, DeviceFact::HeardWithGps(uplink, gateway)) => {
                self.class_b.get_mut(uplink)?.insert(*gateway);
            }
            Fact::Frame { step: FrameStep::Accepted(one), .. }
                if !one.is_behind && !one.has_ended =>
            {
                let uplink = self.unapplied.take(&one.uplink)?;
                self.accepted.get_mut(&uplink.device)?.push((seen.at, uplink));
            }
            Fact::DownlinkSent { how, device, dev_addr, .. } => {
                return self
                    .outside_slot(*dev_addr, how)
                    .or_else(|| self.unreachable(seen.at, *device, how));
            }
            Fact::Multicast(MulticastFact::GpsScheduled(mc_addr)) => {
                self.gps_scheduled.insert(*mc_addr);
            }
            Fact::MulticastSent(_, frame)
                if !frame.class_b && self.gps_scheduled.contains(&frame.mc_addr) => {}
            Fact::MulticastSent(how, frame) if frame.class_b != how.gps.is_some() => {
                return Some(format!("not timed for the class of {}: {how:?}", frame.mc_addr));
            }
            Fact::MulticastSent(how, frame) => return self.outside_slot(frame.mc_addr, how),
            _ => {}
        }
        None
    }
}

impl Invariant for PingSlots {
    fn name(&self) -> &'static str {
        "S34"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.judge(seen).map(|text| violation("S34", seen, text)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{
        ADDRESS, SETTING, device, downlink, gateway, judge, reading, taken, uplink_sent,
    };
    use super::*;

    #[test]
    fn known_ping_slots_are_recognised_and_their_neighbours_are_not() {
        for (periodicity, at_ms) in [(7, 74_300), (7, 185_620), (6, 12_860), (0, 124_220)] {
            let fits = |ms: u64| {
                is_ping_slot(DevAddr::from_u32(0), periodicity, GpsTime::from_micros(ms * 1_000))
            };
            assert!(fits(at_ms) && !fits(at_ms + 1) && !fits(at_ms + 30), "{at_ms}");
        }
    }

    #[test]
    fn a_ping_slot_needs_the_class_b_bit_and_true_gps_time() {
        let (uplink, mut sent) = (reading(1, "u"), downlink(0, None));
        let Fact::DownlinkSent { how, .. } = &mut sent else { panic!() };
        let later = SETTING.epoch.saturating_add(Duration::from_secs(10)).to_gps();
        how.gps = Some(lorawan::next_ping_slot(ADDRESS, 7, later).at);
        how.frequency_hz = 869_525_000;
        let can = scenario::Capabilities { class_b: true, ..Default::default() };
        let all = vec![
            Fact::Begins(SETTING),
            Fact::Device(device(1), DeviceFact::Registered(can)),
            uplink_sent(1, "u"),
            Fact::Device(device(1), DeviceFact::ClassBUplink((&uplink).into())),
            Fact::Device(device(1), DeviceFact::HeardWithGps((&uplink).into(), gateway(1))),
            taken(&uplink),
            sent,
        ];
        assert!(judge(&mut PingSlots::default(), all.clone()).is_empty());
        for missing in 3..=5 {
            let mut some = all.clone();
            some.remove(missing);
            assert_eq!(judge(&mut PingSlots::default(), some).len(), 1, "{missing}");
        }
    }
}
