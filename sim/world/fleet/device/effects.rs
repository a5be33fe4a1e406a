//! Records what a simulated device sends and receives, and plans what it does next.

use std::time::Duration;

use bytes::Bytes;
use clock::Instant;
use emulator::{
    AppDownlink, DeviceClass, DeviceEffect, DeviceStatus, OnAir, RejoinType, Sent, Verdict,
};
use lorawan::{DevNonce, Frame, JoinReqType, RELAY_F_PORT, RX2_AFTER_RX1};

use super::{BOOT, PORT, SimDevice};
use crate::marks::Mark;
use crate::oracle::{DeviceFact, Fact, FuotaFact, Judgement, Reading, Rejoin};
use crate::sometimes;
use crate::world::observers::decoder::FrameContent;

/// The place of FCtrl in a data frame, and its ClassB bit.
const F_CTRL: usize = 5;
const CLASS_B: u8 = 0x10;

impl SimDevice {
    /// Returns the next frame that the device wants to send, if any. Also records any other events
    /// that the device reports, such as a received downlink.
    pub(crate) fn poll_frame(&mut self, now: Instant) -> Option<(OnAir, FrameContent)> {
        while let Some(effect) = self.device.poll_effect() {
            match effect {
                DeviceEffect::Transmit { frame, sent } => {
                    let carried = self.carried(sent)?;
                    self.report_sent(sent, &carried, frame.airtime);
                    self.has_told_class_b = matches!(sent, Sent::Data { .. })
                        && frame.phy_payload[F_CTRL] & CLASS_B != 0;
                    if let FrameContent::Data { reading, .. } = &carried
                        && self.has_told_class_b
                    {
                        let fact = DeviceFact::ClassBUplink(reading.into());
                        self.record.observe(Fact::Device(reading.device, fact));
                    }
                    if matches!(sent, Sent::Data { .. }) {
                        self.report_rx1_delay(&frame);
                    }
                    (self.last_sent, self.receiving) = (Some(sent), None);
                    return Some((frame, carried));
                }
                DeviceEffect::Judged(verdict) => self.judged(verdict),
                DeviceEffect::Joined { dev_addr, .. } => {
                    self.record.note(&self.name, &format!("joined as {dev_addr}"));
                    self.joined(now);
                }
                DeviceEffect::JoinFailed => {
                    self.record.note(&self.name, "join failed");
                    self.plan_next(now);
                }
                DeviceEffect::Delivered(down) if self.is_relay() && down.f_port == RELAY_F_PORT => {
                    self.keep_answer(down.payload);
                }
                DeviceEffect::Delivered(down) => self.delivered(now, down),
                DeviceEffect::Multicast { downlink, .. } => self.took_multicast(&downlink),
                DeviceEffect::Image { data, .. } => {
                    let fact = Fact::Fuota(FuotaFact::Image(self.dev_eui(), Some(data)));
                    self.record.fact(&self.name, "has an image", fact);
                }
                DeviceEffect::Status(status) => self.report_status(status),
                DeviceEffect::Done { fcnt, acked, got_downlink: heard } => {
                    self.outcomes.acknowledged += u32::from(acked);
                    self.record.count(|counts| counts.acknowledged += u32::from(acked));
                    let text = format!("done with up {fcnt}: acked {acked}, heard {heard}");
                    self.record.note(&self.name, &text);
                    if !self.is_own_uplink {
                        self.plan_next(now);
                    }
                }
                other @ (DeviceEffect::LinkCheck { .. } | DeviceEffect::Time { .. }) => {
                    self.record.note(&self.name, &format!("{other:?}"));
                }
            }
        }
        None
    }

    fn report_rx1_delay(&mut self, frame: &OnAir) {
        let [_, Some(rx2)] = self.windows_open_at() else { return };
        let delay = rx2.since(frame.ends_at()) - RX2_AFTER_RX1;
        if std::mem::replace(&mut self.rx1_delay, delay) != delay {
            self.record.observe(Fact::Device(self.dev_eui(), DeviceFact::Rx1Delay(delay)));
        }
    }

    fn joined(&mut self, now: Instant) {
        self.outcomes.joined += 1;
        if self.is_relay() {
            self.record.observe(Fact::Device(self.dev_eui(), DeviceFact::RelayJoins));
        }
        if let Some(Sent::Rejoin { rejoin_type, .. }) = self.last_sent {
            return self.record.hit(match rejoin_type {
                RejoinType::Type0 => Mark::RejoinedType0,
                RejoinType::Type1 => Mark::RejoinedType1,
                RejoinType::Type2 => Mark::RejoinedType2,
            });
        }
        self.joining = false;
        if !self.is_probe {
            self.record.joined(self.device.dev_eui());
        }
        self.plan_next(now);
        self.plan_rejoin(now);
    }

    fn delivered(&mut self, now: Instant, down: AppDownlink) {
        let (can, class) = (self.root.capabilities, self.device.class());
        if can.fuota && (200..=202).contains(&down.f_port) {
            let text = format!("took {} on port {}", hex::encode(&down.payload), down.f_port);
            return self.record.note(&self.name, &text);
        }
        self.outcomes.downlinks += 1;
        let has_indicated =
            can.lorawan_1_1 && self.root.personal.is_none() && class == DeviceClass::C;
        sometimes!(self.record, Mark::ModeIndicated, has_indicated && !self.is_in_window);
        sometimes!(self.record, Mark::ItemTakenAlong, class == DeviceClass::B && self.is_in_window);
        // A class C device acknowledges with an uplink of its own.
        if down.confirmed && !self.device.is_busy() && can.class_c {
            self.next = Some(now + self.streams.workload.between(&BOOT));
        }
        let text = format!("took down {}", down.fcnt);
        self.record.arrived(&self.name, &text, self.device.dev_eui(), down.payload);
    }

