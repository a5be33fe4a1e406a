//! Decides which class a device is in, and what it hears between its receive windows.
//!
//! A class C device has one receiver: it listens on the channel of its class C multicast group, or
//! without one, with the parameters of RX2. In class B and C, sending, joining and the receive
//! windows come first, and end a reception that is under way.
//!
//! Source: LoRaWAN 1.0.4 §15; Lora-net/LoRaMac-node, `src/mac/LoRaMac.c` (`SwitchClass`).

use clock::Instant;

use crate::air::{OnAir, Signal};
use crate::channel_plan::Tuning;
use crate::config::MulticastClass;
use crate::device::Device;
use crate::effect::{DeviceClass, DeviceStatus, Missed};
use crate::exchange::{Exchange, PendingFrame, Reception, RxSlot};

impl Device {
    /// The class that the device is in now, be it only for a multicast session.
    pub fn class(&self) -> DeviceClass {
        let sessions = || self.groups.running().map(|(_, channel)| channel.class);
        if self.config.class_c || sessions().any(|class| class == MulticastClass::C) {
            DeviceClass::C
        } else if self.is_beacon_locked()
            && (self.ping_periodicity().is_some() || sessions().next().is_some())
        {
            DeviceClass::B
        } else {
            DeviceClass::A
        }
    }

    /// Whether the device can hear a downlink outside [`Self::windows_open_at`].
    pub fn listens_between_windows(&self) -> bool {
        self.session.is_some() && self.class() != DeviceClass::A
    }

    /// Enters or leaves class C. In a LoRaWAN 1.1 session, the next uplinks carry DeviceModeInd.
    pub fn set_class_c(&mut self, class_c: bool) {
        self.config.class_c = class_c;
        self.update_class(Instant::ZERO);
    }

    /// Tells the caller and the network of a change of class.
    ///
    /// * `now`: [`Instant::ZERO`] if unknown, which makes an uplink due at once.
    pub(crate) fn update_class(&mut self, now: Instant) {
        let class = self.class();
        if let Some(session) = self.session.as_mut() {
            session.indicate_mode(class == DeviceClass::C);
        }
        let before = core::mem::replace(&mut self.reported_class, class);
        if before != class {
            self.report(DeviceStatus::Class(class));
            // The network learns of class B only from the ClassB bit of an uplink.
            if [before, class].contains(&DeviceClass::B) && self.config.class_b.is_some() {
                self.schedule_empty_uplink(now);
            }
        }
    }

    pub(crate) fn begin_reception_between_windows(
        &mut self,
        frame: &OnAir,
        signal: Signal,
    ) -> Result<(), Missed> {
        let (tuning, slot) = match self.class() {
            DeviceClass::A => return Err(Missed::NotListening),
            DeviceClass::B => (self.ping_slot_tuning(frame.starts_at), RxSlot::PingSlot),
            DeviceClass::C => (self.class_c_tuning(), RxSlot::ClassC),
        };
        let tuning = tuning.ok_or(Missed::NotListening)?;
        if self.exchange.as_ref().is_some_and(|exchange| needs_radio(exchange, frame)) {
            return Err(Missed::NotListening);
        }
        if self.between_windows.is_some() {
            return Err(Missed::Busy);
        }
        tuning.check(frame)?;
        self.between_windows = Some(Reception { frame: frame.clone(), signal, slot });
        Ok(())
    }

    pub(crate) fn end_reception_between_windows(&mut self, now: Instant) {
        if let Some(reception) = self.between_windows.take_if(|one| one.frame.ends_at() <= now) {
            self.receive(&reception);
        }
    }

    fn class_c_tuning(&self) -> Option<Tuning> {
        let session = self.session.as_ref()?;
        match self.groups.channels().find(|(_, channel)| channel.class == MulticastClass::C) {
            Some((_, channel)) => self.plan.rx2(channel.frequency_hz, channel.data_rate),
            None => self.plan.rx2(session.rx2_hz, session.rx2_dr),
        }
    }
}

fn needs_radio(exchange: &Exchange, frame: &OnAir) -> bool {
    let during = frame.starts_at..frame.ends_at();
    matches!(exchange.pending, PendingFrame::Join { .. })
        || frame.starts_at < exchange.sent_at
        || exchange.is_receiving()
        || exchange.windows_open_at().iter().flatten().any(|at| during.contains(at))
}
