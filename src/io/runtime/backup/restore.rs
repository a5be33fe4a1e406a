//! Verifies backups, and restores a backup into an empty data folder. A node that boots from a
//! restored data folder starts a new cluster with the data from the backup.
//!
//! The restore builds the new database in a temporary subfolder of the data folder. The database
//! stays in the temporary subfolder until the database is complete. An interrupted restore can
//! simply be run again.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eventual_store::{Row, TableId};
use futures_util::future::LocalBoxFuture;
use host::env::world::{StateFile, World};
use host::recovery::new_cluster::NewClusterBatches;
use host::recovery::parent_cluster::{FoundNode, find_member};
use host::storage::{Batch, Database, Folder, Op, StorageError};
use secrets::Secret;
use settings::Family;
use store::{Id, Renewal, Renewed, SAVED_AGE_MAX, SnapshotBuilder, State, Usage};

use super::BackupError;
use super::file::{Chunk, HistoryGaps, Metadata, Reader};
use super::history::Waiting;
use super::secrets::Secrets;
use crate::data_folder::DataFolder;
use crate::start::cookie_key;
use crate::world::{RealWorld, random_bytes};

/// How far in the future a backup's timestamp is allowed to be, according to this machine's clock.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(3_600);
/// The temporary subfolder of the data folder in which a restore builds the new database.
const BUILDING: &str = "restore.new";

/// A backup file that is open for reading.
pub type Backup = Reader<BufReader<File>>;

/// Statistics collected while reading the event records of a backup.
#[derive(Debug, Default)]
struct EventStats {
    /// The sequence number of the first event.
    oldest: Option<u64>,
    usage: Usage,
    count: u64,
    /// The latest unbroken run of event sequence numbers read from the backup. The range is
    /// half-open.
    whole: Option<(u64, u64)>,
}

/// What a backup has of the history.
#[derive(Debug, Default)]
pub struct HistoryStats {
    /// Number of rows: frames, sums and notes.
    pub rows: u64,
    /// What they may lack.
    pub gaps: HistoryGaps,
}

/// A summary of a backup that has been fully read and verified.
#[derive(Debug)]
pub struct Verified {
    /// The metadata of the backup.
    pub metadata: Metadata,
    /// Length of the file in bytes.
    pub bytes: u64,
    /// Number of events in the backup.
    pub events: u64,
    /// What it has of the history.
    pub history: HistoryStats,
}

/// Options for the restore of a backup.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestoreOptions {
    /// Whether all devices must activate again.
    pub end_sessions: bool,
    /// Whether to restore the backup even if a node of the old cluster is running.
    pub even_if_parent_runs: bool,
}

/// The result of a restore.
#[derive(Debug)]
pub struct Restored {
    /// Identifier of the new cluster.
    pub cluster: Id,
    /// The changes that the restore made to the backed-up state.
    pub renewed: Renewed,
    /// True if the devices' uplink rates cannot be estimated, because the backup contains no uplink
    /// events.
    pub is_rate_unknown: bool,
    /// What the backup had of the history.
    pub history: HistoryStats,
}

/// Opens a backup file.
///
/// * Errors: [`BackupError`].
pub fn open(path: &Path) -> Result<Backup, BackupError> {
    Reader::open(BufReader::with_capacity(1 << 20, File::open(path)?))
}

/// Reads a complete backup, and checks everything in it except the encrypted keys.
///
/// * `progress`: receives the number of bytes that were read so far.
/// * Errors: [`BackupError`].
pub fn verify(mut backup: Backup, progress: impl FnMut(u64)) -> Result<Verified, BackupError> {
    let (state, events, history) = read(&mut backup, |_| Ok(()), |_, _| Ok(()), progress)?;
    if state.cluster().is_none() {
        return Err(BackupError::Refused("this backup belongs to no cluster".to_owned()));
    }
    let (about, bytes) = (backup.metadata().clone(), backup.position());
    Ok(Verified { metadata: about, bytes, events: events.count, history })
}

