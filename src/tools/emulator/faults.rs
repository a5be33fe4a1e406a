//! Deliberate faults of a simulated packet forwarder, and how often they occur.
//!
//! Each downlink consumes three random numbers, even if all fault rates are 0. Faults are drawn
//! from their own random number stream, which nothing else uses. Changing the rate of one fault
//! therefore does not change any other random outcome in the simulation.

use core::ops::Range;

use clock::Duration;
use lorawan::TxStatus;

use crate::rng::Rng;

/// The ID of the random number stream that is reserved for faults.
const STREAM: u64 = 1;

/// Rates of the faults that affect downlinks. By default, there are no faults. Each fault rate is a
/// probability between 0 and 1.
#[derive(Clone, Debug, PartialEq)]
pub struct Faults {
    /// The probability that the TX_ACK for a downlink is lost. Even if the TX_ACK is lost, the
    /// forwarder sends the downlink over the air.
    pub lose_ack: f64,
    /// The probability that the forwarder rejects a downlink with the error `fail_status`.
    pub fail: f64,
    /// The error status that the forwarder reports when an injected fault makes it reject a
    /// downlink.
    pub fail_status: TxStatus,
    /// Each TX_ACK is delayed by a random duration from this range. For a fixed delay, use a range
    /// whose start and end are both that delay.
    pub ack_delay: Range<Duration>,
}

impl Default for Faults {
    fn default() -> Self {
        Self {
            lose_ack: 0.0,
            fail: 0.0,
            fail_status: TxStatus::CollisionPacket,
            ack_delay: Duration::ZERO..Duration::ZERO,
        }
    }
}

/// Decides at random which faults to inject into each downlink, according to the configured fault
/// rates.
#[derive(Clone, Debug)]
pub(crate) struct FaultInjector {
    pub(crate) faults: Faults,
    rng: Rng,
}

/// The faults that affect one downlink and its TX_ACK.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InjectedFaults {
    /// The error status with which the forwarder rejects the downlink, or `None` if no rejection is
    /// injected.
    pub(crate) refused: Option<TxStatus>,
    /// Whether the TX_ACK of the downlink is lost.
    pub(crate) ack_lost: bool,
    /// How long the forwarder delays the TX_ACK.
    pub(crate) ack_delay: Duration,
}

impl FaultInjector {
    pub(crate) fn new(seed: [u8; 32]) -> Self {
        Self { faults: Faults::default(), rng: Rng::stream(seed, STREAM) }
    }

    /// Decides which faults affect the next downlink.
    pub(crate) fn draw(&mut self) -> InjectedFaults {
        let Faults { lose_ack, fail, fail_status, ack_delay } = &self.faults;
        let refused = self.rng.share(*fail).then_some(*fail_status);
        let ack_lost = self.rng.share(*lose_ack);
        let ack_delay = self.rng.between(ack_delay);
        InjectedFaults { refused, ack_lost, ack_delay }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn struck(faults: Faults) -> Vec<InjectedFaults> {
        let mut injector = FaultInjector::new([5; 32]);
        injector.faults = faults;
        (0..20_000).map(|_| injector.draw()).collect()
    }

    #[test]
    fn shares_hold_and_one_does_not_move_the_other() {
        let refusing = Faults { fail: 0.25, ..Faults::default() };
        let ack_delay = Duration::from_millis(10)..Duration::from_millis(20);
        let both = Faults { lose_ack: 0.0025, ack_delay: ack_delay.clone(), ..refusing.clone() };
        let (refusing, both) = (struck(refusing), struck(both));
        let refusals = |blows: &[InjectedFaults]| -> Vec<bool> {
            blows.iter().map(|injected| injected.refused.is_some()).collect()
        };
        assert_eq!(refusals(&refusing), refusals(&both));
        let count = |blows: &[InjectedFaults], is: fn(&InjectedFaults) -> bool| {
            blows.iter().filter(|b| is(b)).count()
        };
        assert!((4_700..5_300).contains(&count(&both, |injected| injected.refused.is_some())));
        assert!((20..90).contains(&count(&both, |injected| injected.ack_lost)), "50 of 20,000");
        assert_eq!(count(&refusing, |injected| injected.ack_lost), 0);
        assert_eq!(count(&refusing, |injected| !injected.ack_delay.is_zero()), 0);
        assert!(both.iter().all(|injected| ack_delay.contains(&injected.ack_delay)));
    }
}
