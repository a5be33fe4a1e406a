//! S20, channel plan: every downlink complies with the regional parameters, and is scheduled for
//! the RX1 or RX2 window of an uplink.
//!
//! The checker verifies each downlink's frequency, data rate, power and timing against the regional
//! parameters and the received uplinks. The checker takes the uplink parameters from the PUSH_DATA
//! datagrams, so that it works from the same information as the nodes. While datagrams are
//! corrupted or forged, it does not verify the windows. The regional parameters hold even then.
//!
//! If the channel plan has a dwell time, no downlink lasts longer than 400 ms. A class C
//! device can get a downlink with the parameters of RX2 at any time. Multicast frames and those in
//! ping slots need no uplink either: S34 and S35 check their times.
//!
//! A gateway that has restarted must not be given a class C downlink for which it waits more than
//! 20 s. A node cannot know of a restart in the first 3 s.
//!
//! The checker measures each gateway's duty cycle in each sub-band, and reports the busiest hour at
//! the end of the simulation. With `gateways.duty_cycle`, no hour may exceed the limit.
//!
//! Source: RP002-1.0.4.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use lorawan::{
    DevEui, Direction, GatewayEui, JOIN_ACCEPT_DELAY1, Modulation, RECEIVE_DELAY1, RX2_AFTER_RX1,
    Region, TxStatus,
};
use scenario::FaultKind;

use super::{Cases, Exemption, Invariant, Rule, Tampering, Violation, violation};
use crate::oracle::{DeviceFact, Fact, Observation, PullRespId, Transmission};

/// Longest time for which a gateway may have to keep a downlink: RX2 after the longest RX1 delay.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// A simulated gateway restarts at once. A real one takes this long, and a node relies on that.
const RESTART: Duration = Duration::from_secs(3);
const DWELL_TIME: Duration = Duration::from_millis(400);
/// The period over which the duty cycle is measured.
const HOUR: Duration = Duration::from_secs(3_600);
/// The frequency in hertz and the modulation of an uplink.
type Uplink = (u32, Modulation);

/// The airtime that one gateway has used in one sub-band.
#[derive(Clone, Debug, Default)]
struct Airtime {
    frames: VecDeque<(Duration, Duration)>,
    last_hour: Duration,
    busiest: Duration,
    reported: bool,
}

/// Checks that all downlinks obey the channel plan of the region (invariant S20).
#[derive(Debug, Default)]
pub struct ChannelPlan {
    region: Option<&'static Region>,
    tampering: Tampering,
    holds_duty_cycle: bool,
    dwell_time: bool,
    moves_rx1: bool,
    class_c: bool,
    /// When the counter of each gateway has last begun at 0.
    restarts: BTreeMap<GatewayEui, Duration>,
    class_c_devices: BTreeSet<DevEui>,
    /// The devices behind a relay.
    end_devices: BTreeSet<DevEui>,
    /// The RX1 delays that a device has had, beside the default.
    rx1_delays: BTreeMap<DevEui, BTreeSet<Duration>>,
    uplinks: BTreeMap<(GatewayEui, u32), Vec<Uplink>>,
    handed: BTreeMap<PullRespId, Transmission>,
    /// The airtime used so far, keyed by gateway and sub-band. A sub-band is identified by its
    /// lowest frequency, in hertz.
    airtimes: BTreeMap<(GatewayEui, u32), Airtime>,
    transmissions: u64,
    cases: Cases,
}

impl ChannelPlan {
    /// * `delays`: the delays that RX1 may have; none for a frame that needs no uplink.
    fn handed(&mut self, at: Duration, how: &Transmission, delays: &[Duration]) -> Vec<String> {
        self.transmissions += 1;
        self.handed.insert(how.id(), how.clone());
        self.cases.judge(Rule::Transmissions);
        let Some(region) = self.region else { return Vec::new() };
        if self.dwell_time && how.airtime > DWELL_TIME {
            return vec![format!("longer than the dwell time: {how:?}")];
        }
        let tampered = self.tampering.during(at, at, &[FaultKind::Malformed]);
        let is_timed = !delays.is_empty() && self.cases.applies(Rule::Timing, tampered);
        let misses = delays.iter().filter(|_| is_timed).map(|it| self.no_window(region, how, *it));
        let wrong = outside(region, how).or_else(|| misses.min().flatten());
        wrong.into_iter().collect()
    }

