//! A class B device asks for the time, searches the next beacon, and then listens in its ping
//! slots and in those of its multicast groups. Without beacons it returns to class A and begins
//! again.
//!
//! A real device postpones an uplink that would hide a beacon. This one sends, and still hears it.
//!
//! Source: LoRaWAN 1.0.4 §8 to §12; Lora-net/LoRaMac-node, `src/mac/LoRaMacClassB.c` and
//! `LmHandler.c`.

use clock::{Duration, GpsTime, Instant};
use lorawan::UplinkMacCommand;

use crate::air::OnAir;
use crate::beacon_timing::{BEACON_PERIOD, BEACON_PERIOD_S, BeaconPeriod, BeaconState};
use crate::channel_plan::Tuning;
use crate::config::{BEACONLESS, MulticastClass};
use crate::device::Device;
use crate::effect::{DeviceClass, DeviceStatus, Missed};
use crate::exchange::WINDOW_TOLERANCE;

/// Allows for a DeviceTimeAns from a server's clock, but not for a leap second.
const SEARCH_TOLERANCE: Duration = Duration::from_millis(800);
/// A beacon counts as missed this long after its time.
const BEACON_TIMEOUT: Duration = Duration::from_secs(1);

impl Device {
    /// Whether the device searches or follows the beacon. If so, pass it each beacon with
    /// [`Self::handle_frame`].
    pub fn tracks_beacons(&self) -> bool {
        !matches!(self.beacon, BeaconState::Idle)
    }

    pub(crate) fn is_beacon_locked(&self) -> bool {
        matches!(self.beacon, BeaconState::Locked(_))
    }

    fn needs_beacons(&self) -> bool {
        self.session.is_some() && (self.config.class_b.is_some() || self.groups.need_beacons())
    }

    /// The periodicity of the device's own ping slots, once the network has confirmed it.
    pub(crate) fn ping_periodicity(&self) -> Option<u8> {
        let is_confirmed = self.session.as_ref()?.class_b.is_periodicity_confirmed;
        self.config.class_b.filter(|_| is_confirmed).map(|config| config.periodicity)
    }

    /// The ClassB bit of the next uplink.
    pub(crate) fn class_b_bit(&self) -> bool {
        self.class() == DeviceClass::B && self.ping_periodicity().is_some()
    }

    /// Whether uplinks must ask for the time, so that the device can find the beacon.
    pub(crate) fn needs_time(&self) -> bool {
        match self.beacon {
            BeaconState::Idle => self.needs_beacons(),
            BeaconState::Searching(_) => self.groups.need_beacons(),
            BeaconState::Locked(_) => false,
        }
    }

    pub(crate) fn ping_slot_info_req(&self) -> Option<UplinkMacCommand> {
        let config = self.config.class_b.filter(|_| self.ping_periodicity().is_none())?;
        Some(UplinkMacCommand::PingSlotInfoReq { periodicity: config.periodicity })
    }

    pub(crate) fn search_beacon(&mut self, now: Instant) {
        if self.needs_beacons() && !self.is_beacon_locked() {
            let seconds = self.clock.seconds(now);
            let left_s = BEACON_PERIOD_S - seconds % BEACON_PERIOD_S;
            let fraction = Duration::from_micros(self.clock.time(now).as_micros() % 1_000_000);
            self.beacon = BeaconState::Searching(BeaconPeriod {
                time_s: seconds.wrapping_add(left_s),
                starts_at: now + (Duration::from_secs(u64::from(left_s)) - fraction),
            });
        }
    }

    pub(crate) fn receive_beacon(&mut self, frame: &OnAir) -> Result<(), Missed> {
        let (region, now) = (self.config.region, frame.starts_at);
        let (expected, tolerance) = match self.beacon {
            BeaconState::Idle => return Err(Missed::NotListening),
            BeaconState::Searching(period) => (period, SEARCH_TOLERANCE),
            BeaconState::Locked(last) => {
                (last.advanced_to(now + WINDOW_TOLERANCE), WINDOW_TOLERANCE)
            }
        };
        if now + tolerance < expected.starts_at || now > expected.starts_at + tolerance {
            return Err(Missed::NotListening);
        }
        let fixed_hz = self.session.as_ref().map_or(0, |session| session.class_b.beacon_hz);
        let listening_hz = expected.frequency_hz(fixed_hz, region.class_b.beacon_hz, 0);
        if frame.frequency_hz != listening_hz {
            return Err(Missed::Frequency { listening_hz });
        }
        if Some(frame.modulation) != region.modulation(region.class_b.data_rate) {
            return Err(Missed::Modulation);
        }
        let period = BeaconPeriod::parse(region, frame).ok_or(Missed::NotABeacon)?;
        if !self.is_beacon_locked() {
            self.report(DeviceStatus::BeaconLocked);
        }
        self.beacon = BeaconState::Locked(period);
        let time = GpsTime::from_micros(u64::from(period.time_s) * 1_000_000);
        self.clock.set(now, time, period.starts_at);
        self.update_class(now);
        Ok(())
    }

