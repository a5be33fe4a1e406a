//! Uses a gateway's TX_ACK messages to work out the transmit power levels that its radio supports.
//!
//! A packet forwarder has a table of transmit powers, and the protocol offers no way to read this
//! table. If the requested power is not in the table, an SX1301 packet forwarder rejects the frame
//! with TX_POWER (Lora-net/packet_forwarder, lora_pkt_fwd.c). An SX1302 packet forwarder instead
//! falls back to the closest lower power in its table, and adds a warning to its TX_ACK
//! (Lora-net/sx1302_hal, packet_forwarder/src/lora_pkt_fwd.c). A gateway's transmit power table
//! goes up to 20 or 27 dBm, and does not include every value.

use std::collections::BTreeSet;

/// The transmit powers in Semtech's tables, in dBm (`global_conf.json` of packet_forwarder). Most
/// gateways are likely to support Semtech's default transmit powers. When a gateway rejects a
/// transmit power, the server therefore retries with the lower powers in this table, from highest
/// to lowest. The server tries a power outside this table only if the gateway has accepted it
/// before, or if the table is exhausted. Each retry takes a round trip to the gateway, so only a
/// few retries fit in before the device's receive window opens.
const REFERENCE_DBM: [i8; 16] = [-6, -3, 0, 3, 6, 10, 11, 12, 13, 14, 16, 20, 23, 25, 26, 27];

/// The transmit power levels that one gateway has accepted or rejected, in dBm at its antenna
/// connector.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TxPowers {
    accepted: BTreeSet<i8>,
    refused: BTreeSet<i8>,
}

impl TxPowers {
    /// Records that the gateway accepted a downlink with the requested transmit power
    /// (`requested`). The gateway might have transmitted at a lower power, because some gateways
    /// round the requested power down to a supported level.
    pub(crate) fn accept(&mut self, requested: i8) {
        self.refused.remove(&requested);
        self.accepted.insert(requested);
    }

    /// Records that the gateway rejected the requested transmit power as unsupported.
    pub(crate) fn refuse(&mut self, requested: i8) {
        self.accepted.remove(&requested);
        self.refused.insert(requested);
    }

    /// Chooses the transmit power to request from the gateway. The function returns the desired
    /// power, or a lower power if the gateway has previously rejected the desired one. If no lower
    /// transmit power is left to try, the function falls back to the desired power, despite the
    /// earlier rejection.
    pub(crate) fn choose(&self, wanted: i8) -> i8 {
        if self.refused.contains(&wanted) { self.highest(wanted).unwrap_or(wanted) } else { wanted }
    }

    /// Returns a lower transmit power to retry with, or `None` if none is left to try. `requested`
    /// is the power that the gateway has just rejected.
    ///
    /// * `once`: `true` if there is time to retry the downlink only once. With only one retry left,
    ///   the safest choice is a power below `requested` that has worked before, so the function
    ///   prefers it.
    pub(crate) fn next(&self, requested: i8, once: bool) -> Option<i8> {
        let known = self.accepted.range(..requested).next_back().copied().filter(|_| once);
        known.or_else(|| self.highest(requested.checked_sub(1)?))
    }

    fn highest(&self, limit: i8) -> Option<i8> {
        let fits = |power: &i8| *power <= limit && !self.refused.contains(power);
        let known = self.accepted.iter().copied().chain(REFERENCE_DBM).filter(fits).max();
        known.or_else(|| (REFERENCE_DBM[0]..=limit).rev().find(fits))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Requests successively lower transmit powers from a simulated radio until a request is
    /// accepted. The radio supports only the powers in `table`.
    fn settle(powers: &mut TxPowers, table: &[i8], wanted: i8) -> Option<i8> {
        let mut requested = powers.choose(wanted);
        while !table.contains(&requested) {
            powers.refuse(requested);
            requested = powers.next(requested, false)?;
        }
        powers.accept(requested);
        Some(requested)
    }

    #[test]
    fn the_highest_power_that_works_is_found_and_remembered() {
        let table = [-6, -3, 0, 3, 6, 10, 11, 12, 13, 14, 16, 20, 23, 25, 26, 27];
        let mut powers = TxPowers::default();
        assert_eq!(settle(&mut powers, &table, 16), Some(16));
        assert_eq!(settle(&mut powers, &table, 29), Some(27), "not 16, which it accepted before");
        assert_eq!((powers.choose(29), powers.choose(24)), (27, 24));
        assert_eq!(powers.refused.len(), 1, "one refusal was enough");
        assert_eq!(settle(&mut powers, &table, 24), Some(23));
        assert_eq!(powers.next(26, true), Some(23), "no time to find out about 25");
        assert_eq!(
            settle(&mut TxPowers::default(), &[], 14),
            None,
            "a radio that accepts no power"
        );
        let mut powers = TxPowers::default();
        let found = [(); 2].map(|()| settle(&mut powers, &[5], 14));
        assert_eq!(found, [None, Some(5)], "an unusual power is found with the second frame");
    }
}
