//! What a node brings along when it gives up its cluster for another one that may serve the same
//! devices: frame counters, nonces and sessions. `apply/cluster/merge.rs` applies them.

use std::collections::{BTreeMap, BTreeSet};

use clock::WallTime;
use lorawan::{DevAddr, DevEui};
use mac::DeviceSession;
use minicbor::{Decode, Encode};

use crate::State;
use crate::model::DeviceKeys;
use crate::state::RetiredFCnts;

/// What the cluster that is given up knows about one DevEUI.
///
/// Applying sees no keys. The proposer therefore replaces each sealed key that this cluster has,
/// too, with this cluster's own sealed bytes: equal bytes then mean equal keys.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MergedDevice {
    /// The device, which need not be registered in either cluster.
    #[n(0)]
    pub dev_eui: DevEui,
    /// The root keys, with the nonces that were used.
    #[n(1)]
    pub keys: Option<DeviceKeys>,
    /// The session in use.
    #[n(2)]
    pub session: Option<DeviceSession>,
    /// The session of the last join-accept, if the device has not used it yet.
    #[n(3)]
    pub pending_session: Option<DeviceSession>,
    /// When the device was last heard.
    #[n(4)]
    pub last_seen_at: Option<WallTime>,
    /// The downlink frame counters of each DevAddr, also of sessions that have ended.
    #[n(5)]
    pub(crate) f_cnts: BTreeMap<DevAddr, RetiredFCnts>,
}

impl State {
    /// Returns what another cluster must learn from this one, for each DevEUI that is or was in
    /// use.
    pub fn devices_to_merge(&self) -> impl Iterator<Item = MergedDevice> {
        let ended = self.retired.keys().map(|(dev_eui, _)| *dev_eui);
        let all: BTreeSet<DevEui> = self.devices.keys().copied().chain(ended).collect();
        all.into_iter().map(|dev_eui| self.device_to_merge(dev_eui))
    }

    /// Returns how many `MergeEvents` commands this cluster has applied.
    pub fn event_merges(&self) -> u64 {
        self.core.event_merges.unwrap_or(0)
    }

    fn device_to_merge(&self, dev_eui: DevEui) -> MergedDevice {
        let addresses = (dev_eui, DevAddr::from_u32(0))..=(dev_eui, DevAddr::from_u32(u32::MAX));
        let ended = self.retired.range(addresses).map(|((_, dev_addr), one)| (*dev_addr, *one));
        let device = self.device(dev_eui);
        let session = device.and_then(|device| device.sessions.current().cloned());
        let pending_session = device.and_then(|device| device.sessions.unused().cloned());
        let live = session.iter().chain(&pending_session);
        let mut f_cnts: BTreeMap<DevAddr, RetiredFCnts> = BTreeMap::new();
        for (dev_addr, one) in live.map(|one| (one.dev_addr, RetiredFCnts::of(one))).chain(ended) {
            // `--end-sessions` sets counters to their maximum so that nothing is sent. That is no
            // reason to silence the other cluster.
            if one.n_next < u32::MAX {
                f_cnts.entry(dev_addr).and_modify(|known| *known = known.max(one)).or_insert(one);
            }
        }
        MergedDevice {
            dev_eui,
            keys: device.and_then(|device| device.keys.clone()),
            session,
            pending_session,
            last_seen_at: device.and_then(|device| device.last_seen_at),
            f_cnts,
        }
    }
}
