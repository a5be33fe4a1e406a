//! The frames of a multicast group: their keys, their bytes, and how long they take.
//!
//! Source: LoRaWAN 1.0.4 §10.2.2 and §15.1. They are 1.0 frames for devices of every version.

use bytes::Bytes;
use clock::Duration;
use lorawan::{DataMessage, DevAddr, Direction, EncodeError, FCtrl, Key, Region};
use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

use crate::transition::OVERHEAD_LEN;

/// Time from the commit of a gateway's turn until its frame has begun.
pub const TURN_BEGINS_WITHIN: Duration = Duration::from_secs(2);

/// Time by which the request for a ping slot precedes it. RX1 of an uplink that the server has not
/// seen yet then comes after the slot, so that frame counters go on the air in order.
pub const PING_SLOT_LEAD: Duration = Duration::from_secs(1);

/// The session keys of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MulticastKeys {
    /// McNwkSKey.
    pub nwk_s_key: Key,
    /// McAppSKey.
    pub app_s_key: Key,
}

/// A hash of McAddr and McAppSKey. Groups with the same one have the same key stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct KeyFingerprint(
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub [u8; 32],
);

impl MulticastKeys {
    /// The bytes to seal.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        [*self.nwk_s_key.expose(), *self.app_s_key.expose()].concat()
    }

    /// Reads what [`Self::to_bytes`] has written.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let ([nwk, app], []) = bytes.as_chunks() else { return None };
        Some(Self { nwk_s_key: Key::from_bytes(*nwk), app_s_key: Key::from_bytes(*app) })
    }

    /// Lets `apply`, which has no keys, recognise keys that return.
    #[must_use]
    pub fn fingerprint(&self, mc_addr: DevAddr) -> KeyFingerprint {
        let hash =
            Sha256::new().chain_update(b"tern multicast 1").chain_update(mc_addr.to_le_bytes());
        KeyFingerprint(hash.chain_update(self.app_s_key.expose()).finalize().into())
    }

    /// Builds the PHYPayload of an item. No flag is set, so every node builds the same bytes.
    ///
    /// * Errors: [`EncodeError`] if the payload fits no frame.
    pub fn frame(
        &self,
        mc_addr: DevAddr,
        fcnt: u32,
        f_port: u8,
        payload: &[u8],
    ) -> Result<Bytes, EncodeError> {
        let message = DataMessage {
            direction: Direction::Down,
            confirmed: false,
            dev_addr: mc_addr,
            fctrl: FCtrl::default(),
            fcnt,
            f_opts: &[],
            f_port: Some(f_port),
            payload,
        };
        Ok(message.encode_1_0(&(&self.nwk_s_key).into(), &(&self.app_s_key).into())?.into())
    }
}

/// Where and when the members of a group listen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct MulticastChannel {
    /// Name of the region, like `EU868`.
    #[n(0)]
    pub region: String,
    /// Data rate index.
    #[n(1)]
    pub dr: u8,
    /// 0 for the region's: that of RX2 in class C, those of the ping slots in class B.
    #[n(2)]
    pub frequency_hz: u32,
    /// 0..=7 in class B; `None` in class C.
    #[n(3)]
    pub ping_slot_periodicity: Option<u8>,
}

impl MulticastChannel {
    /// The region's table.
    #[must_use]
    pub fn region_table(&self) -> Option<&'static Region> {
        Region::from_name(&self.region).ok()
    }

    /// The frequency in the beacon period that begins at `beacon_time`.
    #[must_use]
    pub fn frequency_at(&self, mc_addr: DevAddr, beacon_time: u32) -> Option<u32> {
        Some(match (self.frequency_hz, self.ping_slot_periodicity) {
            (0, None) => self.region_table()?.rx2_frequency_hz,
            (0, Some(_)) => self.region_table()?.ping_slot_frequency(mc_addr, beacon_time),
            (frequency_hz, _) => frequency_hz,
        })
    }

    /// The longest FRMPayload in bytes; `None` if the region allows no such downlink.
    #[must_use]
    pub fn max_payload(&self, dwell_time: bool) -> Option<u8> {
        let region = self.region_table()?;
        let is_allowed = region.allows_downlink(self.frequency_at(DevAddr::default(), 0)?, self.dr);
        region.max_payload(self.dr, dwell_time).filter(|_| is_allowed).map(|max| max.frm_payload)
    }

    /// Time on air of an FRMPayload of `len` bytes.
    #[must_use]
    pub fn airtime(&self, len: usize) -> Duration {
        let modulation = self.region_table().and_then(|region| region.modulation(self.dr));
        let len = u8::try_from(len + OVERHEAD_LEN).unwrap_or(u8::MAX);
        modulation.map_or(Duration::ZERO, |modulation| lorawan::airtime(modulation, len, false))
    }

    /// The mean time from one gateway's turn to the next, while the duty cycle has room.
    #[must_use]
    pub fn turn_time(&self, len: usize) -> Duration {
        let busy = TURN_BEGINS_WITHIN + self.airtime(len);
        let Some(periodicity) = self.ping_slot_periodicity else { return busy };
        // Slots are 0.96 s × 2^n apart, and 1 s × 2^n with the beacon's share of the time.
        let period = 1_u64 << periodicity.min(7);
        let busy_ms = u64::try_from((busy + PING_SLOT_LEAD / 2).as_millis()).unwrap_or(0);
        Duration::from_secs(busy_ms.div_ceil(960 * period) * period)
    }
}