    /// Returns an error message if a downlink does not match any receive window, or `None` if the
    /// downlink matches RX1 or RX2.
    fn no_window(&self, region: &Region, how: &Transmission, delay1: Duration) -> Option<String> {
        let asked = (how.frequency_hz, region.dr_of(how.modulation, Direction::Down));

        let Some(tmst) = how.tmst else {
            return Some(format!("class A has no downlink at once: {how:?}"));
        };
        let begins = |delay: Duration| {
            tmst.wrapping_sub(u32::try_from(delay.as_micros()).unwrap_or(u32::MAX))
        };
        let heard = |delay| self.uplinks.get(&(how.gateway, begins(delay))).into_iter().flatten();
        let rx1 = heard(delay1).any(|(frequency_hz, modulation)| {
            let dr = region.dr_of(*modulation, Direction::Up);
            let dr = dr.and_then(|dr| region.rx1_dr(dr, 0, false));
            let is_moved = self.moves_rx1 && asked.0 == region.rx2_frequency_hz;
            (is_moved || region.rx1_frequency(*frequency_hz) == Some(asked.0))
                && dr.is_some()
                && dr == asked.1
        });
        let later = delay1 + RX2_AFTER_RX1;
        let rx2 = heard(later).next().is_some() && is_rx2(region, how);
        (!rx1 && !rx2).then(|| format!("in no window of an uplink: {how:?}"))
    }

    /// Judges an accepted downlink that no uplink explains, if its gateway has restarted.
    fn waits_too_long(&mut self, at: Duration, how: &Transmission) -> Option<String> {
        let uptime = at - *self.restarts.get(&how.gateway)?;
        let is_window = |tmst: u32| {
            let uplink = |seconds: u32| (how.gateway, tmst.wrapping_sub(seconds * 1_000_000));
            (1..=6).any(|seconds| self.uplinks.contains_key(&uplink(seconds)))
        };
        if how.gps.is_some() || how.tmst.is_some_and(is_window) {
            return None;
        }
        let exemption = Exemption::CounterJump.when(uptime < RESTART);
        let applies = self.cases.applies(Rule::Restarted, exemption.or(self.tampering.at(at)));
        let counter = u32::try_from(uptime.as_micros() % (1 << 32)).ok()?;
        let wait = Duration::from_micros(how.tmst?.wrapping_sub(counter).into());
        (applies && wait > WAIT_MAX).then(|| format!("waits for {wait:?} in its gateway: {how:?}"))
    }

    fn account(&mut self, at: Duration, how: &Transmission) -> Option<String> {
        let band = self.region?.sub_band(how.frequency_hz)?;
        let account = self.airtimes.entry((how.gateway, band.from_hz)).or_default();
        while let Some((since, airtime)) = account.frames.front().copied()
            && at >= since + HOUR
        {
            account.frames.pop_front();
            account.last_hour -= airtime;
        }
        account.frames.push_back((at, how.airtime));
        account.last_hour += how.airtime;
        account.busiest = account.busiest.max(account.last_hour);
        self.cases.count(Rule::DutyCycles, None, usize::from(self.holds_duty_cycle));
        let over = account.last_hour > allowed(band.duty_cycle_permille);
        if !over || account.reported || !self.holds_duty_cycle {
            return None;
        }
        account.reported = true;
        Some(format!(
            "gateway {} sent for {:.1} s within an hour from {} Hz on, {} per mille are allowed",
            how.gateway,
            account.last_hour.as_secs_f64(),
            band.from_hz,
            band.duty_cycle_permille
        ))
    }
}

fn is_rx2(region: &Region, how: &Transmission) -> bool {
    how.frequency_hz == region.rx2_frequency_hz
        && region.dr_of(how.modulation, Direction::Down) == Some(region.rx2_dr)
}

/// Returns how long a gateway is allowed to transmit per hour, given a duty cycle limit in
/// thousandths.
fn allowed(permille: u16) -> Duration {
    HOUR * u32::from(permille) / 1_000
}

/// Describes how a downlink violates the regional parameters, or returns `None` if the downlink
/// complies. The function checks data rate, frequency and power, but not the receive window.
fn outside(region: &Region, how: &Transmission) -> Option<String> {
    if region.dr_of(how.modulation, Direction::Down).is_none() {
        return Some(format!("no downlink data rate of {}: {how:?}", region.name));
    }
    let band = region.sub_band(how.frequency_hz);
    let channel = region.downlink_channels().any(|one| one.frequency_hz == how.frequency_hz);
    if band.is_none() && !channel && how.frequency_hz != region.rx2_frequency_hz {
        return Some(format!("no frequency of {}: {how:?}", region.name));
    }
    let limit_cdbm = band
        .map_or(i32::from(region.downlink_eirp_dbm) * 100, |band| i32::from(band.max_eirp_cdbm));
    let loud = i32::from(how.power_dbm) * 100 > limit_cdbm;
    loud.then(|| format!("louder than {limit_cdbm} hundredths of a dBm: {how:?}"))
}

