//! Handles sets of enabled channels. This module parses a channel set from a string such as
//! `8-15+65`, and computes the LinkADRReq commands that enable exactly those channels.
//!
//! Source: RP002-1.0.4 §2 (ChMaskCntl of each region), LoRaWAN 1.0.4 §5.3.

use std::collections::BTreeSet;

use crate::region::{ChMaskCntl, Region};

/// Maximum number of channels that LinkADRReq can enable or disable (channel indices 0 to 95).
pub const CHANNEL_COUNT_MAX: u8 = 96;
const TEXT_LEN_MAX: usize = 512;
const BANK: u8 = 16;

/// The errors that can occur when parsing a channel set from a string.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChannelTextError {
    /// A channel number is missing between two separators, or the text is empty.
    #[error("a channel is missing; write `8-15+65`")]
    Empty,
    /// A part of the text is not a channel number.
    #[error("`{0}` is not a channel 0..=95")]
    Number(String),
    /// A range of channels ends before it starts, for example `15-8`.
    #[error("`{first}-{last}` runs backwards")]
    Backwards {
        /// The first channel of the range.
        first: u8,
        /// The last channel of the range.
        last: u8,
    },
    /// The text is too long to be a set of channels.
    #[error("{seen} characters, more than {TEXT_LEN_MAX}")]
    TooLong {
        /// Length of the text in bytes.
        seen: usize,
    },
}

/// Parses a channel set from a string of channel numbers and ranges joined by `+`. The string is
/// allowed to contain spaces. For example, `8-15+65` is the second sub-band of US915.
///
/// * Returns one or more channel indices, each from 0 to 95.
pub fn parse_channels(text: &str) -> Result<BTreeSet<u8>, ChannelTextError> {
    if text.len() > TEXT_LEN_MAX {
        return Err(ChannelTextError::TooLong { seen: text.len() });
    }
    let mut channels = BTreeSet::new();
    for part in text.split('+') {
        let (first, last) = match part.split_once('-') {
            Some((first, last)) => (channel(first)?, channel(last)?),
            None => (channel(part)?, channel(part)?),
        };
        if first > last {
            return Err(ChannelTextError::Backwards { first, last });
        }
        channels.extend(first..=last);
    }
    Ok(channels)
}

fn channel(text: &str) -> Result<u8, ChannelTextError> {
    let text = text.trim();
    if text.is_empty() {
        return Err(ChannelTextError::Empty);
    }
    // Check the digits first, because Rust's `parse` also accepts a sign.
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    match text.parse() {
        Ok(channel) if digits && channel < CHANNEL_COUNT_MAX => Ok(channel),
        _ => Err(ChannelTextError::Number(text.chars().take(8).collect())),
    }
}

/// The ChMask and ChMaskCntl fields of one LinkADRReq.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChannelMask {
    /// ChMask: each bit enables one channel or one group of channels, depending on ChMaskCntl.
    pub ch_mask: u16,
    /// ChMaskCntl, 0..=7: selects which channels the bits of ChMask refer to; see [`ChMaskCntl`].
    pub ch_mask_cntl: u8,
}

/// The error for a ChMaskCntl value that the region does not define. A device would reject the
/// whole block of LinkADRReq commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("ChMaskCntl {ch_mask_cntl} has no meaning in this region")]
pub struct ReservedChMaskCntl {
    /// The ChMaskCntl value that was rejected.
    pub ch_mask_cntl: u8,
}

