//! Bounds the MIC checks that the bad frames of gateways can cause.
//!
//! A frame costs one check for each session with its DevAddr. Where a fleet of devices shares an
//! address, one datagram with 255 forged frames would stall the node. Only refused frames use up
//! the budget, and a gateway that has used it up still gets all other addresses checked.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};
use lorawan::{DevAddr, GatewayEui};

use crate::machine::error::UplinkError;
use crate::machine::views::Devices;

/// An address with more sessions than this is crowded. Random addresses are hardly ever shared.
const SESSIONS_FREE: usize = 8;
/// Sessions that one gateway's refused frames may try at crowded addresses in one [`PERIOD`].
const CHECKS_MAX: usize = 4_096;
/// The same for all foreign gateways together, because one sender can use any number of EUIs.
const FOREIGN_CHECKS_MAX: usize = 16 * CHECKS_MAX;
const PERIOD: Duration = Duration::from_secs(1);

pub(super) const fn is_crowded(sessions: usize) -> bool {
    sessions > SESSIONS_FREE
}

/// What has been spent in the current period. The registered gateways, the devices and
/// [`FOREIGN_CHECKS_MAX`] bound its size.
#[derive(Debug, Default)]
pub(crate) struct MicBudget {
    since: Instant,
    spent: BTreeMap<GatewayEui, usize>,
    spent_by_foreign: usize,
    crowded: BTreeSet<DevAddr>,
}

impl MicBudget {
    /// * Errors: [`UplinkError::MicBudget`], if the frame must not be checked.
    pub(crate) fn check(
        &mut self,
        now: Instant,
        devices: &impl Devices,
        gateway: GatewayEui,
        dev_addr: DevAddr,
    ) -> Result<(), UplinkError> {
        if now.since(self.since) >= PERIOD {
            *self = Self { since: now, ..Self::default() };
        }
        let is_spent = self.spent.get(&gateway).is_some_and(|spent| *spent >= CHECKS_MAX)
            || self.spent_by_foreign >= FOREIGN_CHECKS_MAX && devices.is_foreign(gateway);
        if is_spent && self.crowded.contains(&dev_addr) {
            return Err(UplinkError::MicBudget { dev_addr });
        }
        Ok(())
    }

    /// Counts a refused frame.
    pub(super) fn spend(&mut self, devices: &impl Devices, gateway: GatewayEui, dev_addr: DevAddr) {
        let sessions = devices.sessions(dev_addr).len();
        if !is_crowded(sessions) {
            return;
        }
        *self.spent.entry(gateway).or_default() += sessions;
        if devices.is_foreign(gateway) {
            self.spent_by_foreign += sessions;
        }
        self.crowded.insert(dev_addr);
    }
}