impl Invariant for ChannelPlan {
    fn name(&self) -> &'static str {
        "S20"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.tampering.observe(seen);
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        let wrong = match &seen.fact {
            Fact::Begins(setting) => {
                self.region = Some(setting.region);
                self.dwell_time = setting.dwell_time;
                (self.class_c, self.moves_rx1) = (setting.class_c, setting.moves_rx1);
                self.holds_duty_cycle = setting.duty_cycle;
                Vec::new()
            }
            Fact::CounterReset { gateway } => {
                self.restarts.insert(*gateway, seen.at);
                Vec::new()
            }
            Fact::Pushed { gateway, tmst, frequency_hz, modulation, .. } => {
                self.uplinks
                    .entry((*gateway, *tmst))
                    .or_default()
                    .push((*frequency_hz, *modulation));
                Vec::new()
            }
            Fact::Device(device, DeviceFact::Registered(can)) if can.class_c => {
                self.class_c_devices.insert(*device);
                Vec::new()
            }
            Fact::Device(device, DeviceFact::Registered(can)) if can.behind_relay => {
                self.end_devices.insert(*device);
                Vec::new()
            }
            Fact::Device(device, DeviceFact::Rx1Delay(delay)) => {
                self.rx1_delays.entry(*device).or_default().insert(*delay);
                Vec::new()
            }
            // What goes on the air is the downlink to their relay.
            Fact::DownlinkSent { device, .. } | Fact::JoinAcceptSent { dev_eui: device, .. }
                if self.end_devices.contains(device) =>
            {
                Vec::new()
            }
            Fact::DownlinkSent { how, device, .. } => {
                let is_class_c = (self.class_c || self.class_c_devices.contains(device))
                    && self.region.is_some_and(|region| is_rx2(region, how));
                let mut delays = vec![RECEIVE_DELAY1];
                delays.extend(self.rx1_delays.get(device).into_iter().flatten());
                delays.retain(|_| !is_class_c && how.gps.is_none());
                self.handed(seen.at, how, &delays)
            }
            Fact::MulticastSent(how, _) => self.handed(seen.at, how, &[]),
            Fact::VisitorDownlinkSent(how, _) => self.handed(seen.at, how, &[RECEIVE_DELAY1]),
            Fact::JoinAcceptSent { how, .. } => self.handed(seen.at, how, &[JOIN_ACCEPT_DELAY1]),
            Fact::TxAcked { pull_resp: order, status } => match (self.handed.remove(order), status)
            {
                (Some(how), TxStatus::Ok) => {
                    let wrong = [self.account(seen.at, &how), self.waits_too_long(seen.at, &how)];
                    wrong.into_iter().flatten().collect()
                }
                (Some(_) | None, _) => Vec::new(),
            },
            _ => Vec::new(),
        };
        wrong.into_iter().map(|text| violation("S20", seen, text)).collect()
    }

    fn closing(&self) -> Option<String> {
        let region = self.region?;
        let share = |((gateway, from_hz), account): (&(GatewayEui, u32), &Airtime)| {
            let limit = allowed(region.sub_band(*from_hz)?.duty_cycle_permille);
            let share = account.busiest.as_secs_f64() / limit.as_secs_f64();
            Some((share, *gateway, *from_hz, account.busiest.as_secs_f64(), limit.as_secs()))
        };
        let shares = self.airtimes.iter().filter_map(share);
        let busiest = shares.max_by(|a, b| a.0.total_cmp(&b.0));
        let air = busiest.map_or_else(String::new, |(_, gateway, from_hz, busy, limit)| {
            format!("; busiest: {gateway} from {from_hz} Hz on, {busy:.1} s an hour of {limit} s")
        });
        Some(format!("{} transmissions within the plan{air}", self.transmissions))
    }
}

#[cfg(test)]
mod tests {
    use lorawan::EU868;

    use super::super::fixtures::{ADDRESS, SETTING, SF7, device, gateway, judge, transmission};
    use super::*;

    const HEARD: u32 = 7_000_000;

