//! Takes the history into a backup, and brings it back, a few hundred rows at a time.
//!
//! A node has only some partitions, so a backup reads every table through the store, from all
//! members. A restore cannot fill the store: its layout exists only when the new cluster runs. So
//! the rows wait in [`WAITING_FILE`], which has the format of a backup, and the node takes them
//! from there after its start. Rows keep their stamps, so taking them twice changes nothing.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use ::history::{Owner, Registry as _};
use eventual_store::{Answer, Query, READ_ROWS_MAX, Row, Span, TableId, WriteError};
use host::history::{HistoryError, HistoryHandle};
use host::service::Handle;
use store::{Id, NodeId, State};

use super::BackupError;
use super::file::{Chunk, HistoryGaps, Metadata, Writer};
use super::restore;

/// The file in the data folder with the rows that the restored cluster has not taken yet.
pub(crate) const WAITING_FILE: &str = "history.restore";
/// How long a history may be closed or busy. A backup then goes on without it, and a restore warns.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Pause before the history is asked again.
const PAUSE: Duration = Duration::from_millis(200);

/// Reads all tables, and passes their rows to `send`. Blocks. A history that cannot be read does
/// not fail the backup, whose other parts matter more: the gaps say so.
pub(super) fn read_all<E>(
    history: &HistoryHandle,
    state: &State,
    mut send: impl FnMut(TableId, &[Row]) -> Result<(), E>,
) -> Result<HistoryGaps, E> {
    let mut gaps = HistoryGaps::default();
    for table in state.history_tables().iter().map(|table| table.id) {
        let mut rest = Some(Span::ALL);
        while let Some(span) = rest {
            let (subject, limit, filter) = (None, READ_ROWS_MAX, Vec::new());
            let query = Query { table, subject, span, newest_first: false, limit, filter };
            let mut answer = match read(history, &query) {
                Ok(answer) => answer,
                Err(error) => {
                    tracing::warn!(%error, "the backup lacks a part of the history");
                    return Ok(HistoryGaps { incomplete: true, ..gaps });
                }
            };
            let name = |id: &u64| state.member(NodeId(*id)).map(|one| one.identity.name.clone());
            let missing =
                answer.missing.iter().map(|id| name(id).unwrap_or_else(|| id.to_string()));
            gaps.missing.extend(missing);
            gaps.incomplete |= answer.is_incomplete;
            answer.rows.retain(|row| !is_of_later_registration(state, table, row));
            if !answer.rows.is_empty() {
                send(table, &answer.rows)?;
            }
            rest = answer.rest;
        }
    }
    Ok(gaps)
}

fn read(history: &HistoryHandle, query: &Query) -> Result<Answer, HistoryError> {
    let since = Instant::now();
    loop {
        match tokio::runtime::Handle::current().block_on(history.read(query.clone())) {
            Err(_) if since.elapsed() < WAIT_MAX => std::thread::sleep(PAUSE),
            result => return result,
        }
    }
}

/// The state was copied before the history is read. The restored cluster gives the serial numbers
/// of later registrations out again, maybe to another tenant.
fn is_of_later_registration(state: &State, table: TableId, row: &Row) -> bool {
    let owner = Owner::of(table, row.key.subject);
    owner.is_some_and(|owner| {
        matches!(owner, Owner::Device(..) | Owner::Gateway(..)) && state.place(owner).is_none()
    })
}

/// Writes the rows of a backup into the file from which the restored cluster takes them.
#[derive(Debug)]
pub(super) struct Waiting {
    file: BufWriter<File>,
    writer: Writer,
}

impl Waiting {
    /// Begins the file in the folder in which a restore builds the storage of `cluster`.
    pub(super) fn create(building: &Path, cluster: Id) -> io::Result<Self> {
        let path = building.join(WAITING_FILE);
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        let about =
            Metadata { cluster_id: cluster.to_string(), history: true, ..Metadata::default() };
        let (mut file, (writer, head)) = (BufWriter::new(file), Writer::begin(&about));
        file.write_all(&head)?;
        Ok(Self { file, writer })
    }

    pub(super) fn add(&mut self, table: TableId, rows: &[Row]) -> io::Result<()> {
        self.file.write_all(&self.writer.history(table, rows))
    }

    /// Moves the finished file into the data folder.
    pub(super) fn finish(mut self, building: &Path, data: &Path) -> io::Result<()> {
        self.file.write_all(&self.writer.end())?;
        self.file.into_inner()?.sync_all()?;
        fs::rename(building.join(WAITING_FILE), data.join(WAITING_FILE))
    }
}

/// Gives the rows that a restore has left in the data folder to the history, if there are any.
/// Meanwhile this node's answers are marked as incomplete.
pub(crate) async fn take_waiting(handle: &Handle, data: &Path) {
    let path = data.join(WAITING_FILE);
    if !path.exists() {
        return;
    }
    handle.history().set_restoring(true);
    match put_all(handle, &path).await.and_then(|rows| Ok(fs::remove_file(&path).map(|()| rows)?)) {
        Ok(rows) => tracing::info!(rows, "the history of the backup is restored"),
        Err(error) => {
            let file = path.display();
            tracing::warn!(%error, %file, "the backup's history is not restored: delete the file");
        }
    }
    handle.history().set_restoring(false);
}

/// Returns the number of rows that were taken.
async fn put_all(handle: &Handle, path: &Path) -> Result<usize, BackupError> {
    let mut file = restore::open(path)?;
    let state = loop {
        match handle.backup_source().await {
            Some(source) => break source.state,
            None => tokio::time::sleep(PAUSE).await,
        }
    };
    // `tern cluster recover` makes a child of the restored cluster.
    let ids = state.cluster().map(|one| [Some(one.id), one.parent.as_ref().map(|old| old.id)]);
    drop(state);
    if !ids.into_iter().flatten().flatten().any(|id| id.to_string() == file.metadata().cluster_id) {
        return Err(BackupError::Refused("it was restored for another cluster".to_owned()));
    }
    let mut taken = 0;
    loop {
        let reading = tokio::task::spawn_blocking(move || (file.next_chunk(), file));
        let (chunk, rest) = reading.await.map_err(io::Error::other)?;
        file = rest;
        match chunk? {
            Some(Chunk::History(table, rows)) => taken += put(handle.history(), table, &rows).await,
            Some(Chunk::State(_) | Chunk::Events(_) | Chunk::HistoryGaps(_)) => {}
            None => return Ok(taken),
        }
    }
}

/// Waits until the history has taken the rows, or has refused them for good. Returns how many it
/// has taken.
async fn put(history: &HistoryHandle, table: TableId, rows: &[Row]) -> usize {
    let mut warn_at = Some(Instant::now() + WAIT_MAX);
    loop {
        match history.put(table, rows.to_vec()).await {
            Ok(()) => return rows.len(),
            Err(HistoryError::Write(
                error @ (WriteError::UnknownTable { .. }
                | WriteError::TooLong { .. }
                | WriteError::TableFull { .. }),
            )) => {
                tracing::warn!(%error, table, rows = rows.len(), "rows of the backup are refused");
                return 0;
            }
            Err(error) => {
                if warn_at.take_if(|at| *at <= Instant::now()).is_some() {
                    tracing::warn!(%error, "the backup's history waits to be restored");
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}
