//! When a LoRaWAN 1.1 device owes a rejoin-request, after ForceRejoinReq or RejoinParamSetupReq.
//!
//! Source: LoRaWAN 1.1 §5.13, §5.14; Lora-net/LoRaMac-node, `src/mac/LoRaMac.c`.

use clock::{Duration, Instant};

use crate::config::RejoinType;

/// What is left to do of a ForceRejoinReq.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ForcedRejoin {
    pub(crate) rejoin_type: RejoinType,
    pub(crate) data_rate: u8,
    pub(crate) due: Instant,
    pub(crate) period: Duration,
    pub(crate) retries_left: u8,
}

#[derive(Clone, Copy, Debug)]
struct PeriodicRejoin {
    due: Instant,
    period: Duration,
    uplinks: u32,
    uplinks_max: u32,
}

/// The rejoin-requests that the network has asked for.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RejoinSchedule {
    pub(crate) forced: Option<ForcedRejoin>,
    periodic: Option<PeriodicRejoin>,
}

impl RejoinSchedule {
    pub(crate) fn set_periodic(&mut self, now: Instant, max_time_n: u8, max_count_n: u8) {
        let (period, uplinks_max) = (Duration::from_secs(1_024 << max_time_n), 16 << max_count_n);
        self.periodic = Some(PeriodicRejoin { due: now + period, period, uplinks: 0, uplinks_max });
    }

    pub(crate) fn count_uplink(&mut self, now: Instant) {
        if let Some(periodic) = &mut self.periodic {
            periodic.uplinks = periodic.uplinks.saturating_add(1);
            if periodic.uplinks >= periodic.uplinks_max {
                periodic.due = periodic.due.min(now);
            }
        }
    }

    pub(crate) fn due(&self) -> Option<Instant> {
        self.forced.map(|one| one.due).into_iter().chain(self.periodic.map(|one| one.due)).min()
    }

    /// Takes a request that is due: its type, and its data rate if the network has named one.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<(RejoinType, Option<u8>)> {
        if let Some(forced) = self.forced.take_if(|forced| forced.due <= now) {
            let again =
                |retries_left| ForcedRejoin { due: now + forced.period, retries_left, ..forced };
            self.forced = forced.retries_left.checked_sub(1).map(again);
            return Some((forced.rejoin_type, Some(forced.data_rate)));
        }
        let periodic = self.periodic.as_mut().filter(|periodic| periodic.due <= now)?;
        (periodic.due, periodic.uplinks) = (now + periodic.period, 0);
        Some((RejoinType::Type0, None))
    }
}