impl Region {
    /// Applies the channel mask of a LinkADRReq, and returns the resulting set of enabled channels.
    ///
    /// * `enabled`: the enabled channels before the LinkADRReq.
    /// * `defined`: the channels that the device has. The function ignores mask bits for channels
    ///   that the device does not have, although a real device might reject such a mask.
    /// * Errors: [`ReservedChMaskCntl`], when the region does not define the mask's ChMaskCntl.
    pub fn apply_channel_mask(
        &self,
        enabled: &BTreeSet<u8>,
        defined: &BTreeSet<u8>,
        mask: ChannelMask,
    ) -> Result<BTreeSet<u8>, ReservedChMaskCntl> {
        let ChannelMask { ch_mask, ch_mask_cntl } = mask;
        let wide = self.first_wide_channel;
        let bit = |number: u8| number < BANK && ch_mask >> number & 1 == 1;
        // The `decide` closure returns whether the mask enables the given channel. `Some(None)`
        // means that the channel keeps its current state. `None` means that the ChMaskCntl value is
        // reserved in this region.
        let decide = |channel: u8| match self.ch_mask_cntl.get(usize::from(ch_mask_cntl)) {
            Some(ChMaskCntl::Channels { first }) => {
                let number = channel.checked_sub(*first).filter(|number| *number < BANK);
                Some(number.map(bit))
            }
            Some(ChMaskCntl::AllOn) => Some(Some(true)),
            Some(ChMaskCntl::SubBands) if channel < wide => Some(Some(bit(channel / 8))),
            Some(ChMaskCntl::NarrowOn) if channel < wide => Some(Some(true)),
            Some(ChMaskCntl::NarrowOff) if channel < wide => Some(Some(false)),
            Some(ChMaskCntl::SubBands | ChMaskCntl::NarrowOn | ChMaskCntl::NarrowOff) => {
                Some(Some(bit(channel - wide)))
            }
            Some(ChMaskCntl::Reserved) | None => None,
        };
        let mut result = BTreeSet::new();
        for channel in defined {
            let decided = decide(*channel).ok_or(ReservedChMaskCntl { ch_mask_cntl })?;
            if decided.unwrap_or_else(|| enabled.contains(channel)) {
                result.insert(*channel);
            }
        }
        Ok(result)
    }

    /// Computes the shortest list of channel masks that changes a device's enabled channels from
    /// the set `current` to the set `wanted`. Send all returned masks in a single block of
    /// LinkADRReq commands.
    ///
    /// The masks use only ChMaskCntl values that exist in all revisions of the regional parameters.
    /// Each mask either sets a block of sixteen consecutive channels, or switches all 125 kHz
    /// channels on or off at once. The function never uses ChMaskCntl 5, which selects whole
    /// sub-bands.
    ///
    /// * `current`, `wanted`: the enabled channels before and after the LinkADRReq commands.
    ///   `current` and `wanted` must contain only channels that are defined on the device.
    /// * Returns an empty list if no channel needs to change.
    pub fn channel_masks(
        &self,
        current: impl IntoIterator<Item = u8>,
        wanted: impl IntoIterator<Item = u8>,
    ) -> Vec<ChannelMask> {
        let current: BTreeSet<u8> = current.into_iter().collect();
        let wanted: BTreeSet<u8> = wanted.into_iter().collect();
        let mut best = self.bank_masks(&current, &wanted);
        let wide_mask = mask_of(&wanted, self.first_wide_channel);
        for (ch_mask_cntl, meaning) in (0..).zip(&self.ch_mask_cntl) {
            let narrow_on = match meaning {
                ChMaskCntl::NarrowOn => true,
                ChMaskCntl::NarrowOff => false,
                ChMaskCntl::Channels { .. }
                | ChMaskCntl::AllOn
                | ChMaskCntl::SubBands
                | ChMaskCntl::Reserved => continue,
            };
            let narrow = (0..self.first_wide_channel).filter(|_| narrow_on);
            let wide = wanted.range(self.first_wide_channel..).copied();
            let after: BTreeSet<u8> = narrow.chain(wide).collect();
            let mut masks = vec![ChannelMask { ch_mask: wide_mask, ch_mask_cntl }];
            masks.extend(self.bank_masks(&after, &wanted));
            if masks.len() < best.len() {
                best = masks;
            }
        }
        best
    }

    /// Compares the channels in blocks of sixteen, and returns one mask for each block that
    /// differs.
    fn bank_masks(&self, current: &BTreeSet<u8>, wanted: &BTreeSet<u8>) -> Vec<ChannelMask> {
        let mut masks = Vec::new();
        for (ch_mask_cntl, meaning) in (0..).zip(&self.ch_mask_cntl) {
            if let ChMaskCntl::Channels { first } = meaning {
                let ch_mask = mask_of(wanted, *first);
                if ch_mask != mask_of(current, *first) {
                    masks.push(ChannelMask { ch_mask, ch_mask_cntl });
                }
            }
        }
        masks
    }
}

/// Builds the ChMask for sixteen consecutive channels, starting at channel index `first`. Bit 0
/// corresponds to the lowest of the sixteen channels.
fn mask_of(channels: &BTreeSet<u8>, first: u8) -> u16 {
    let bank = channels.range(first..first.saturating_add(BANK));
    bank.fold(0, |mask, channel| mask | 1 << (channel - first))
}
