//! Runs the third-party LoRaWAN device stack of the lora-rs project (crate `lorawan-device`) at a
//! simulated [`Site`].
//!
//! The device's LoRaWAN logic is the real lora-rs code. Only the radio of the device is simulated.
//! The simulated radio receives a frame only if the radio is tuned to the frame's frequency and
//! modulation when the frame begins. It corrects four frequencies that the stack has wrong.
#![allow(clippy::wildcard_enum_match_arm, reason = "one event is waited for, the rest passes")]

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use demo::fleet::FleetEvent;
use emulator::{OnAir, airtime};
use lorawan::{CodeRate, DevAddr, Direction, Modulation, Region};
use lorawan_device::nb_device::radio::{Event as RadioEvent, PhyRxTx, Response as RadioResponse};
use lorawan_device::nb_device::radio::{RfConfig, RxQuality};
use lorawan_device::nb_device::{Device, Event, Response};
use lorawan_device::region::{Configuration, DR, Subband};
use lorawan_device::{AppEui, AppKey, DevEui, JoinMode, RngCore, Timings, default_crypto};

use crate::site::Site;

/// The receiver starts 20 ms before a receive window, and stays on for 150 ms.
pub(crate) const EARLY_MS: i32 = -20;
pub(crate) const OPEN_MS: u32 = 150;

/// Maximum number of OTAA join attempts before the test fails.
pub(crate) const ATTEMPTS: usize = 3;
/// The seed from which the device draws its DevNonces and channels. It must not be 0.
const SEED: u64 = 0x9E37_79B9_7F4A_7C15;

/// The result of one uplink of the device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UplinkResult {
    /// Whether the network has acknowledged the uplink.
    pub acknowledged: bool,
    /// FPort and payload of the received downlink, if there was one.
    pub downlink: Option<(u8, Vec<u8>)>,
}

/// The random number generator that the lora-rs stack uses to choose nonces and channels.
pub(crate) struct StackRng {
    state: u64,
    /// With two default channels, the stack panics when it draws channel 7.
    skips_channel_7: bool,
}

impl StackRng {
    pub(crate) fn new(region: &Region) -> Self {
        Self { state: SEED, skips_channel_7: region.uplink_channels().count() == 2 }
    }
}

impl RngCore for StackRng {
    fn next_u32(&mut self) -> u32 {
        let value = u32::try_from(self.next_u64() >> 32).expect("the upper half");
        if self.skips_channel_7 && value % 8 == 7 { self.next_u32() } else { value }
    }

    fn next_u64(&mut self) -> u64 {
        self.state ^= self.state << 13;
        self.state ^= self.state >> 7;
        self.state ^= self.state << 17;
        self.state
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        for byte in bytes {
            *byte = self.next_u64().to_be_bytes()[0];
        }
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), rand_core::Error> {
        self.fill_bytes(bytes);
        Ok(())
    }
}

/// The simulated radio of the device. The radio does not transmit or receive anything itself, but
/// records what the lora-rs stack asks it to do. [`LoraRsDevice`] later reads these requests and
/// carries them out in the simulation.
#[derive(Debug, Default)]
pub struct AirRadio {
    now_ms: u32,
    transmitted: Option<(RfConfig, Vec<u8>)>,
    listening: Option<RfConfig>,
    received: Vec<u8>,
}

fn modulation(rf: &RfConfig) -> Modulation {
    Modulation::Lora {
        spreading_factor: u8::try_from(rf.bb.sf.factor()).expect("5 to 12"),
        bandwidth_hz: rf.bb.bw.hz(),
        code_rate: CodeRate::Cr45,
    }
}

/// lorawan-device 0.12.2 adds the offsets of AS923-2 to AS923-4 where RP002 subtracts them, and has
/// 922.3 MHz for the first downlink channel of AU915.
fn corrected_hz(region: &Region, frequency_hz: u32) -> u32 {
    match (region.name, frequency_hz) {
        ("AS923_2", 925_000_000) => 921_400_000,
        ("AS923_3", 929_800_000) => 916_600_000,
        ("AS923_4", 929_100_000) => 917_300_000,
        ("AU915", 922_300_000) => 923_300_000,
        _ => frequency_hz,
    }
}

pub(crate) fn configuration(region: &Region) -> Configuration {
    use lorawan_device::Region::{AS923_1, AS923_2, AS923_3, AS923_4, EU433, EU868, IN865};
    match region.name {
        "US915" => {
            let mut plan = lorawan_device::region::US915::new();
            plan.set_join_bias_and_noncompliant_retries(Subband::_2, ATTEMPTS);
            Configuration::from(plan)
        }
        "AU915" => {
            let mut plan = lorawan_device::region::AU915::new();
            plan.set_join_bias_and_noncompliant_retries(Subband::_2, ATTEMPTS);
            Configuration::from(plan)
        }
        "AS923" => Configuration::new(AS923_1),
        "AS923_2" => Configuration::new(AS923_2),
        "AS923_3" => Configuration::new(AS923_3),
        "AS923_4" => Configuration::new(AS923_4),
        "EU433" => Configuration::new(EU433),
        "EU868" => Configuration::new(EU868),
        "IN865" => Configuration::new(IN865),
        other => panic!("lorawan-device has no region {other}"),
    }
}