    fn pushed(frequency_hz: u32) -> Fact {
        Fact::Pushed {
            gateway: gateway(1),
            from: [10, 0, 1, 1].into(),
            tmst: HEARD,
            frequency_hz,
            modulation: SF7,
        }
    }

    fn handed(how: Transmission) -> Fact {
        Fact::DownlinkSent {
            how,
            device: device(1),
            dev_addr: ADDRESS,
            f_cnt: 0,
            counter: lorawan::FCntKind::Network,
            ciphertexts: Vec::new(),
            payload: None,
            acknowledges: None,
        }
    }

    fn rx1() -> Transmission {
        Transmission { tmst: Some(HEARD + 1_000_000), ..transmission() }
    }

    fn rx2() -> Transmission {
        Transmission {
            tmst: Some(HEARD + 2_000_000),
            frequency_hz: 869_525_000,
            power_dbm: 27,
            modulation: EU868.modulation(0).unwrap(),
            ..transmission()
        }
    }

    fn decided(token: u16, status: TxStatus) -> Fact {
        Fact::TxAcked { pull_resp: ("n1".to_owned(), gateway(1), token), status }
    }

    fn found(history: impl IntoIterator<Item = Fact>) -> usize {
        let history = [Fact::Begins(SETTING), pushed(868_100_000)].into_iter().chain(history);
        judge(&mut ChannelPlan::default(), history).len()
    }

    #[test]
    fn both_windows_of_an_uplink_pass() {
        let second = Transmission { token: 2, ..rx2() };
        let history =
            [handed(rx1()), decided(1, TxStatus::Ok), handed(second), decided(2, TxStatus::Ok)];
        assert_eq!(found(history), 0);
    }

    #[test]
    fn another_frequency_data_rate_moment_or_power_is_caught() {
        let slow = EU868.modulation(0).unwrap();
        for wrong in [
            Transmission { frequency_hz: 868_300_000, ..rx1() },
            Transmission { frequency_hz: 902_300_000, ..rx1() },
            Transmission { modulation: slow, ..rx1() },
            Transmission { tmst: Some(HEARD + 1_000_001), ..rx1() },
            Transmission { tmst: None, ..rx1() },
            Transmission { power_dbm: 17, ..rx1() },
            Transmission { power_dbm: 30, ..rx2() },
            Transmission { frequency_hz: 869_500_000, ..rx2() },
            Transmission { modulation: SF7, ..rx2() },
        ] {
            assert_eq!(found([handed(wrong.clone())]), 1, "{wrong:?}");
        }
    }

    #[test]
    fn a_forged_uplink_outside_the_plan_is_not_answered_there() {
        let history = [
            Fact::Begins(SETTING),
            pushed(433_000_000),
            handed(Transmission { frequency_hz: 433_000_000, ..rx1() }),
        ];
        assert_eq!(judge(&mut ChannelPlan::default(), history).len(), 1);
    }

    #[test]
    fn a_busy_hour_is_reported_and_held_against_the_limit_if_asked() {
        // The sub-band's 1 % duty cycle allows a gateway to transmit for 36 s per hour. In this
        // test, the gateway transmits for 40 s.
        let long = Transmission { airtime: Duration::from_secs(1), ..rx1() };
        let frames = |duty_cycle| {
            let busy = (0..40).flat_map(|n| {
                let tmst = HEARD + 1_000_000 + n * 2_000_000;
                let (gateway, modulation) = (gateway(1), SF7);
                let uplink = Fact::Pushed {
                    from: [10, 0, 1, 1].into(),
                    gateway,
                    tmst: tmst - 1_000_000,
                    frequency_hz: 868_100_000,
                    modulation,
                };
                let how = Transmission { tmst: Some(tmst), ..long.clone() };
                [uplink, handed(how), decided(1, TxStatus::Ok)]
            });
            [Fact::Begins(crate::oracle::Setting { duty_cycle, ..SETTING })].into_iter().chain(busy)
        };
        let mut telling = ChannelPlan::default();
        assert!(judge(&mut telling, frames(false)).is_empty());
        let words = telling.closing().unwrap();
        assert!(words.contains("40.0 s an hour of 36 s"), "{words}");
        let mut holding = ChannelPlan::default();
        let violations = judge(&mut holding, frames(true));
        assert_eq!(violations.len(), 1, "once: {violations:?}");
        assert!(
            violations[0].contains("36.") || violations[0].contains("37.0 s"),
            "{violations:?}"
        );
    }
}
