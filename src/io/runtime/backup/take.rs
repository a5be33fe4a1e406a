//! Streams a backup from a running node, one chunk at a time. The node continues to run during the
//! backup. Only a few chunks of the backup file are held in memory at any time.

use std::io;
use std::time::{Duration, Instant};

use bytes::Bytes;
use host::history::HistoryHandle;
use host::recovery::backup::BackupSource;
use host::storage::StorageError;
use host::storage::inspect::missing_events_of;
use secrets::Secret;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use zeroize::Zeroizing;

use super::file::{Member, Metadata, Writer};
use super::history;
use super::secrets::Secrets;
use crate::world::random_bytes;

/// Maximum number of backup chunks that are buffered until the client reads them.
const WAITING: usize = 4;
/// Maximum number of event records in one chunk of the backup file.
const EVENTS: usize = 500;
/// How long a backup waits for the newest events to be written to disk. The same timeout applies to
/// retries after a full disk or a damaged event.
const EVENTS_WAIT: Duration = Duration::from_secs(3);
/// Pause between two attempts to read records from the event log.
const EVENTS_PAUSE: Duration = Duration::from_millis(50);

/// A stream of the chunks of a backup file, in order. If the stream yields an error, the partial
/// backup file is unusable.
pub type Chunks = Receiver<io::Result<Bytes>>;

/// What a backup has beside the replicated state.
#[derive(Clone, Copy, Debug)]
pub struct Contents {
    /// The log of events.
    pub events: bool,
    /// The history.
    pub history: bool,
}

/// The options and settings for a backup.
#[derive(Clone)]
pub struct BackupOptions {
    /// The passphrase that encrypts the keys in the file.
    pub passphrase: Secret,
    /// Whether the backup omits the records of the event log.
    pub without_events: bool,
    /// The history, unless the backup omits it.
    pub history: Option<HistoryHandle>,
    /// The cluster cookie, which is the secret that all nodes share.
    pub cookie: Zeroizing<String>,
    /// The setting `cluster.name`.
    pub cluster_name: String,
    /// Name of the node.
    pub node: String,
    /// The setting `region`.
    pub region: String,
}

/// Starts a thread that writes a backup. The thread exits after sending the last chunk of the
/// backup, or when the receiver is dropped.
pub fn take(frozen: BackupSource, options: BackupOptions) -> Chunks {
    let (chunks, taken) = channel(WAITING);
    tokio::task::spawn_blocking(move || {
        if let Err(Some(error)) = write(&frozen, &options, &chunks) {
            tracing::warn!(%error, "the backup is not finished");
            // Sending the error fails if the client has disconnected, and that failure can be
            // ignored.
            let _ = chunks.blocking_send(Err(error));
        }
    });
    taken
}

/// Writes the whole backup to the channel, one chunk at a time.
///
/// * Errors: `Err(None)` means that the client has disconnected.
fn write(
    frozen: &BackupSource,
    options: &BackupOptions,
    chunks: &Sender<io::Result<Bytes>>,
) -> Result<(), Option<io::Error>> {
    let send = |bytes: Vec<u8>| chunks.blocking_send(Ok(bytes.into())).map_err(|_| None);
    let store = options.history.as_ref();
    let missing = missing_events_of(frozen.disk.database()).map_err(|it| Some(it.into()))?;
    let has_all_events = missing.is_none() && !options.without_events;
    let about = Metadata { has_all_events, history: store.is_some(), ..metadata(frozen, options) };
    let (mut writer, head) = Writer::begin(&about);
    send(head)?;
    for chunk in frozen.state.snapshot() {
        send(writer.state(&chunk))?;
    }
    if !options.without_events {
        // A restore counts the spared events as lost unless the backup has the oldest of them.
        let (whole_from, to) = (frozen.state.first_event(), frozen.state.next_event());
        let has_spared = missing.is_none_or(|missing| missing.start >= whole_from);
        let mut from = if has_spared { frozen.state.oldest_event() } else { whole_from };
        while let Some(read_events) = read_events(frozen, from, to).map_err(Some)? {
            from = read_events.last().map_or(to, |(sequence, _)| sequence + 1);
            send(
                writer
                    .events(read_events.iter().map(|(sequence, record)| (*sequence, &record[..]))),
            )?;
        }
    }
    if let Some(store) = store {
        let gaps = history::read_all(store, &frozen.state, |table, rows| {
            send(writer.history(table, rows))
        })?;
        send(writer.history_gaps(&gaps))?;
    }
    send(writer.end())
}

/// Reads the next batch of event records whose sequence numbers are in the range `from..to`.
/// Returns `None` if there are no more records.
///
/// The newest records might not have been written to disk yet, so this function waits briefly for
/// them. The backup omits any event records that have not reached the disk within `EVENTS_WAIT`.
fn read_events(frozen: &BackupSource, from: u64, to: u64) -> io::Result<Option<Vec<(u64, Bytes)>>> {
    let since = Instant::now();
    if from >= to {
        return Ok(None);
    }
    loop {
        match frozen.disk.database().events(from, EVENTS) {
            Ok(mut read_events) => {
                read_events.retain(|(sequence, _)| *sequence < to);
                if !read_events.is_empty() {
                    return Ok(Some(read_events));
                }
                if since.elapsed() >= EVENTS_WAIT {
                    return Ok(None);
                }
            }
            Err(StorageError::Full) if since.elapsed() < EVENTS_WAIT => {}
            Err(error) if error.is_damaged_event() && since.elapsed() < EVENTS_WAIT => {}
            Err(error) => return Err(error.into()),
        }
        std::thread::sleep(EVENTS_PAUSE);
    }
}

fn metadata(frozen: &BackupSource, options: &BackupOptions) -> Metadata {
    let BackupSource { state, data_key, has_quorum, .. } = frozen;
    let count = |number: usize| u64::try_from(number).unwrap_or(u64::MAX);
    let (drawn, more) = (random_bytes(), random_bytes());
    let (mut salt, mut nonce) = ([0; 16], [0; 24]);
    salt.copy_from_slice(&drawn[..16]);
    nonce.copy_from_slice(&more[..24]);
    let secrets = Secrets { data_key: data_key.clone(), cookie: options.cookie.clone() };
    let member = |member: &store::Member| Member {
        name: member.identity.name.clone(),
        address: member.identity.address.clone(),
    };
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    Metadata {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        taken_at: since_epoch.map_or(0, |at| i64::try_from(at.as_micros()).unwrap_or(i64::MAX)),
        cluster_id: state.cluster().map(|cluster| cluster.id.to_string()).unwrap_or_default(),
        cluster_name: options.cluster_name.clone(),
        node: options.node.clone(),
        region: options.region.clone(),
        members: state.live_members().map(|(_, one)| member(one)).collect(),
        applied: state.applied_index(),
        feature_level: state.feature_level(),
        devices: count(state.device_count()),
        gateways: count(state.gateways().count()),
        users: count(state.users().count()),
        quorum: *has_quorum,
        has_all_events: false,
        history: false,
        secrets: secrets.seal(&options.passphrase, salt, nonce),
    }
}
