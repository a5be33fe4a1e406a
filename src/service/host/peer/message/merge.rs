//! The messages with which a node merges its data into another cluster: see
//! [`crate::recovery::merge`].

use clock::WallTime;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};
use store::{Event, EventRecord, MergedDevice};

/// One step of a merge.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub(crate) enum MergeRequest {
    /// Asks which events the cluster has.
    #[n(0)]
    Fingerprints {
        /// Sequence number of the first event that is meant.
        #[n(0)]
        from: u64,
    },
    /// Asks the cluster to merge frame counters, nonces and sessions.
    #[n(1)]
    Devices {
        #[n(0)]
        data_key: DataKey,
        #[n(1)]
        devices: Vec<MergedDevice>,
    },
    /// Asks the cluster to append events.
    #[n(2)]
    Events {
        /// [`FingerprintPage::merges`] when the sender found these events missing.
        #[n(0)]
        merges: u64,
        /// Whether the cluster also takes events of devices that it does not know.
        #[n(1)]
        is_related: bool,
        #[n(2)]
        records: Vec<EventRecord>,
    },
    /// Asks the cluster to merge the frame counters of multicast groups.
    #[n(3)]
    MulticastFCnts(#[n(0)] Vec<(store::multicast::KeyFingerprint, u32)>),
    /// The keys and values of what a removed member still buffers: see
    /// [`crate::recovery::after_removal`].
    #[n(4)]
    Buffered(#[n(0)] Vec<(ByteVec, ByteVec)>),
}

/// The key that opens the sender's sealed keys.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub(crate) struct DataKey(
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) [u8; 32],
);

impl core::fmt::Debug for DataKey {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("DataKey(..)")
    }
}

/// Identifies an event across clusters. The id of an uplink cannot, because it depends on the
/// cluster that has accepted the frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct Fingerprint {
    #[n(0)]
    pub(crate) hash: u64,
    #[n(1)]
    pub(crate) time: WallTime,
}

impl Fingerprint {
    pub(crate) fn of(record: &EventRecord) -> Self {
        let mut hasher = Sha256::new_with_prefix(record.device.dev_eui.to_be_bytes());
        if let Event::Up(up) = &record.event {
            hasher.update(up.dev_addr.to_u32().to_be_bytes());
            hasher.update(up.f_cnt.to_be_bytes());
            hasher.update([up.f_port.unwrap_or(0)]);
            hasher.update(&up.data);
        } else {
            hasher.update(record.id.0);
        }
        let mut hash = [0; 8];
        hash.copy_from_slice(&hasher.finalize()[..8]);
        Self { hash: u64::from_be_bytes(hash), time: record.time }
    }
}

/// The fingerprints of consecutive events of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FingerprintPage {
    /// [`store::State::event_merges`].
    #[n(0)]
    pub(crate) merges: u64,
    /// Sequence numbers of the cluster's oldest event, and of the next one that it will write.
    #[n(1)]
    pub(crate) bounds: (u64, u64),
    #[n(2)]
    pub(crate) fingerprints: Vec<Fingerprint>,
    /// The sequence number with which the next page begins.
    #[n(3)]
    pub(crate) until: u64,
}
