//! A class C device listens with the parameters of RX2, except while it sends or joins, and in its
//! receive windows. Those end a reception that is under way.
//!
//! Source: LoRaWAN 1.0.4 §15; Lora-net/LoRaMac-node, `src/mac/LoRaMac.c`.

use clock::Instant;

use crate::air::{OnAir, Signal};
use crate::device::Device;
use crate::effect::Missed;
use crate::exchange::{Exchange, PendingFrame, Reception};
use crate::receive::RxSlot;

impl Device {
    pub(crate) fn begin_class_c_reception(
        &mut self,
        frame: &OnAir,
        signal: Signal,
    ) -> Result<(), Missed> {
        let session = self.session.as_ref().ok_or(Missed::NotListening)?;
        let tuning = self.plan.rx2(session.rx2_hz, session.rx2_dr).ok_or(Missed::NotListening)?;
        if self.exchange.as_ref().is_some_and(|exchange| needs_radio(exchange, frame)) {
            return Err(Missed::NotListening);
        }
        if self.class_c_reception.is_some() {
            return Err(Missed::Busy);
        }
        tuning.check(frame)?;
        self.class_c_reception = Some(Reception { frame: frame.clone(), signal });
        Ok(())
    }

    pub(crate) fn end_class_c_reception(&mut self, now: Instant) {
        if let Some(reception) = self.class_c_reception.take_if(|one| one.frame.ends_at() <= now) {
            self.receive(reception, RxSlot::ClassC);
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
