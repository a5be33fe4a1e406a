//! Runs the asynchronous device of the crate `lorawan-device` at a [`Site`]. Only that one has
//! class C. Its radio and its timer are futures that look at the site each time they are polled.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use lorawan::Region;
use lorawan_device::async_device::radio::{
    PhyRxTx, RfConfig, RxConfig, RxMode, RxQuality, RxStatus, Timer, TxConfig,
};
use lorawan_device::async_device::{Device, JoinResponse, SendResponse, Timings};
use lorawan_device::default_crypto::DefaultFactory;
use lorawan_device::nb_device::radio::SpreadingFactor;
use lorawan_device::region::DR;

use crate::lora_rs::{
    ATTEMPTS, EARLY_MS, OPEN_MS, StackRng, configuration, credentials, next_receivable, transmit,
};
use crate::site::Site;

/// Longest wait for a join, an exchange or a downlink.
const PATIENCE: Duration = Duration::from_secs(20);

struct Radio<'a> {
    site: &'a Site,
    region: &'static Region,
    tuning: Option<RfConfig>,
}

impl Radio<'_> {
    fn receive(&self, buffer: &mut [u8], within: Duration) -> Option<(usize, RxQuality)> {
        let deadline = self.site.fleet.now() + within;
        let frame = next_receivable(self.site, self.region, self.tuning, deadline)?.phy_payload;
        buffer[..frame.len()].copy_from_slice(&frame);
        Some((frame.len(), RxQuality::new(-60, 9)))
    }
}

impl PhyRxTx for Radio<'_> {
    type PhyError = ();

    const MAX_RADIO_POWER: u8 = 26;

    async fn tx(&mut self, config: TxConfig, frame: &[u8]) -> Result<u32, ()> {
        let airtime = transmit(self.site, self.region, &config.rf, frame.to_vec());
        Ok(u32::try_from(airtime.as_millis()).expect("seconds"))
    }

    async fn setup_rx(&mut self, mut config: RxConfig) -> Result<(), ()> {
        // lorawan-device 0.12.2 has DR0 for RX2 where the region and the join-accept say DR2.
        if matches!(config.mode, RxMode::Continuous) && self.region.rx2_dr == 2 {
            config.rf.bb.sf = SpreadingFactor::_10;
        }
        self.tuning = Some(config.rf);
        Ok(())
    }

    async fn rx_continuous(&mut self, buffer: &mut [u8]) -> Result<(usize, RxQuality), ()> {
        let look = |_: &mut Context<'_>| {
            self.receive(buffer, Duration::from_millis(1)).map_or(Poll::Pending, Poll::Ready)
        };
        Ok(poll_fn(look).await)
    }

    async fn rx_single(&mut self, buffer: &mut [u8]) -> Result<RxStatus, ()> {
        let received = self.receive(buffer, Duration::from_millis(OPEN_MS.into()));
        Ok(received.map_or(RxStatus::RxTimeout, |(len, quality)| RxStatus::Rx(len, quality)))
    }
}

impl Timings for Radio<'_> {
    fn get_rx_window_lead_time_ms(&self) -> u32 {
        EARLY_MS.unsigned_abs()
    }
}

struct Stopwatch(Instant);

impl Timer for Stopwatch {
    fn reset(&mut self) {
        self.0 = Instant::now();
    }

    async fn at(&mut self, millis: u64) {
        let is_due = || self.0.elapsed() >= Duration::from_millis(millis);
        poll_fn(|_| if is_due() { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    async fn delay_ms(&mut self, millis: u64) {
        Self(Instant::now()).at(millis).await;
    }
}

/// Polls until the future ends. The radio's wait for a frame sets the pace.
fn run<T>(future: impl Future<Output = T>) -> T {
    let (mut future, began) = (pin!(future), Instant::now());
    loop {
        if let Poll::Ready(value) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return value;
        }
        assert!(began.elapsed() < PATIENCE, "the device has heard nothing");
    }
}

/// A class C device that runs the lora-rs stack.
pub struct ClassCDevice<'a>(Device<Radio<'a>, DefaultFactory, Stopwatch, StackRng>);

impl<'a> ClassCDevice<'a> {
    /// Creates a device and lets it join.
    pub fn joined(site: &'a Site, region: &'static Region, dev_eui: &str, app_key: &str) -> Self {
        let (radio, timer) = (Radio { site, region, tuning: None }, Stopwatch(Instant::now()));
        let mut stack = Device::new(configuration(region), radio, timer, StackRng::new(region));
        if !region.is_fixed_plan() {
            stack.set_datarate(DR::_5);
        }
        stack.enable_class_c();
        let credentials = credentials(dev_eui, app_key);
        let has_joined = (0..ATTEMPTS)
            .any(|_| matches!(run(stack.join(&credentials)), Ok(JoinResponse::JoinSuccess)));
        assert!(has_joined, "no join-accept");
        Self(stack)
    }

    /// Sends a confirmed uplink. Returns whether it was answered.
    pub fn send(&mut self, payload: &[u8], f_port: u8) -> bool {
        matches!(run(self.0.send(payload, f_port, true)), Ok(SendResponse::DownlinkReceived(_)))
    }

    /// Listens until a downlink comes, and returns its FPort and payload.
    pub fn listen(&mut self) -> (u8, Vec<u8>) {
        run(self.0.rxc_listen()).expect("a session");
        let downlink = self.0.take_downlink().expect("a payload");
        (downlink.fport, downlink.data.to_vec())
    }
}
