//! A simulated device as a relay, and as an end device behind it.

use bytes::Bytes;
use clock::Instant;
use emulator::{AppUplink, OnAir, RXR_DELAY};
use lorawan::{Direction, ForwardUplinkReq, Frame, RELAY_F_PORT};

use super::SimDevice;
use crate::marks::Mark;
use crate::oracle::{DeviceFact, Fact};
use crate::world::fleet::air::AirFrame;

/// What a relay remembers between an end device's frame and the answer to it.
#[derive(Default)]
pub(super) struct Relaying {
    /// The end device that it has forwarded last, and that device's frame.
    forwarded: Option<(usize, OnAir)>,
    /// The answer to repeat for that device.
    answer: Option<Bytes>,
}

impl SimDevice {
    pub(crate) const fn is_relay(&self) -> bool {
        self.root.capabilities.relay
    }

    pub(crate) const fn is_behind_relay(&self) -> bool {
        self.root.capabilities.behind_relay
    }

    /// Forwards a frame that an end device has just ended, or else reports that device. Returns
    /// whether it has forwarded the frame.
    pub(crate) fn forward(
        &mut self,
        now: Instant,
        (place, sender): (usize, &Self),
        heard: &AirFrame,
    ) -> bool {
        if !self.is_idle() || self.joining || !self.device.is_relaying() {
            return false;
        }
        match Frame::parse(&heard.frame.phy_payload) {
            Ok(Frame::JoinRequest(request)) if self.device.admits(&request.fields) => {}
            Ok(Frame::Data(data)) => {
                let (dev_addr, is_trusted) = (data.dev_addr, self.device.trusts(&sender.device));
                let fact = DeviceFact::WakesRelay { dev_addr, is_trusted };
                self.record.observe(Fact::Device(sender.dev_eui(), fact));
                if !is_trusted {
                    self.device.report_end_device(dev_addr);
                    self.report(now, 1.0);
                    return false;
                }
            }
            Ok(_) | Err(_) => return false,
        }
        let Some(dr) = self.device.region().dr_of(heard.frame.modulation, Direction::Up) else {
            return false;
        };
        let request = ForwardUplinkReq {
            dr,
            snr_db: -7,
            rssi_dbm: -118,
            wor_channel: 0,
            frequency_hz: heard.frame.frequency_hz,
            phy_payload: &heard.frame.phy_payload,
        };
        let payload = Bytes::from(request.encode());
        self.record.relayed(&payload, &heard.carried);
        let uplink = AppUplink { f_port: Some(RELAY_F_PORT), payload, ..AppUplink::default() };
        if let Err(error) = self.send(now, uplink) {
            self.record.note(&self.name, &format!("does not forward: {error}"));
            return false;
        }
        self.relaying.forwarded = Some((place, heard.frame.clone()));
        self.is_own_uplink = true;
        true
    }

    /// Keeps what a downlink on FPort 226 has brought.
    pub(super) fn keep_answer(&mut self, answer: Bytes) {
        self.relaying.answer = Some(answer);
    }

    /// Returns an end device, and the frame that this relay will send in its RXR.
    pub(crate) fn take_repeat(&mut self) -> Option<(usize, OnAir)> {
        let phy_payload = self.relaying.answer.take()?;
        let (place, uplink) = self.relaying.forwarded.take()?;
        let region = self.device.region();
        let dr = region.rx1_dr(region.dr_of(uplink.modulation, Direction::Up)?, 0, false)?;
        let (modulation, len) = (region.modulation(dr)?, u8::try_from(phy_payload.len()).ok()?);
        let frame = OnAir {
            phy_payload,
            frequency_hz: uplink.frequency_hz,
            modulation,
            inverted_polarity: true,
            starts_at: uplink.ends_at() + RXR_DELAY,
            airtime: emulator::airtime(modulation, len, false),
            ..uplink
        };
        Some((place, frame))
    }

    /// Gives an end device the frame of its RXR ahead of time. It listens to nothing else, and
    /// handles the frame at its end.
    pub(crate) fn expect_repeat(&mut self, frame: &OnAir, chance: f64) {
        self.hear(frame, chance);
        self.record.hit(Mark::AnsweredThroughRelay);
    }
}
