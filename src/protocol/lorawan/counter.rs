//! The microsecond counter of a gateway's concentrator. A network server sees the concentrator's
//! counter only in uplinks, which arrive with some delay.
//!
//! The concentrator's counter is 32 bits wide and wraps around every 71.6 minutes. The
//! concentrator's counter restarts from 0 whenever the packet forwarder starts. Source:
//! Lora-net/lora_gateway, libloragw/src/loragw_hal.c, `lgw_start`; Lora-net/sx1302_hal,
//! libloragw/src/loragw_sx1302.c.

use clock::Instant;

/// Maximum expected jitter in the delay between gateway and server, in microseconds. If the
/// concentrator's counter is more than one second behind its expected value, the concentrator might
/// have restarted.
const JITTER_US: u32 = 1_000_000;

/// The concentrator's timestamp for an uplink, paired with the time at which that uplink reached
/// the server. The concentrator takes this timestamp when it finishes receiving the uplink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CounterSample {
    /// Value of the concentrator's counter (`tmst`), in microseconds.
    pub tmst: u32,
    /// Time at which the server received the uplink, on the server's monotonic clock.
    pub at: Instant,
}

impl CounterSample {
    /// Returns whether the concentrator has restarted between two uplinks. The caller can pass the
    /// two uplinks in either order.
    ///
    /// A restart resets the concentrator's counter to 0. If the concentrator restarts between two
    /// uplinks, the second uplink's `tmst` is therefore lower than expected. However, a network
    /// delay has the same symptom: the uplink arrives late, so the server expects a higher `tmst`
    /// than the uplink carries. To tell a restart from a network delay, the function treats `tmst`
    /// as the concentrator's uptime. The function reports a restart only if the second uplink's
    /// `tmst` is small enough for the concentrator to have booted after the first uplink. For
    /// example, if two uplinks arrive 10 s apart, a concentrator that restarted between them has
    /// been up for at most 10 s. A counter wraparound is not reported as a restart.
    #[must_use]
    pub fn is_across_restart(self, other: Self) -> bool {
        let (first, last) = if self.at <= other.at { (self, other) } else { (other, self) };
        let elapsed = last.at.since(first.at).as_micros();
        let elapsed_wrapped = u32::try_from(elapsed % (1 << 32)).unwrap_or(u32::MAX);
        let expected = first.tmst.wrapping_add(elapsed_wrapped);
        let lag = expected.wrapping_sub(last.tmst);
        let lags = lag > JITTER_US && lag < 0_u32.wrapping_sub(JITTER_US);
        lags && u128::from(last.tmst) <= elapsed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(at_ms: u64, tmst: u32) -> CounterSample {
        CounterSample { tmst, at: Instant::from_millis(at_ms) }
    }

    #[test]
    fn a_counter_restart_differs_from_a_wrap_and_from_a_late_uplink() {
        let hour = 3_600_000_000_u32;
        let before = sample(100_000, hour);
        let table = [
            (sample(110_000, hour + 10_000_000), false, "it has gone on"),
            (sample(110_000, hour + 9_100_000), false, "a little late"),
            (sample(110_000, hour + 2_000_000), false, "8 s late"),
            (sample(110_000, 3_000_000), true, "restarted 3 s ago"),
            (sample(110_000, 0), true, "restarted just now"),
            (sample(110_000, 11_000_000), false, "no restart can have been before the first one"),
            (sample(3_600_000, 2_000_000), true, "restarted an hour later"),
        ];
        for (after, expected, why) in table {
            assert_eq!(before.is_across_restart(after), expected, "{why}");
            assert_eq!(after.is_across_restart(before), expected, "{why}, the other way round");
        }
        let wrapping = sample(100_000, u32::MAX - 500_000);
        assert!(!wrapping.is_across_restart(sample(102_000, 1_500_000)), "a wrap is no restart");
        assert!(!wrapping.is_across_restart(sample(102_000, 900_000)), "nor is one a little late");
    }
}
