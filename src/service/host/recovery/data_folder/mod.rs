//! Examines the data folder when a node boots. This module detects whether the node's storage file
//! has been replaced by a copy, such as a file-level backup. The module also verifies that the key
//! files `node.key` and `data.key` have not changed since the previous boot.
//!
//! A Raft member must never forget its votes or the log entries that it has acknowledged. A copy of
//! the storage file lacks any votes and log entries that the member wrote after the copy was made.
//! To detect that the storage file has been copied, the node records the file's inode and creation
//! time ([`FileStamp`]) inside the file, and its last boot beside it. A node that boots from a copy
//! cannot simply resume its role in Raft. The [`crate::recovery::rollback_check`] module decides
//! how a node with a copied storage file can rejoin the cluster.

use bytes::Bytes;
use clock::WallTime;
use cluster::identity::NodeKey;
use minicbor::{Decode, Encode};
use planted_bugs::Bug;
use secrets::{Vault, aad_root, aad_session};
use sha2::{Digest as _, Sha256};
use store::State;
use store::model::Device;

use crate::env::disk::Disk;
use crate::membership::bootstrap::{BootstrapError, Bootstrapped};
use crate::membership::identity::{Identity, decode, encode};
use crate::peer::message::log_state::LogState;
use crate::recovery::stored_log::read_stored_log;
use crate::storage::log_state::log_state_of;
use crate::storage::{Batch, Database, FileStamp, Meta, Op, StorageError};

/// The result of examining the data folder at boot.
pub(crate) struct FolderState {
    /// The cluster and the member that the storage belongs to, or `None` if the storage is new.
    pub(crate) identity: Option<Identity>,
    /// The boot counter: how many times the node has booted, including this time.
    pub(crate) boot: u64,
    pub(crate) log_state: LogState,
    /// Whether the node might have forgotten votes that it cast or log entries that it
    /// acknowledged.
    pub(crate) is_maybe_stale: bool,
}

/// Reads the storage and increments the node's stored boot counter. The counter records how often
/// the node has booted. Its new value is written to disk before the node sends any message.
///
/// * Errors: the storage cannot be read or written.
pub(crate) async fn examine(disk: &dyn Disk) -> Result<FolderState, StorageError> {
    let database = disk.database();
    let (identity, log_state) = (Identity::read(database)?, log_state_of(database)?);
    let last = database.meta(Meta::Boot)?;
    let last = last.and_then(|bytes| Some(u64::from_le_bytes(bytes.as_ref().try_into().ok()?)));
    let boot = last.unwrap_or(0) + 1;
    let is_overwritten = identity.is_some() && database.noted_boot()? >= boot;
    let is_maybe_stale = is_overwritten || identity.is_some() && is_copy(database)?;
    let mut batch = Batch::new().with(save_boot_counter(boot));
    if is_overwritten {
        batch.push(mark_as_copy());
    } else if !is_maybe_stale {
        record_stamp(database)?.into_iter().for_each(|op| batch.push(op));
    }
    disk.commit(batch).await?;
    database.note_boot(boot);
    Ok(FolderState { identity, boot, log_state, is_maybe_stale })
}

/// Returns the storage operation that saves the boot counter.
pub(crate) fn save_boot_counter(boot: u64) -> Op {
    Op::PutMeta { key: Meta::Boot, value: Bytes::copy_from_slice(&boot.to_le_bytes()) }
}

/// Returns a write operation that records the inode and creation time of the storage file. Later
/// boots use the record to detect whether the file has been copied. Returns `None` if the storage
/// backend does not report an inode and a creation time.
///
/// * Errors: the file's metadata cannot be read.
pub(crate) fn record_stamp(database: &Database) -> Result<Option<Op>, StorageError> {
    let stamp = database.stamp()?;
    Ok(stamp.map(|stamp| Op::PutMeta { key: Meta::File, value: encode(&stamp) }))
}

/// Returns a write operation that marks this node's storage file as an old copy. The node performs
/// this write when a peer reports that the node has lost acknowledged data. A node that boots from
/// a file marked as a copy does not take part in Raft right away. It first asks the other members
/// for their last log positions.
pub(crate) const fn mark_as_copy() -> Op {
    Op::PutMeta { key: Meta::File, value: Bytes::new() }
}

