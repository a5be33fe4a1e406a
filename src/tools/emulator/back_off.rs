//! What a simulated device does when nobody answers it.
//!
//! Source: LoRaWAN 1.0.4 §4.3.1.1 and 1.0.3 §18.4; Lora-net/LoRaMac-node, `LoRaMacAdrCalcNext` in
//! `src/mac/LoRaMacAdr.c`, and `AckTimeoutRetriesProcess` and `AckTimeoutRetriesFinalize` in
//! `src/mac/LoRaMac.c` of version 4.4.

use crate::device::Device;

impl Device {
    /// Lowers the data rate, and at the lowest enables all channels.
    pub(crate) fn back_off(&mut self) {
        let lower = self.lower_data_rate();
        let Some(session) = self.session.as_mut() else { return };
        match lower {
            Some(data_rate) => session.data_rate = data_rate,
            None => {
                session.nb_trans = 1;
                self.plan.switch_all_on();
            }
        }
    }

    /// Follows a transmission of a confirmed uplink that has got no acknowledgement.
    ///
    /// * `len`: length of its FOpts and payload, which the new data rate must carry.
    pub(crate) fn slow_retransmission(&mut self, attempts: u8, attempts_max: u8, len: usize) {
        if attempts >= attempts_max {
            return self.plan.switch_all_on();
        }
        let (region, dwell_time) = (self.config.region, self.uplink_dwell_time());
        let lower = self.lower_data_rate().filter(|dr| {
            attempts.is_multiple_of(2)
                && region
                    .max_payload(*dr, dwell_time)
                    .is_some_and(|max| len <= max.frm_payload.into())
        });
        if let Some((session, data_rate)) = self.session.as_mut().zip(lower) {
            session.data_rate = data_rate;
        }
    }

    fn lower_data_rate(&self) -> Option<u8> {
        let lower = self.session.as_ref()?.data_rate.checked_sub(1)?;
        (lower >= self.min_dr() && self.plan.carries(&self.plan.mask(), lower)).then_some(lower)
    }
}