/// Reads all chunks of a backup file.
///
/// * `keep`: a callback that stores each batch of records from the backup's event log.
/// * `keep_history`: the same for the rows of the history.
fn read(
    backup: &mut Backup,
    mut keep: impl FnMut(Vec<(u64, Vec<u8>)>) -> Result<(), BackupError>,
    mut keep_history: impl FnMut(TableId, &[Row]) -> std::io::Result<()>,
    mut progress: impl FnMut(u64),
) -> Result<(State, EventStats, HistoryStats), BackupError> {
    let mut history = HistoryStats::default();
    let (mut builder, mut events) = (SnapshotBuilder::new(), EventStats::default());
    while let Some(chunk) = backup.next_chunk()? {
        match chunk {
            Chunk::State(chunk) => builder.feed(&chunk)?,
            Chunk::Events(some) => {
                for (sequence, record) in &some {
                    events.take(*sequence, record, backup.position())?;
                }
                keep(some)?;
            }
            Chunk::History(table, rows) => {
                history.rows += rows.len() as u64;
                keep_history(table, &rows)?;
            }
            Chunk::HistoryGaps(gaps) => history.gaps = gaps,
        }
        progress(backup.position());
    }
    Ok((builder.finish()?, events, history))
}

impl EventStats {
    fn take(&mut self, sequence: u64, record: &[u8], at: u64) -> Result<(), BackupError> {
        let damaged = |what: String| BackupError::Damaged { at, what };
        let decoded =
            store::decode_event_record(record).map_err(|error| damaged(error.to_string()))?;
        let is_above = self.whole.is_none_or(|(_, next)| sequence >= next);
        if decoded.sequence != sequence || !is_above {
            return Err(damaged(format!("event {sequence} is out of place")));
        }
        self.usage.note(&decoded);
        self.count += 1;
        self.oldest.get_or_insert(sequence);
        let from =
            self.whole.filter(|(_, next)| *next == sequence).map_or(sequence, |(from, _)| from);
        self.whole = Some((from, sequence + 1));
        Ok(())
    }

    /// Returns the first sequence number after the last gap that the node had yet to fill.
    fn complete_from(&self, state: &State, about: &Metadata) -> u64 {
        let next = state.next_event();
        let from = self.whole.filter(|(_, end)| *end == next).map_or(next, |(from, _)| from);
        // The gaps between spared events are meant, and so is that of a lost event.
        self.oldest.filter(|_| about.has_all_events || from <= state.first_event()).unwrap_or(from)
    }
}

/// Restores a backup into an empty data folder.
///
/// * `now`: time since 1970 on this machine's clock.
/// * `progress`: receives the number of bytes that were read so far.
/// * Errors: [`BackupError`]. After an error, the data folder still contains no database, so the
///   restore can be retried.
pub fn restore<'a>(
    backup: Backup,
    passphrase: &'a Secret,
    data: &'a Path,
    choice: RestoreOptions,
    now: Duration,
    progress: &'a mut dyn FnMut(u64),
) -> LocalBoxFuture<'a, Result<Restored, BackupError>> {
    Box::pin(restore_into(backup, passphrase, data, choice, now, progress))
}