    /// When the device gives up on the beacon.
    pub(crate) fn beacon_deadline(&self) -> Option<Instant> {
        let beaconless = self.config.class_b.map_or(BEACONLESS, |config| config.beaconless);
        match self.beacon {
            BeaconState::Idle => None,
            BeaconState::Searching(period) => Some(period.starts_at + BEACON_TIMEOUT),
            BeaconState::Locked(last) => {
                Some(last.starts_at + beaconless.max(BEACON_PERIOD) + BEACON_TIMEOUT)
            }
        }
    }

    pub(crate) fn update_beacon(&mut self, now: Instant) {
        if !self.needs_beacons() {
            self.beacon = BeaconState::Idle;
        }
        if self.beacon_deadline().is_some_and(|at| at <= now) {
            self.report(match self.is_beacon_locked() {
                true => DeviceStatus::BeaconLost,
                false => DeviceStatus::BeaconNotFound,
            });
            self.beacon = BeaconState::Idle;
        }
        // A multicast session does not wait for the next uplink to bring the time.
        if !self.tracks_beacons() && self.groups.need_beacons() {
            self.search_beacon(now);
        }
    }

    /// Returns the tuning of the ping slot that opens at `at`. Where slots coincide, multicast wins
    /// over unicast, and the higher address over the lower.
    pub(crate) fn ping_slot_tuning(&self, at: Instant) -> Option<Tuning> {
        let (BeaconState::Locked(last), Some(session)) = (self.beacon, &self.session) else {
            return None;
        };
        let (period, defaults) = (last.advanced_to(at), &self.config.region.class_b);
        let multicast = self.groups.channels().filter(|(mc_addr, channel)| match channel.class {
            MulticastClass::B { periodicity } => period.has_ping_slot(at, *mc_addr, periodicity),
            MulticastClass::C => false,
        });
        let (address, fixed_hz, data_rate) = match multicast.max_by_key(|one| one.0.to_u32()) {
            Some((mc_addr, channel)) => (mc_addr, channel.frequency_hz, channel.data_rate),
            None if period.has_ping_slot(at, session.dev_addr, self.ping_periodicity()?) => {
                let data_rate = session.class_b.ping_slot_dr.unwrap_or(defaults.data_rate);
                (session.dev_addr, session.class_b.ping_slot_hz, data_rate)
            }
            None => return None,
        };
        let frequency_hz = period.frequency_hz(fixed_hz, defaults.ping_slot_hz, address.to_u32());
        self.plan.rx2(frequency_hz, data_rate)
    }

    pub(crate) fn take_ping_slot_info_ans(&mut self) {
        if let Some(session) = self.session.as_mut() {
            session.class_b.is_periodicity_confirmed = true;
        }
    }

    pub(crate) fn execute_ping_slot_channel(&mut self, freq_hz: u32, data_rate: u8) {
        let (Some(session), Some(_)) = (self.session.as_mut(), self.config.class_b) else { return };
        let channel_freq_ok = freq_hz == 0 || self.plan.knows_frequency(freq_hz);
        let data_rate_ok = self.plan.rx2(freq_hz, data_rate).is_some();
        if channel_freq_ok && data_rate_ok {
            session.class_b.ping_slot_hz = freq_hz;
            session.class_b.ping_slot_dr = Some(data_rate);
        }
        session.sticky.push(UplinkMacCommand::PingSlotChannelAns { channel_freq_ok, data_rate_ok });
    }

    pub(crate) fn execute_beacon_freq(&mut self, freq_hz: u32) {
        let (Some(session), Some(_)) = (self.session.as_mut(), self.config.class_b) else { return };
        let beacon_freq_ok = freq_hz == 0 || self.plan.knows_frequency(freq_hz);
        if beacon_freq_ok {
            session.class_b.beacon_hz = freq_hz;
        }
        session.answers.push(UplinkMacCommand::BeaconFreqAns { beacon_freq_ok });
    }
}
