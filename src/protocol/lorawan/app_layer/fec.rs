//! Forward error correction. The first fragments are the data block itself. Each further one is the
//! XOR of a pseudo-random half of those, so any few more than the block has will do.
//!
//! Source: the annex of TS004; Lora-net/LoRaMac-node, `FragDecoder.c`, for version 1, and
//! Lora-net/SWL2001, `fragmentation_helper_v2.0.0.c`, for version 2.

use planted_bugs::Bug;

use super::package::PackageVersion;

/// The highest number of a fragment, parity included. The field has 14 bits.
pub const FRAGMENTS_MAX: u16 = 0x3FFF;

/// Returns fragment `number`, counted from 1, in at most one pass over `block`. The block is padded
/// with zeros, and must not have more than [`FRAGMENTS_MAX`] fragments.
#[must_use]
pub fn fragment(version: PackageVersion, block: &[u8], size: u8, number: u16) -> Vec<u8> {
    let mut sum = vec![0; size.into()];
    let mut add = |part: &[u8]| sum.iter_mut().zip(part).for_each(|(sum, byte)| *sum ^= byte);
    let mut parts = block.chunks(size.max(1).into());
    let (count, index) = (parts.len(), usize::from(number).saturating_sub(1));
    if index < count {
        add(parts.nth(index).unwrap_or_default());
    } else {
        let first_row = usize::from(!planted_bugs::planted(Bug::FuotaWrongParity));
        let row = parity_row(version, first_row + index - count, count);
        parts.zip(row).filter(|(_, is_set)| *is_set).for_each(|(part, _)| add(part));
    }
    sum
}

/// Returns row `number` of the parity matrix, counted from 1.
fn parity_row(version: PackageVersion, number: usize, columns: usize) -> Vec<bool> {
    let modulus = columns + usize::from(columns.is_power_of_two());
    let mut row = vec![false; columns];
    let (mut prbs, mut left) = (1 + 1001 * number, columns / 2);
    // A register of zeros would stay so for ever.
    while left > 0 && prbs != 0 {
        // A sum and no OR: from row 8,381 on the seed has more than 23 bits.
        prbs = (prbs >> 1) + (((prbs ^ prbs >> 5) & 1) << 22);
        if let Some(is_set) = row.get_mut(prbs % modulus) {
            // Version 1 also counts a column that it draws again.
            left -= usize::from(version == PackageVersion::V1 || !*is_set);
            *is_set = true;
        }
    }
    row
}