    fn took_multicast(&self, down: &AppDownlink) {
        let is_class_b = self.device.class() == DeviceClass::B;
        self.record.hit(if is_class_b { Mark::MulticastClassB } else { Mark::MulticastClassC });
        if down.f_port == PORT {
            self.record.count(|counts| counts.multicasts += 1);
        } else {
            self.record.observe(Fact::Fuota(FuotaFact::Fragment(self.dev_eui())));
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are only traced")]
    fn report_status(&self, status: DeviceStatus) {
        self.record.note(&self.name, &format!("{status:?}"));
        match status {
            DeviceStatus::RekeyConfirmed => self.record.hit(Mark::RekeyConfirmed),
            DeviceStatus::ResetConfirmed => self.record.hit(Mark::ResetConfirmed),
            DeviceStatus::BeaconLost => self.record.hit(Mark::BeaconLost),
            DeviceStatus::ImageMicWrong => {
                self.record.observe(Fact::Fuota(FuotaFact::Image(self.dev_eui(), None)));
            }
            _ => {}
        }
    }

    fn judged(&mut self, verdict: Verdict) {
        let judgement = match verdict {
            Verdict::Accepted { .. } => Judgement::Taken,
            Verdict::Replayed { .. } | Verdict::FCntGap { .. } => Judgement::Counter,
            Verdict::Mic => Judgement::Mic,
            Verdict::Malformed(_)
            | Verdict::Unexpected
            | Verdict::OtherAddress(_)
            | Verdict::MulticastRepeated { .. }
            | Verdict::MulticastRefused
            | Verdict::JoinMic
            | Verdict::JoinNonce { .. }
            | Verdict::JoinSettings => Judgement::Other,
        };
        let phy_payload = self.receiving.take().unwrap_or_default();
        let has_no_port = matches!(Frame::parse(&phy_payload),
            Ok(Frame::Data(frame)) if frame.f_port.unwrap_or(0) == 0);
        if self.is_relay() && has_no_port && matches!(verdict, Verdict::Accepted { .. }) {
            self.record.observe(Fact::Device(self.dev_eui(), DeviceFact::RelayAddressed));
        }
        let fact = Fact::Judged { device: self.device.dev_eui(), phy_payload, judgement };
        self.record.fact(&self.name, &format!("judges a frame: {verdict:?}"), fact);
    }

    fn carried(&self, sent: Sent) -> Option<FrameContent> {
        match sent {
            Sent::Join { dev_nonce } => {
                Some(FrameContent::Join { dev_eui: self.device.dev_eui(), dev_nonce, rejoin: None })
            }
            Sent::Rejoin { rejoin_type, rj_count } => {
                let (kind, session) = match rejoin_type {
                    RejoinType::Type0 => (JoinReqType::Rejoin0, self.device.dev_addr()),
                    RejoinType::Type1 => (JoinReqType::Rejoin1, None),
                    RejoinType::Type2 => (JoinReqType::Rejoin2, self.device.dev_addr()),
                };
                let (dev_nonce, rejoin) = (DevNonce(rj_count), Some(Rejoin { kind, session }));
                Some(FrameContent::Join { dev_eui: self.dev_eui(), dev_nonce, rejoin })
            }
            Sent::Data { fcnt, .. } => {
                let uplink = self.sending.as_ref()?;
                let reading = Reading {
                    device: self.device.dev_eui(),
                    dev_addr: self.device.dev_addr()?,
                    f_cnt: fcnt,
                    f_port: uplink.f_port,
                    payload: Bytes::clone(&uplink.payload),
                };
                Some(FrameContent::Data { reading, confirmed: uplink.confirmed })
            }
        }
    }

    fn report_sent(&self, sent: Sent, carried: &FrameContent, airtime: Duration) {
        let attempt = match sent {
            Sent::Join { .. } | Sent::Rejoin { .. } => 1,
            Sent::Data { attempt, .. } => attempt,
        };
        match carried {
            &FrameContent::Join { dev_eui, dev_nonce, rejoin } => {
                let verb = if rejoin.is_some() { "rejoin" } else { "join" };
                let text = format!("asks to {verb}, nonce {}", dev_nonce.0);
                let join_eui = self.root.join_eui;
                let fact = Fact::JoinRequestSent { join_eui, dev_eui, dev_nonce, rejoin };
                self.record.fact(&self.name, &text, fact);
            }
            FrameContent::Data { reading, confirmed } => {
                let airtime_ms = u32::try_from(airtime.as_millis()).unwrap_or(0);
                self.record.count(|counts| {
                    counts.transmissions += 1;
                    counts.airtime_ms = counts.airtime_ms.saturating_add(airtime_ms);
                });
                if attempt == 1 {
                    self.record.count_built(reading);
                }
                let kind = if *confirmed { "confirmed" } else { "unconfirmed" };
                let text = format!("up {} {kind}, attempt {attempt}", reading.f_cnt);
                let fact = Fact::UplinkSent { reading: reading.clone(), confirmed: *confirmed };
                self.record.fact(&self.name, &text, fact);
            }
        }
    }
}
