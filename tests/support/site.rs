//! A simulated site with a gateway and devices. A test tells the devices what to send, and waits
//! for events.
#![allow(clippy::wildcard_enum_match_arm, reason = "one event is waited for, the rest passes")]

use std::cell::Cell;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use demo::fleet::{Fleet, FleetConfig, FleetDevice, FleetEvent};
use emulator::{
    AppDownlink, Concentrator, DeviceConfig, DeviceEffect, ForwarderConfig, GlobalConf, Signal,
};
use lorawan::{DevEui, EU868, GatewayEui, JoinEui, Key, Region};

/// Longest time from an uplink to the end of its exchange, with a margin for a busy machine. A
/// confirmed uplink that gets no answer is sent three times, which takes up to 15 s.
const EXCHANGE: Duration = Duration::from_secs(30);

thread_local! {
    /// Number of devices that [`otaa`] has configured on this thread.
    static CREATED: Cell<u64> = const { Cell::new(0) };
}

/// A simulated gateway and the devices around it. Events from the simulated gateway and devices are
/// queued until the test reads them.
#[derive(Debug)]
pub struct Site {
    /// Accepts commands for the simulated devices, for example to send an uplink.
    pub fleet: Fleet,
    events: Receiver<FleetEvent>,
}

/// Returns the configuration of an OTAA device that sends its join-requests at SF7. In US915, the
/// device uses the channels of sub-band 2.
pub fn otaa(region: &'static Region, dev_eui: &str, app_key: &str) -> DeviceConfig {
    let dev_eui: DevEui = dev_eui.parse().expect("an EUI");
    let app_key: Key = app_key.parse().expect("a key");
    let join_eui = JoinEui::from_be_bytes([0; 8]);
    let mut seed = [7; 32];
    // Each device of a test gets another seed, so that a device which is created again uses new
    // nonces. The seeds are the same in every run, because each test has its own thread.
    seed[..8].copy_from_slice(&CREATED.replace(CREATED.get() + 1).to_be_bytes());
    let mut config = DeviceConfig::otaa(region, dev_eui, join_eui, app_key, seed);
    config.data_rate = if region.is_fixed_plan() { 3 } else { 5 };
    config.channels = region.is_fixed_plan().then(|| (8..16).chain([65]).collect());
    config
}

/// Returns the configuration of a gateway that uses Semtech's stock settings for the given region.
pub fn gateway(region: &Region, concentrator: Concentrator, eui: &str) -> ForwarderConfig {
    let eui: GatewayEui = eui.parse().expect("an EUI");
    ForwarderConfig::new(eui, GlobalConf::reference(region, concentrator), [1; 32])
}

impl Site {
    /// Starts one gateway and the given devices. Uplinks from all devices reach the gateway with a
    /// strong signal. The gateway uses the region of the first device. If there are no devices, the
    /// gateway uses EU868.
    pub fn start(server: SocketAddr, eui: &str, devices: Vec<DeviceConfig>) -> Self {
        let region = devices.first().map_or(&EU868, |device| device.region);
        Self::around(server, gateway(region, Concentrator::Sx1302, eui), devices)
    }

    /// Starts a gateway with the given configuration, and starts the given devices. Uplinks from
    /// all devices reach the gateway with a strong signal.
    pub fn around(
        server: SocketAddr,
        mut forwarder: ForwarderConfig,
        devices: Vec<DeviceConfig>,
    ) -> Self {
        let near = Signal { rssi_dbm: -70, snr_ddb: 90 };
        let device = |config| FleetDevice { config, signals: vec![Some(near)] };
        // The gateway sends PULL_DATA at short intervals, so that a restarted server can soon send
        // downlinks again.
        forwarder.keepalive = Duration::from_secs(1);
        Self::of(FleetConfig {
            servers: vec![server],
            gateways: vec![forwarder],
            devices: devices.into_iter().map(device).collect(),
        })
    }

    /// Starts any gateways and devices.
    pub fn of(config: FleetConfig) -> Self {
        let (report, events) = channel();
        // Sending fails only when the test has ended, so the error is ignored.
        let fleet = Fleet::start(config, move |event| drop(report.send(event)));
        Self { fleet: fleet.expect("sockets on loopback"), events }
    }

    /// Waits for the next event for which `pick` returns `Some`, and skips all earlier events.
    ///
    /// * Errors: if no matching event arrives before the timeout, the error contains the skipped
    ///   events.
    pub(crate) fn next<T>(
        &self,
        within: Duration,
        mut pick: impl FnMut(&FleetEvent) -> Option<T>,
    ) -> Result<T, Vec<FleetEvent>> {
        let since = Instant::now();
        let mut passed = Vec::new();
        loop {
            let left = within.saturating_sub(since.elapsed());
            let Ok(event) = self.events.recv_timeout(left) else { return Err(passed) };
            if let Some(picked) = pick(&event) {
                return Ok(picked);
            }
            passed.push(event);
        }
    }

    /// Waits for the next event for which `pick` returns `Some`. Panics if no matching event
    /// arrives before the timeout `within` expires.
    pub fn expect<T>(
        &self,
        what: &str,
        within: Duration,
        pick: impl FnMut(&FleetEvent) -> Option<T>,
    ) -> T {
        let picked = self.next(within, pick);
        picked.unwrap_or_else(|seen| panic!("{what}: not within {within:?}; seen: {seen:#?}"))
    }

    /// Returns all events of the next time.
    pub fn events_within(&self, time: Duration) -> Vec<FleetEvent> {
        self.next(time, |_| None::<()>).expect_err("nothing is picked")
    }

    /// Activates a device with an OTAA join. Tries up to three times, because a join-accept can get
    /// lost.
    pub fn join(&self, dev_eui: DevEui) {
        for _ in 0..3 {
            self.fleet.join(dev_eui).expect("the field is there");
            let joined = self.expect("the end of a join", EXCHANGE, |event| match event {
                FleetEvent::Device { effect: DeviceEffect::Joined { .. }, .. } => Some(true),
                FleetEvent::Device { effect: DeviceEffect::JoinFailed, .. } => Some(false),
                _ => None,
            });
            if joined {
                return;
            }
        }
        panic!("{dev_eui} does not come in");
    }

    /// Waits until a device receives a downlink from an application.
    pub fn delivered(&self) -> AppDownlink {
        self.expect("a downlink at the device", EXCHANGE, |event| match event {
            FleetEvent::Device { effect: DeviceEffect::Delivered(downlink), .. } => {
                Some(downlink.clone())
            }
            _ => None,
        })
    }

    /// Waits until a device has sent an uplink and has stopped listening for a response.
    ///
    /// * Returns whether the server has acknowledged the uplink.
    pub fn done(&self) -> bool {
        self.expect("the end of an uplink", EXCHANGE, |event| match event {
            FleetEvent::Device { effect: DeviceEffect::Done { acked, .. }, .. } => Some(*acked),
            _ => None,
        })
    }
}
