//! Uses blocks of LinkADRReq commands to enable and disable the channels of a fixed channel plan.
//!
//! The server normally uses the region's channel mask rules to enable the desired channels with as
//! few LinkADRReq commands as possible. If those LinkADRReq commands do not fit into one downlink,
//! the server uses a separate command for each bank of sixteen channels instead. Each per-bank
//! command is independent of the others, so the commands can be spread over several downlinks. A
//! device older than LoRaWAN 1.0.2 accepts or rejects each LinkADRReq separately. The LinkADRReq
//! commands are ordered so that at least one channel remains enabled after each command. Source:
//! LoRaWAN 1.0.4 §5.3, RP002-1.0.4 §2.5.5.

use std::collections::BTreeSet;

use lorawan::{ChMaskCntl, ChannelMask, Region};

use crate::ChannelSet;
use crate::region::default_channels;

/// Returns at most `masks_max` channel masks that move the set of enabled channels from `current`
/// towards `target`. If more masks are needed, the server sends them after the device has
/// acknowledged the masks returned here.
///
/// * `atomic`: whether the device accepts or rejects consecutive LinkADRReq commands as a unit, as
///   in LoRaWAN 1.0.2 and later.
pub(super) fn masks(
    region: &Region,
    current: ChannelSet,
    target: ChannelSet,
    atomic: bool,
    masks_max: usize,
) -> Vec<ChannelMask> {
    let whole = region.channel_masks(current.iter(), target.iter());
    if atomic && whole.len() <= masks_max {
        return whole;
    }
    let mut banks: Vec<(bool, ChannelMask)> = Vec::new();
    for (ch_mask_cntl, meaning) in (0..).zip(&region.ch_mask_cntl) {
        let ChMaskCntl::Channels { first } = *meaning else { continue };
        let (has, wants) = (current.bank(first / 16), target.bank(first / 16));
        if has != wants {
            let gains = wants & !has != 0;
            banks.push((gains, ChannelMask { ch_mask: wants, ch_mask_cntl }));
        }
    }
    // Enable new channels first, so that the device is never left without a channel.
    banks.sort_by_key(|(gains, _)| !gains);
    banks.into_iter().map(|(_, mask)| mask).take(masks_max).collect()
}

/// Returns a mask that changes nothing. A LinkADRReq cannot do without one.
pub(super) fn unchanged(channels: ChannelSet) -> ChannelMask {
    // In all regions, ChMaskCntl counts the banks from 0.
    let bank = channels.iter().next().unwrap_or(0) / 16;
    ChannelMask { ch_mask: channels.bank(bank), ch_mask_cntl: bank }
}

/// Returns the enabled channels after the device has accepted `mask`. If the mask is not valid in
/// the region, the function returns `channels` unchanged.
pub(super) fn after(region: &Region, channels: ChannelSet, mask: ChannelMask) -> ChannelSet {
    let enabled: BTreeSet<u8> = channels.iter().collect();
    let defined: BTreeSet<u8> = default_channels(region).iter().collect();
    let after = region.apply_channel_mask(&enabled, &defined, mask);
    after.map_or(channels, |after| after.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use lorawan::US915;
    use proptest::prelude::*;

    use super::*;

    fn walk(from: ChannelSet, masks: &[ChannelMask]) -> ChannelSet {
        masks.iter().fold(from, |channels, mask| after(&US915, channels, *mask))
    }

    #[test]
    fn a_device_that_judges_each_mask_gains_before_it_loses() {
        let from: ChannelSet = (0..=7).chain([64]).collect();
        let target: ChannelSet = (16..=23).chain([66]).collect();
        let block = masks(&US915, from, target, false, 5);
        let seen: Vec<u8> = block.iter().map(|mask| mask.ch_mask_cntl).collect();
        assert_eq!(seen, [1, 4, 0]);
        assert_eq!(walk(from, &block), target);
    }

    proptest! {
        #[test]
        fn every_target_is_reached_in_rounds(
            from in prop::collection::btree_set(0_u8..72, 1..72),
            to in prop::collection::btree_set(0_u8..72, 1..72),
            atomic: bool,
            masks_max in 1_usize..=3,
        ) {
            let target: ChannelSet = to.into_iter().collect();
            let mut channels: ChannelSet = from.into_iter().collect();
            let mut rounds = 0;
            while channels != target {
                let block = masks(&US915, channels, target, atomic, masks_max);
                prop_assert!(!block.is_empty() && block.len() <= masks_max);
                channels = walk(channels, &block);
                prop_assert!(!channels.is_empty());
                rounds += 1;
                prop_assert!(rounds <= 5);
            }
        }
    }
}