async fn restore_into(
    mut backup: Backup,
    passphrase: &Secret,
    data: &Path,
    choice: RestoreOptions,
    now: Duration,
    progress: impl FnMut(u64),
) -> Result<Restored, BackupError> {
    let about = backup.metadata().clone();
    let elapsed = age(&about, now, choice)?;
    let secrets = about.secrets.open(passphrase)?;
    let refused = |error: &dyn core::fmt::Display| BackupError::Refused(error.to_string());
    let folder = DataFolder::open(data).map_err(|error| refused(&error))?;
    // The lock prevents a node from starting in the data folder during the restore.
    let _lock = Folder::open(folder.path())?;
    if folder.has_data() {
        return Err(BackupError::Refused(format!(
            "the data folder {} has data already: name an empty one with --data DIR",
            folder.path().display()
        )));
    }
    if !choice.even_if_parent_runs {
        check_no_parent(&about, &secrets).await?;
    }
    let building = folder.path().join(BUILDING);
    if building.exists() {
        fs::remove_dir_all(&building)?;
    }
    let database = Database::open_folder(&building)?;
    let cluster = new_id();
    let mut waiting = Waiting::create(&building, cluster)?;
    let (mut state, events, history) = read(
        &mut backup,
        |events| store_events(&database, events),
        |table, rows| waiting.add(table, rows),
        progress,
    )?;
    let is_rate_unknown = events.usage.is_empty();
    let renewal = Renewal {
        cluster,
        elapsed,
        first_event: events.complete_from(&state, &about),
        usage: events.usage,
        log_end: state.applied_index(),
        end_sessions: choice.end_sessions,
    };
    let renewed = state.renew(&renewal);
    let renewed = renewed.ok_or_else(|| refused(&"this backup belongs to no cluster"))?;
    let new_events =
        renewed.events.iter().map(|record| (record.sequence, store::encode_event_record(record)));
    store_events(&database, new_events.collect())?;
    for batch in NewClusterBatches::new(&database, &state)? {
        database.commit_one(batch)?;
    }
    drop(database);
    folder.write_state_file(StateFile::DataKey, Some(&secrets.data_key[..]))?;
    folder.write_state_file(StateFile::Intent, None)?;
    folder.store_cookie(&secrets.cookie)?;
    folder.forget_password();
    if history.rows > 0 {
        waiting.finish(&building, folder.path())?;
    }
    folder.adopt_storage(&building)?;
    Ok(Restored { cluster, renewed, is_rate_unknown, history })
}

/// Returns the age of a backup.
///
/// * Errors: the backup is too old, or its timestamp is in the future.
fn age(about: &Metadata, now: Duration, choice: RestoreOptions) -> Result<Duration, BackupError> {
    let taken_at = Duration::from_micros(u64::try_from(about.taken_at).unwrap_or(0));
    if taken_at > now + CLOCK_SKEW_MAX && !choice.end_sessions {
        let text = "this backup was made in the future, by the clock of this machine. If this \
                    clock is wrong, set it. If the clock of the old node was wrong, the age of \
                    the backup is unknown: add --end-sessions, so that devices join again";
        return Err(BackupError::Refused(text.to_owned()));
    }
    let age = now.saturating_sub(taken_at);
    if age > SAVED_AGE_MAX && !choice.end_sessions {
        return Err(BackupError::Refused(format!(
            "this backup is {} days old, and too many frame counters may have been used since: \
             add --end-sessions. Devices then join again, and personalised (ABP) devices get no \
             downlinks until they have new keys",
            age.as_secs() / 86_400
        )));
    }
    Ok(age)
}

/// Checks that no node of the old cluster is running.
async fn check_no_parent(about: &Metadata, secrets: &Secrets) -> Result<(), BackupError> {
    let Ok(cluster) = about.cluster_id.parse::<Id>() else { return Ok(()) };
    let addresses: Vec<String> = about.members.iter().map(|one| one.address.clone()).collect();
    for family in [Family::V4, Family::V6] {
        let key = cookie_key(&secrets.cookie, &about.cluster_name);
        let world: Arc<dyn World> = Arc::new(RealWorld::without_folder_over(family));
        if let Some(FoundNode { name, address }) =
            find_member(&world, key, cluster, &addresses).await
        {
            return Err(BackupError::Refused(format!(
                "{name} at {address} still runs and belongs to the cluster of this backup. Two \
                 clusters must not serve the same devices. Stop its nodes for good first. To get \
                 one more node for the running cluster, start an empty one with cluster.join \
                 instead. For a copy that no gateway reaches, add --even-if-parent-runs"
            )));
        }
    }
    Ok(())
}

fn store_events(database: &Database, events: Vec<(u64, Vec<u8>)>) -> Result<(), BackupError> {
    let put =
        |(sequence, record): (u64, Vec<u8>)| Op::PutEvent { sequence, record: Bytes::from(record) };
    let batch: Batch = events.into_iter().map(put).collect();
    let stored: Result<(), StorageError> = database.commit_one(batch.lazily());
    Ok(stored?)
}

fn new_id() -> Id {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&random_bytes()[..16]);
    Id::from_random(bytes)
}
