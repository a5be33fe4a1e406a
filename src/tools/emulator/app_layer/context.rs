//! What a package works with while it executes the commands of one downlink.

use std::collections::VecDeque;

use clock::{Duration, Instant};
use lorawan::{Aes, Key};

use crate::channel_plan::ChannelPlan;
use crate::config::{AppLayerConfig, PackageVersion};
use crate::effect::{DeviceEffect, DeviceStatus};
use crate::gps_clock::GpsClock;
use crate::multicast::Groups;
use crate::rng::Rng;

/// The CID of PackageVersionReq and its answer in every package.
pub(super) const PACKAGE_VERSION: u8 = 0;

/// The parts of a device that the packages use, and the answer so far.
pub(crate) struct Context<'a> {
    /// The end of the downlink.
    pub(crate) now: Instant,
    /// The McGroupID of a multicast downlink.
    pub(crate) group_id: Option<u8>,
    pub(crate) config: &'a AppLayerConfig,
    /// The AppKey, if the device has joined with LoRaWAN 1.1. It takes the place of GenAppKey.
    pub(crate) app_key: Option<&'a Key>,
    pub(crate) plan: &'a ChannelPlan,
    pub(crate) clock: &'a mut GpsClock,
    pub(crate) groups: &'a mut Groups,
    pub(crate) rng: &'a mut Rng,
    pub(crate) effects: &'a mut VecDeque<DeviceEffect>,
    pub(crate) answer: Vec<u8>,
    /// The longest random delay of the answer.
    pub(crate) answer_spread: Duration,
}

impl Context<'_> {
    pub(super) fn is_v2(&self) -> bool {
        self.config.version == PackageVersion::V2
    }

    pub(super) fn answer_version(&mut self, package_id: u8) {
        self.answer.extend([PACKAGE_VERSION, package_id, if self.is_v2() { 2 } else { 1 }]);
    }

    pub(super) fn report(&mut self, status: DeviceStatus) {
        self.effects.push_back(DeviceEffect::Status(status));
    }

    pub(super) fn root_key(&self) -> &Key {
        self.app_key.unwrap_or(&self.config.gen_app_key)
    }
}

/// Encrypts `start`, padded with zeros to one block.
pub(super) fn derive_key(key: &Key, start: &[u8]) -> Key {
    let mut block = [0; 16];
    block[..start.len()].copy_from_slice(start);
    Key::from_bytes(Aes::new(key).encrypt_block(block))
}

/// The unread part of a payload. Numbers are little-endian.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl Reader<'_> {
    pub(super) fn bytes<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*bytes)
    }

    pub(super) fn u8(&mut self) -> Option<u8> {
        self.bytes().map(u8::from_le_bytes)
    }

    pub(super) fn u16(&mut self) -> Option<u16> {
        self.bytes().map(u16::from_le_bytes)
    }

    pub(super) fn u32(&mut self) -> Option<u32> {
        self.bytes().map(u32::from_le_bytes)
    }
}