fn airtime_of(rf: &RfConfig, len: usize) -> Duration {
    airtime(modulation(rf), u8::try_from(len).expect("a frame"), true)
}

impl PhyRxTx for AirRadio {
    type PhyEvent = Vec<u8>;
    type PhyError = ();
    type PhyResponse = ();

    const MAX_RADIO_POWER: u8 = 26;

    fn get_mut_radio(&mut self) -> &mut Self {
        self
    }

    fn get_received_packet(&mut self) -> &mut [u8] {
        &mut self.received
    }

    fn handle_event(&mut self, event: RadioEvent<'_, Self>) -> Result<RadioResponse<Self>, ()> {
        Ok(match event {
            RadioEvent::TxRequest(config, frame) => {
                let airtime = airtime_of(&config.rf, frame.len()).as_millis();
                self.listening = None;
                self.transmitted = Some((config.rf, frame.to_vec()));
                RadioResponse::TxDone(self.now_ms + u32::try_from(airtime).expect("seconds"))
            }
            RadioEvent::RxRequest(rf) => {
                self.listening = Some(rf);
                RadioResponse::Rxing
            }
            RadioEvent::CancelRx => {
                self.listening = None;
                RadioResponse::Idle
            }
            RadioEvent::Phy(frame) => {
                self.received = frame;
                RadioResponse::RxDone(RxQuality::new(-60, 9))
            }
        })
    }
}

impl Timings for AirRadio {
    fn get_rx_window_offset_ms(&self) -> i32 {
        EARLY_MS
    }

    fn get_rx_window_duration_ms(&self) -> u32 {
        OPEN_MS
    }
}

type Stack = Device<AirRadio, default_crypto::DefaultFactory, StackRng, 256>;

/// A simulated device that runs the lora-rs LoRaWAN stack.
pub struct LoraRsDevice<'a> {
    site: &'a Site,
    region: &'static Region,
    stack: Stack,
    credentials: JoinMode,
    sets_adr_bit: bool,
}

impl<'a> LoraRsDevice<'a> {
    /// Creates a device that has never joined a network.
    pub fn new(site: &'a Site, region: &'static Region, dev_eui: &str, app_key: &str) -> Self {
        let mut stack =
            Stack::new(configuration(region), AirRadio::default(), StackRng::new(region));
        // Do not set a data rate for US915 here. In US915, the lora-rs stack sends join-requests at
        // SF10 regardless of the configured data rate, but computes RX1 from the configured data
        // rate.
        if !region.is_fixed_plan() {
            stack.set_datarate(DR::_5);
        }
        let credentials = credentials(dev_eui, app_key);
        Self { site, region, stack, credentials, sets_adr_bit: false }
    }

    /// From now on, sends at DR3 and asks for ADR. The stack never sets the ADR bit, so the radio
    /// sets it and computes the MIC again.
    pub fn ask_for_adr(&mut self) {
        self.stack.set_datarate(DR::_3);
        self.sets_adr_bit = true;
    }

    fn set_adr_bit(&self, frame: &mut [u8]) {
        let key = self.stack.get_session_keys().expect("a session").newskey.inner().0;
        let (message, mic) = frame.split_last_chunk_mut().expect("a frame");
        let [_, a, b, c, d, f_ctrl, low, high, ..] = message else { panic!("no data frame") };
        *f_ctrl |= 0x80;
        let dev_addr = DevAddr::from_le_bytes([*a, *b, *c, *d]);
        let f_cnt = u16::from_le_bytes([*low, *high]).into();
        let key = (&lorawan::Key::from_bytes(key)).into();
        *mic = lorawan::mic_1_0(&key, Direction::Up, dev_addr, f_cnt, message);
    }

    /// Activates the device with an OTAA join. Tries several times, because a frame can get lost on
    /// a busy machine.
    pub fn join(&mut self) {
        for _ in 0..ATTEMPTS {
            self.tell_time();
            let response = self.stack.join(self.credentials).expect("idle");
            match self.exchange(response) {
                Response::JoinSuccess => return,
                Response::NoJoinAccept => {}
                other => panic!("{other:?} for a join"),
            }
        }
        panic!("the foreign device does not come in");
    }

