//! Reconstructs frame counters. The device and the server keep 32-bit frame counters, but a frame
//! carries only the low 16 bits.

/// The error for a session whose 32-bit frame counter is exhausted. A frame counter must not wrap
/// around (LoRaWAN 1.0.4 §4.3.1.5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("FCnt {wire} after {last} would pass the end of the 32-bit counter")]
pub struct FCntExhausted {
    /// Highest frame counter accepted so far.
    pub last: u32,
    /// The low 16 bits of the frame counter, as received in the frame.
    pub wire: u16,
}

/// Expands a frame's 16-bit FCnt to two possible 32-bit counters: one if the low 16 bits have not
/// wrapped around, and one if they have. The caller finds the real frame counter by checking which
/// value gives the correct MIC.
///
/// * `last`: highest frame counter accepted so far; `None` before the first frame.
/// * Returns the possible frame counters in ascending order. The first value combines the upper 16
///   bits of `last` with the 16 bits received in the frame. The second value is 65,536 higher. If
///   the verified counter does not exceed the last accepted counter, the frame is a retransmission
///   or a replay. If the second value would overflow a `u32`, both array elements hold the first
///   value.
/// * Errors: [`FCntExhausted`] if a new frame would need a counter above 2^32 - 1.
/// * Source: LoRaWAN 1.0.4 §4.3.1.5.
pub fn fcnt_candidates(last: Option<u32>, wire: u16) -> Result<[u32; 2], FCntExhausted> {
    let base = last.unwrap_or(0) & 0xFFFF_0000;
    let same_half = base | u32::from(wire);
    match (same_half.checked_add(0x1_0000), last) {
        (Some(next_half), _) => Ok([same_half, next_half]),
        (None, Some(last)) if same_half < last => Err(FCntExhausted { last, wire }),
        (None, _) => Ok([same_half, same_half]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_may_lie_in_this_half_or_the_next() {
        assert_eq!(fcnt_candidates(None, 0), Ok([0, 0x1_0000]));
        assert_eq!(fcnt_candidates(None, 0xFFFF), Ok([0xFFFF, 0x1_FFFF]));
        assert_eq!(fcnt_candidates(Some(5), 5), Ok([5, 0x1_0005]));
        assert_eq!(fcnt_candidates(Some(0xFFFF), 0), Ok([0, 0x1_0000]));
        assert_eq!(fcnt_candidates(Some(0x2_FFFE), 1), Ok([0x2_0001, 0x3_0001]));
    }

    #[test]
    fn the_last_half_is_used_to_its_end_and_not_beyond() {
        let last = 0xFFFF_FFF0;
        assert_eq!(fcnt_candidates(Some(last), 0xFFF0), Ok([last, last]));
        assert_eq!(fcnt_candidates(Some(last), 0xFFFF), Ok([u32::MAX, u32::MAX]));
        assert_eq!(fcnt_candidates(Some(last), 0xFFEF), Err(FCntExhausted { last, wire: 0xFFEF }));
        assert_eq!(fcnt_candidates(Some(0xFFFE_FFFF), 0), Ok([0xFFFE_0000, 0xFFFF_0000]));
    }
}
