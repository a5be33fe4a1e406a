//! What a simulated device forgets when it restarts. It always loses its clock, the beacon, its
//! multicast sessions, and the fragments and answers of the application layer packages.
//!
//! Source: LoRaWAN 1.1 §5.1; Lora-net/LoRaMac-node, `src/mac/LoRaMac.h` (`LoRaMacNvmData_t`).

use clock::Instant;

use crate::app_layer::AppLayer;
use crate::beacon_timing::BeaconState;
use crate::config::Activation;
use crate::device::Device;
use crate::gps_clock::GpsClock;
use crate::session::Session;

/// The next values of the counters that a server accepts only if they rise.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RisingCounters {
    dev_nonce: u16,
    rj_count1: u16,
    /// That of an ABP session. A join begins a new one.
    fcnt_up: u32,
}

impl RisingCounters {
    /// Returns the higher value of each counter.
    #[must_use]
    pub fn highest(self, other: Self) -> Self {
        Self {
            dev_nonce: self.dev_nonce.max(other.dev_nonce),
            rj_count1: self.rj_count1.max(other.rj_count1),
            fcnt_up: self.fcnt_up.max(other.fcnt_up),
        }
    }
}

impl Device {
    /// Returns the counters that the device would lose with its memory.
    pub fn rising_counters(&self) -> RisingCounters {
        RisingCounters {
            dev_nonce: self.next_dev_nonce.unwrap_or(u16::MAX),
            rj_count1: self.rj_count1,
            fcnt_up: self.next_fcnt_up().unwrap_or(0),
        }
    }

    /// Raises the counters to at least these, as a technician does after a loss of the memory.
    pub fn restore_counters(&mut self, counters: RisingCounters) {
        let RisingCounters { dev_nonce, rj_count1, fcnt_up } =
            self.rising_counters().highest(counters);
        (self.next_dev_nonce, self.rj_count1) = (Some(dev_nonce), rj_count1);
        if let (Activation::Abp { .. }, Some(session)) =
            (&self.config.activation, &mut self.session)
        {
            session.next_fcnt_up = Some(fcnt_up);
        }
    }

    /// Turns the device off and on again. An OTAA device loses its session, and the multicast
    /// groups that were set up over the air. An ABP device of LoRaWAN 1.1 returns to its first
    /// radio settings and sends ResetInd.
    ///
    /// * `memory_lost`: whether the device forgets which DevNonces it has used. An ABP device that
    ///   loses its memory also restarts its frame counters. If `memory_lost` is false, an ABP
    ///   device continues its existing session after rebooting.
    pub fn reboot(&mut self, memory_lost: bool) {
        let continues = !memory_lost && matches!(self.config.activation, Activation::Abp { .. });
        if !continues || self.session.as_ref().is_some_and(Session::is_1_1) {
            let before = self.session.take().filter(|_| continues);
            self.reset_channels();
            self.personalise();
            if let (Some(session), Some(before)) = (self.session.as_mut(), before) {
                session.keep_counters(&before);
            }
        }
        if !continues {
            self.groups.keep_only_provisioned();
        }
        if memory_lost {
            self.next_dev_nonce = Some(0);
            self.last_join_nonce = None;
            self.rj_count1 = 0;
            self.groups.forget_counters();
        }
        self.clear_ram();
    }

    /// Restarts a device that stores its MAC state, as LoRaMac-node does. It keeps its session,
    /// radio settings and multicast groups, but not the MAC commands that it had yet to send.
    pub fn reboot_with_nvm(&mut self) {
        if let Some(session) = self.session.as_mut() {
            session.answers.clear();
            session.sticky.clear();
            session.indications.clear();
            session.rejoins.forced = None;
        }
        self.clear_ram();
    }

    fn clear_ram(&mut self) {
        self.between_windows = None;
        self.exchange = None;
        self.empty_uplink_at = None;
        self.clock = GpsClock::default();
        self.beacon = BeaconState::Idle;
        self.groups.forget_sessions();
        self.app_layer = AppLayer::default();
        self.update_class(Instant::ZERO);
    }
}