/// Returns the log position (term and index) that a candidate must have reached to get this node's
/// vote. A node that resumes from an old copy of its storage file might lack log entries. It
/// therefore compares candidates with this saved position, not just with its own log. Returns
/// `None` if no log position has been saved.
///
/// * Errors: the storage cannot be read.
pub(crate) fn floor_of(database: &Database) -> Result<Option<(u64, u64)>, StorageError> {
    database.meta(Meta::Floor)?.map(|bytes| decode("floor", &bytes)).transpose()
}

/// Returns the time at which the storage file was copied, as estimated from the last timestamp in
/// its replicated state. Returns `None` unless this node has resumed from an old copy of its
/// storage file.
///
/// * Errors: the storage cannot be read.
pub(crate) fn copied_at(database: &Database) -> Result<Option<WallTime>, StorageError> {
    database.meta(Meta::Copied)?.map(|bytes| decode("copied", &bytes)).transpose()
}

/// Returns whether the storage file has been replaced by a copy since the node's last boot. A copy
/// is detected by comparing the file's inode with the inode recorded inside the file. If the file
/// contains no inode record, as in older Tern versions, the function assumes that it is not a copy.
fn is_copy(database: &Database) -> Result<bool, StorageError> {
    let Some(noted) = database.meta(Meta::File)? else { return Ok(false) };
    if planted_bugs::planted(Bug::CopyTrusted) {
        return Ok(false);
    }
    if noted.is_empty() {
        return Ok(true);
    }
    let noted: FileStamp = decode("file", &noted)?;
    Ok(database.stamp()?.is_some_and(|now| now.is_other_than(&noted)))
}

/// Fingerprints of the node's identity key and data encryption key. The node saves the key
/// fingerprints in its storage file, and compares them at boot to detect a replaced key file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct KeyFingerprints {
    /// The public half of the node's identity key.
    #[n(0)]
    node: NodeKey,
    /// A hash of the data encryption key: the first 16 bytes of its SHA-256 digest. The node
    /// encrypts the stored device keys with the data encryption key.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    data: [u8; 16],
}

/// Checks that the node's key files have not changed, by comparing them with the fingerprints in
/// the storage file. At the first boot, this function stores the fingerprints of the keys for later
/// checks.
///
/// * `node`: the public half of the node's identity key.
/// * Errors: [`BootstrapError::ForeignDataKey`], [`BootstrapError::ForeignNodeKey`], or a storage
///   error.
pub(crate) async fn check_keys(
    disk: &dyn Disk,
    node: NodeKey,
    bootstrapped: &Bootstrapped,
) -> Result<(), BootstrapError> {
    let database = disk.database();
    let mut data = [0; 16];
    data.copy_from_slice(&Sha256::digest(&bootstrapped.data_key[..])[..16]);
    let keys = KeyFingerprints { node, data };
    match database.meta(Meta::Keys)? {
        Some(noted) => {
            let noted: KeyFingerprints = decode("keys", &noted)?;
            if noted == keys {
                return Ok(());
            }
            if noted.data != keys.data {
                return Err(BootstrapError::ForeignDataKey);
            }
            // The other members identify this node by its identity key, and would not recognise it
            // under a new key. A changed identity key is therefore an error, unless the cluster has
            // no other voters.
            if !read_stored_log(database)?.voters.iter().eq([&bootstrapped.identity.raft_id]) {
                return Err(BootstrapError::ForeignNodeKey);
            }
            tracing::warn!("node.key is another one than before: the node is alone and goes on");
        }
        // No key fingerprints are stored, because the storage is new or was written by an older
        // Tern version.
        None if !decrypts(&read_stored_log(database)?.state, &bootstrapped.data_key) => {
            return Err(BootstrapError::ForeignDataKey);
        }
        None => {}
    }
    let value = encode(&keys);
    disk.commit(Batch::new().with(Op::PutMeta { key: Meta::Keys, value })).await?;
    Ok(())
}

/// Returns whether `data_key` decrypts the device keys in the replicated state. All device keys are
/// encrypted with the same key, so testing one device is enough.
fn decrypts(state: &State, data_key: &[u8; 32]) -> bool {
    let sealed = |device: &Device| {
        let root = device.keys.as_ref().map(|keys| (aad_root(device.dev_eui), &keys.nwk_key));
        let session = device.sessions.current();
        let session = session.map(|session| (aad_session(device.dev_eui), &session.keys));
        let (aad, sealed) = root.or(session)?;
        Some(Vault::new(sealed.key_id, data_key).open(&aad, sealed).is_some())
    };
    state.devices().find_map(sealed).unwrap_or(true)
}

#[cfg(test)]
mod tests;
