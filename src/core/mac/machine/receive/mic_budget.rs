//! Bounds the MIC checks that one gateway's bad frames can cause.
//!
//! A frame costs one check for each session with its DevAddr. Where a fleet of ABP devices shares
//! an address, one datagram with 255 forged frames would stall the node. Only refused frames use up
//! the budget, and a gateway that has used it up still gets all other addresses checked.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};
use lorawan::{DevAddr, GatewayEui};

use crate::machine::error::UplinkError;

/// An address with more sessions than this is crowded. Random addresses are hardly ever shared.
const SESSIONS_FREE: usize = 8;
/// Sessions that one gateway's refused frames may try at crowded addresses in one [`PERIOD`].
const CHECKS_MAX: usize = 4_096;
const PERIOD: Duration = Duration::from_secs(1);

/// What has been spent in the current period. The registered gateways and devices bound its size.
#[derive(Debug, Default)]
pub(crate) struct MicBudget {
    since: Instant,
    spent: BTreeMap<GatewayEui, usize>,
    crowded: BTreeSet<DevAddr>,
}

impl MicBudget {
    /// * Errors: [`UplinkError::MicBudget`], if the frame must not be checked.
    pub(crate) fn check(
        &mut self,
        now: Instant,
        gateway: GatewayEui,
        dev_addr: DevAddr,
    ) -> Result<(), UplinkError> {
        if now.since(self.since) >= PERIOD {
            *self = Self { since: now, ..Self::default() };
        }
        let is_spent = self.spent.get(&gateway).is_some_and(|spent| *spent >= CHECKS_MAX);
        if is_spent && self.crowded.contains(&dev_addr) {
            return Err(UplinkError::MicBudget { dev_addr });
        }
        Ok(())
    }

    /// Counts a refused frame whose address has this many sessions.
    pub(super) fn spend(&mut self, gateway: GatewayEui, dev_addr: DevAddr, sessions: usize) {
        if sessions > SESSIONS_FREE {
            *self.spent.entry(gateway).or_default() += sessions;
            self.crowded.insert(dev_addr);
        }
    }
}
