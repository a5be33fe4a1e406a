//! Processes a frame after a simulated device has finished receiving it. The verdict (the `Judged`
//! effect) comes before the effects of the frame's content.
//!
//! Source: LoRaWAN 1.0.4 and 1.1 §4.3.1.5 (counters); Lora-net/LoRaMac-node, `src/mac/LoRaMac.c`.

use bytes::Bytes;
use clock::Instant;
use lorawan::{DataFrame, Direction, Frame, MAX_FCNT_GAP, MicContext, fcnt_candidates};

use crate::app_layer::Context;
use crate::config::DeviceVersion;
use crate::device::Device;
use crate::effect::{AppDownlink, DeviceEffect, Verdict};
use crate::exchange::{PendingFrame, Reception, RxSlot};

impl Device {
    /// Validates a received frame. If the frame is valid, updates the device's state accordingly.
    /// Returns whether the frame is valid and of the kind that answers the device's uplink.
    pub(crate) fn receive(&mut self, reception: &Reception) -> bool {
        let pending = self.exchange.as_ref().map(|exchange| &exchange.pending);
        let joining = matches!(pending, Some(PendingFrame::Join { .. }));
        let rejoining = matches!(pending, Some(PendingFrame::Rejoin { .. }));
        let outcome = match Frame::parse(&reception.frame.phy_payload) {
            Err(error) => Err(Verdict::Malformed(error)),
            Ok(Frame::JoinAccept(accept)) if reception.slot == RxSlot::Window => {
                self.receive_join_accept(&accept).map(|()| true)
            }
            Ok(Frame::Data(data)) if !joining && data.direction == Direction::Down => {
                self.receive_data(reception, &data).map(|is_unicast| is_unicast && !rejoining)
            }
            Ok(
                Frame::JoinAccept(_)
                | Frame::Data(_)
                | Frame::JoinRequest(_)
                | Frame::Rejoin(_)
                | Frame::Proprietary(_),
            ) => Err(Verdict::Unexpected),
        };
        self.effects.extend(outcome.err().map(DeviceEffect::Judged));
        outcome == Ok(true)
    }

    /// Returns whether the frame is for this device alone.
    fn receive_data(
        &mut self,
        reception: &Reception,
        data: &DataFrame<'_>,
    ) -> Result<bool, Verdict> {
        let group = self.groups.by_id.iter_mut().find(|(_, group)| group.mc_addr == data.dev_addr);
        if let Some((&id, group)) = group {
            let downlink = group.receive(data)?;
            self.effects.push_back(DeviceEffect::Judged(Verdict::Accepted { fcnt: downlink.fcnt }));
            let mc_addr = data.dev_addr;
            self.effects.push_back(DeviceEffect::Multicast { mc_addr, downlink: downlink.clone() });
            self.pass_to_packages(reception.frame.ends_at(), &downlink, Some(id));
            return Ok(false);
        }
        let fcnt = self.verify_unicast(data)?;
        self.effects.push_back(DeviceEffect::Judged(Verdict::Accepted { fcnt }));
        self.take_unicast(reception, data, fcnt);
        Ok(true)
    }

    /// Returns the frame's 32-bit counter.
    fn verify_unicast(&mut self, data: &DataFrame<'_>) -> Result<u32, Verdict> {
        let session = self.session.as_mut().ok_or(Verdict::Unexpected)?;
        if data.dev_addr != session.dev_addr {
            return Err(Verdict::OtherAddress(data.dev_addr));
        }
        let last = *session.fcnt_down_of(data.f_port);
        let candidates = fcnt_candidates(last, data.fcnt).map_err(|_| Verdict::Mic)?;
        // In LoRaWAN 1.1, the MIC of an ACK covers the counter of the latest uplink.
        let [low, high, ..] = session.next_fcnt_up.unwrap_or(0).wrapping_sub(1).to_le_bytes();
        let context =
            MicContext { conf_fcnt: u16::from_le_bytes([low, high]), ..MicContext::default() };
        let verified =
            candidates.into_iter().find(|fcnt| session.ciphers.verify(data, *fcnt, context));
        match (verified, last) {
            (None, _) => Err(Verdict::Mic),
            (Some(fcnt), Some(last)) if fcnt <= last => Err(Verdict::Replayed { fcnt, last }),
            (Some(fcnt), Some(last))
                if self.config.version < DeviceVersion::V1_0_4 && fcnt - last > MAX_FCNT_GAP =>
            {
                Err(Verdict::FCntGap { fcnt, last })
            }
            (Some(fcnt), _) => Ok(fcnt),
        }
    }

    fn take_unicast(&mut self, reception: &Reception, data: &DataFrame<'_>, fcnt: u32) {
        let (now, slot) = (reception.frame.ends_at(), reception.slot);
        let of_relay = self.relay_ciphers(data.f_port);
        let Some(session) = self.session.as_mut() else { return };
        let opened = of_relay.as_ref().unwrap_or(&session.ciphers).open(data, fcnt);
        *session.fcnt_down_of(data.f_port) = Some(fcnt);
        // A class B or C downlink does not show that the network has heard an uplink.
        if slot == RxSlot::Window {
            session.adr_ack_cnt = 0;
            session.sticky.clear();
        }
        session.ack_due = data.confirmed.then_some(data.fcnt);
        if data.confirmed && slot == RxSlot::PingSlot {
            self.schedule_empty_uplink(now);
        }
        if let Some(exchange) = self.exchange.as_mut()
            && let PendingFrame::Data(message) = &exchange.pending
        {
            exchange.acked |= message.confirmed && data.fctrl.ack;
        }
        self.execute_commands(&opened.f_opts, reception);
        match data.f_port {
            Some(0) => self.execute_commands(&opened.payload, reception),
            Some(f_port) => {
                let downlink = AppDownlink {
                    fcnt,
                    f_port,
                    payload: Bytes::from(opened.payload),
                    confirmed: data.confirmed,
                    f_pending: data.fctrl.f_pending,
                };
                self.effects.push_back(DeviceEffect::Delivered(downlink.clone()));
                self.pass_to_packages(now, &downlink, None);
            }
            None => {}
        }
    }

    fn pass_to_packages(&mut self, now: Instant, downlink: &AppDownlink, group_id: Option<u8>) {
        let (Some(config), Some(session)) = (&self.config.app_layer, &self.session) else { return };
        let mut context = Context {
            now,
            group_id,
            config,
            app_key: self.config.activation.app_key_1_1().filter(|_| session.is_1_1()),
            plan: &self.plan,
            clock: &mut self.clock,
            groups: &mut self.groups,
            rng: &mut self.rng,
            effects: &mut self.effects,
            answer: Vec::new(),
            answer_spread: config.answer_delay,
        };
        self.app_layer.handle_downlink(&mut context, downlink);
    }
}
