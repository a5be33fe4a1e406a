//! Rebuilds an image from its fragments. A parity fragment is the XOR of about half the uncoded
//! ones, so it is one equation for those that were lost. Gaussian elimination solves for them.
//!
//! As in the source, an uncoded fragment that arrives after a higher number is ignored. Unlike
//! there, the number of lost fragments has no limit.
//!
//! Source: Lora-net/LoRaMac-node, `FragDecoder.c`; for the matrix of version 2, ChirpStack,
//! `lrwn/src/applayer/fragmentation/v2.rs`.

use crate::config::PackageVersion;

/// The XOR of some lost fragments.
#[derive(Clone, Debug)]
struct Equation {
    /// One bit for each place in [`Decoder::lost`].
    unknowns: Vec<u64>,
    sum: Vec<u64>,
}

/// The fragments of one session. They are kept as 64-bit words, which makes XOR fast.
#[derive(Clone, Debug)]
pub(super) struct Decoder {
    version: PackageVersion,
    nb_frag: usize,
    frag_size: usize,
    /// The uncoded fragments up to the highest number seen; empty where lost.
    fragments: Vec<Vec<u64>>,
    /// The places of the lost fragments in `fragments`, rising.
    lost: Vec<usize>,
    /// For each place in `lost`, the equation that has it as its first unknown.
    equations: Vec<Option<Equation>>,
    /// How many fragments have brought new information.
    rank: usize,
    /// How many fragments have arrived until the image was complete, and the number of the last.
    pub(super) received: u16,
    pub(super) last_number: u16,
}

impl Decoder {
    pub(super) fn new(version: PackageVersion, nb_frag: u16, frag_size: u8) -> Self {
        Self {
            version,
            nb_frag: nb_frag.into(),
            frag_size: frag_size.into(),
            fragments: Vec::new(),
            lost: Vec::new(),
            equations: Vec::new(),
            rank: 0,
            received: 0,
            last_number: 0,
        }
    }

    /// How many more fragments the image needs at least.
    pub(super) fn missing(&self) -> usize {
        self.nb_frag - self.rank
    }

    /// How many uncoded fragments were skipped, including those that have been rebuilt.
    pub(super) fn lost(&self) -> usize {
        self.lost.len()
    }

    /// Takes fragment `number`, counted from 1. Returns the padded image if this completes it.
    pub(super) fn add(&mut self, number: u16, data: &[u8]) -> Option<Vec<u8>> {
        let place = usize::from(number).checked_sub(1)?;
        if self.missing() == 0 || data.len() != self.frag_size || place < self.fragments.len() {
            return None;
        }
        (self.received, self.last_number) = (self.received.saturating_add(1), number);
        while self.fragments.len() < place.min(self.nb_frag) {
            self.lost.push(self.fragments.len());
            self.fragments.push(Vec::new());
            self.equations.push(None);
        }
        if place < self.nb_frag {
            self.fragments.push(to_words(data));
            self.rank += 1;
        } else {
            self.add_parity(place - self.nb_frag + 1, to_words(data));
        }
        (self.missing() == 0).then(|| self.solve())
    }

    fn add_parity(&mut self, row_number: usize, mut sum: Vec<u64>) {
        let row = parity_row(self.version, row_number, self.nb_frag);
        for (fragment, _) in self.fragments.iter().zip(&row).filter(|(_, is_part)| **is_part) {
            xor(&mut sum, fragment);
        }
        let mut unknowns = vec![0; self.lost.len().div_ceil(64)];
        for (unknown, place) in self.lost.iter().enumerate() {
            unknowns[unknown / 64] |= u64::from(row[*place]) << (unknown % 64);
        }
        for (unknown, equation) in self.equations.iter_mut().enumerate() {
            if !has_bit(&unknowns, unknown) {
                continue;
            }
            let Some(earlier) = equation else {
                *equation = Some(Equation { unknowns, sum });
                self.rank += 1;
                return;
            };
            xor(&mut unknowns, &earlier.unknowns);
            xor(&mut sum, &earlier.sum);
        }
    }

    /// Substitutes from the last unknown to the first, and frees the fragments.
    fn solve(&mut self) -> Vec<u8> {
        let mut fragments = core::mem::take(&mut self.fragments);
        while let Some(Some(Equation { unknowns, mut sum })) = self.equations.pop() {
            let first = self.equations.len();
            for later in (first + 1..self.lost.len()).filter(|later| has_bit(&unknowns, *later)) {
                xor(&mut sum, &fragments[self.lost[later]]);
            }
            fragments[self.lost[first]] = sum;
        }
        let mut image = Vec::with_capacity(self.nb_frag * self.frag_size + 8);
        for fragment in fragments {
            let end = image.len() + self.frag_size;
            fragment.iter().for_each(|word| image.extend_from_slice(&word.to_le_bytes()));
            image.truncate(end);
        }
        image
    }
}