    /// Sends an uplink. A confirmed uplink is not retransmitted if no acknowledgement arrives.
    pub fn send(&mut self, payload: &[u8], f_port: u8, confirmed: bool) -> UplinkResult {
        self.tell_time();
        let response = self.stack.send(payload, f_port, confirmed).expect("idle");
        let acknowledged = match self.exchange(response) {
            Response::DownlinkReceived(_) => true,
            Response::NoAck | Response::RxComplete => false,
            other => panic!("{other:?} for an uplink"),
        };
        let downlink = self.stack.take_downlink();
        UplinkResult {
            acknowledged,
            downlink: downlink.map(|down| (down.fport, down.data.to_vec())),
        }
    }

    fn now_ms(&self) -> u32 {
        let since_start = self.site.fleet.now().since(clock::Instant::ZERO);
        u32::try_from(since_start.as_millis()).expect("a short test")
    }

    fn tell_time(&mut self) {
        let now_ms = self.now_ms();
        self.stack.get_radio().now_ms = now_ms;
    }

    /// Drives the lora-rs stack through one uplink and its receive windows. Passes frames between
    /// the lora-rs device and the simulated gateway, and fires the device's timers.
    fn exchange(&mut self, mut response: Response) -> Response {
        if let Some((rf, mut frame)) = self.stack.get_radio().transmitted.take() {
            if self.sets_adr_bit {
                self.set_adr_bit(&mut frame);
            }
            transmit(self.site, self.region, &rf, frame);
        }
        let mut due_ms = self.now_ms();
        // The windows go by the times that the stack asks for, also if this thread wakes late.
        let at = |ms: u32| clock::Instant::ZERO + Duration::from_millis(ms.into());
        let mut opened_at = at(due_ms);
        loop {
            match response {
                Response::TimeoutRequest(at_ms) => due_ms = at_ms,
                Response::NoUpdate => {}
                over => return over,
            }
            let tuning = self.stack.get_radio().listening;
            let frame = if tuning.is_some() {
                heard(self.site, self.region, tuning, opened_at..at(due_ms))
            } else {
                opened_at = at(due_ms);
                std::thread::sleep(opened_at.since(self.site.fleet.now()));
                None
            };
            let event = match frame {
                Some(frame) => Event::RadioEvent(RadioEvent::Phy(frame)),
                None => Event::TimeoutFired,
            };
            response = self.stack.handle_event(event).expect("a radio that always works");
        }
    }
}

pub(crate) fn credentials(dev_eui: &str, app_key: &str) -> JoinMode {
    let dev_eui: lorawan::DevEui = dev_eui.parse().expect("an EUI");
    let app_key: lorawan::Key = app_key.parse().expect("a key");
    JoinMode::OTAA {
        deveui: DevEui::from(dev_eui.to_le_bytes()),
        appeui: AppEui::from([0; 8]),
        appkey: AppKey::from(*app_key.expose()),
    }
}

/// Puts a frame on the air, and returns its air time.
pub(crate) fn transmit(site: &Site, region: &Region, rf: &RfConfig, frame: Vec<u8>) -> Duration {
    let airtime = airtime_of(rf, frame.len());
    let frame = OnAir {
        phy_payload: Bytes::from(frame),
        frequency_hz: corrected_hz(region, rf.frequency),
        modulation: modulation(rf),
        inverted_polarity: false,
        eirp_dbm: 14,
        starts_at: site.fleet.now(),
        airtime,
    };
    site.fleet.transmit(frame).expect("the field is there");
    airtime
}

/// Waits for a frame that a radio with this tuning can receive, and that begins in `window`.
pub(crate) fn heard(
    site: &Site,
    region: &Region,
    tuning: Option<RfConfig>,
    window: Range<clock::Instant>,
) -> Option<Vec<u8>> {
    loop {
        let frame = next_receivable(site, region, tuning, window.end)?;
        if window.contains(&frame.starts_at) {
            return Some(frame.phy_payload.to_vec());
        }
    }
}

/// Waits until `deadline` for a frame that a radio with this tuning can receive. If this thread
/// wakes late, the frame may have begun after the deadline.
pub(crate) fn next_receivable(
    site: &Site,
    region: &Region,
    tuning: Option<RfConfig>,
    deadline: clock::Instant,
) -> Option<OnAir> {
    loop {
        let frame = site.radiated(deadline.since(site.fleet.now()))?;
        let tuned = tuning.is_some_and(|rf| {
            corrected_hz(region, rf.frequency) == frame.frequency_hz
                && modulation(&rf) == frame.modulation
        });
        if tuned && frame.inverted_polarity {
            return Some(frame);
        }
    }
}

impl Site {
    /// Waits up to the given time for the gateway to begin transmitting a frame, and returns that
    /// frame.
    fn radiated(&self, within: Duration) -> Option<OnAir> {
        self.next(within, |event| match event {
            FleetEvent::Transmitted { frame, .. } => Some(frame.clone()),
            _ => None,
        })
        .ok()
    }
}