/// Which uncoded fragments make up the parity fragment `row_number`, counted from 1. Version 1
/// draws `nb_frag / 2` times; version 2 draws until it has that many different ones.
fn parity_row(version: PackageVersion, row_number: usize, nb_frag: usize) -> Vec<bool> {
    let modulus = nb_frag + usize::from(nb_frag.is_power_of_two());
    let (mut row, mut left) = (vec![false; nb_frag], nb_frag / 2);
    let mut prbs23 = 1 + 1_001 * row_number;
    while left > 0 {
        prbs23 = (prbs23 >> 1) + (((prbs23 ^ (prbs23 >> 5)) & 1) << 22);
        if let Some(is_part) = row.get_mut(prbs23 % modulus) {
            left -= usize::from(!*is_part || version == PackageVersion::V1);
            *is_part = true;
        }
    }
    row
}

fn to_words(data: &[u8]) -> Vec<u64> {
    let word = |chunk: &[u8]| {
        let mut bytes = [0; 8];
        bytes[..chunk.len()].copy_from_slice(chunk);
        u64::from_le_bytes(bytes)
    };
    data.chunks(8).map(word).collect()
}

fn has_bit(words: &[u64], bit: usize) -> bool {
    (words[bit / 64] >> (bit % 64)) & 1 == 1
}

fn xor(sum: &mut [u64], other: &[u64]) {
    sum.iter_mut().zip(other).for_each(|(sum, other)| *sum ^= other);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;

    /// The first column of the vectors in ChirpStack's tests: the image is 0, 10, .. 90.
    #[test]
    fn parity_of_another_encoder_replaces_lost_fragments() {
        let image: Vec<u8> = (0..10).map(|place| place * 10).collect();
        for (version, parity) in [
            (PackageVersion::V1, [0x26, 0x54, 0x5C, 0x36, 0x3A, 0x0E, 0x02, 0x1E, 0x1A, 0x22]),
            (PackageVersion::V2, [0x68, 0x54, 0x5C, 0x6C, 0x12, 0x48, 0x1C, 0x58, 0x1A, 0x00]),
        ] {
            let mut decoder = Decoder::new(version, 10, 1);
            let images: Vec<_> = (1..)
                .zip(image.iter().chain(&parity))
                .filter(|(number, _)| ![2, 3, 6, 10].contains(number))
                .filter_map(|(number, byte)| decoder.add(number, &[*byte]))
                .collect();
            assert_eq!(images, [&image[..]], "{version:?}");
        }
    }

    #[test]
    fn a_third_of_the_fragments_can_be_lost() {
        let mut rng = Rng::new([1; 32]);
        for (version, nb_frag) in [(PackageVersion::V1, 256), (PackageVersion::V2, 301)] {
            let image: Vec<u8> = (0..nb_frag * 5).flat_map(|_| rng.u16().to_le_bytes()).collect();
            let parity = (1..300).map(|number| {
                let parts = image.chunks(10).zip(parity_row(version, number, nb_frag.into()));
                parts.filter(|(_, is_part)| *is_part).fold(vec![0; 10], |sum, (part, _)| {
                    sum.iter().zip(part).map(|(sum, byte)| sum ^ byte).collect()
                })
            });
            let mut decoder = Decoder::new(version, nb_frag, 10);
            let rebuilt = (1..)
                .zip(image.chunks(10).map(<[u8]>::to_vec).chain(parity))
                .filter(|_| rng.below(3) > 0)
                .find_map(|(number, data)| decoder.add(number, &data));
            assert_eq!(rebuilt, Some(image));
            assert!(decoder.lost() > 64, "the unknowns span several words");
            assert!(decoder.received < nb_frag + 10);
        }
    }

    #[test]
    fn late_repeated_and_misshapen_fragments_are_ignored() {
        let mut decoder = Decoder::new(PackageVersion::V1, 3, 1);
        for (number, data) in [(2, &[2][..]), (2, &[2]), (1, &[1]), (0, &[0]), (3, &[3, 3])] {
            assert_eq!(decoder.add(number, data), None);
            assert_eq!((decoder.received, decoder.missing()), (1, 2));
        }
    }
}
