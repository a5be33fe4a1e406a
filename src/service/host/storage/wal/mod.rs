//! The write-ahead log: a file of fixed size in which one sequential write and one fdatasync make a
//! commit durable. When it is full, a checkpoint moves its commits into the storage file, and it is
//! written from the start again.
//!
//! The file consists of sectors, each with a header of its own:
//!
//! | bytes | content, little-endian |
//! |---|---|
//! | 4 | CRC-32C of the rest of the sector |
//! | 4 | number of the sector in the file |
//! | 8 | serial number of the commit that the sector belongs to |
//!
//! Sector 0 holds the [`WalId`]. A commit begins in a new page, because a torn write can destroy
//! all of one. Its bytes are their length, their CRC-32C and the operations (see [`codec`]).
//!
//! A commit is written only when the one before it is durable. So only the last one can be torn,
//! and a later one behind an unreadable one proves that the file is damaged.

pub(super) mod codec;
#[cfg(test)]
mod tests;

use bytes::{Buf as _, BufMut as _, Bytes};
use minicbor::{Decode, Encode};
use redb::StorageBackend as _;

use super::medium::Watched;
use super::{Batch, FileStamp, Medium, StorageError};

/// Size of the file, in bytes.
pub(super) const WAL_BYTES: usize = 4 << 20;
/// The most bytes of commits in the file. It bounds the work of a checkpoint, which commits await.
const USED_BYTES_MAX: usize = 1 << 20;
const SECTOR_BYTES: usize = 512;
const HEADER_BYTES: usize = 16;
const CONTENT_BYTES: usize = SECTOR_BYTES - HEADER_BYTES;
/// Size of the length and the checksum in front of a commit.
const PREFIX_BYTES: usize = 8;
/// The file is filled page by page. After larger writes Linux keeps it in larger units, and writes
/// a whole unit for each commit.
const PAGE_BYTES: usize = 4_096;
const PAGE_SECTORS: usize = PAGE_BYTES / SECTOR_BYTES;

/// Ties a write-ahead log to its storage file. Both hold it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct WalId {
    /// The storage file for which the log was created.
    #[n(0)]
    pub(super) file: Option<FileStamp>,
    /// The serial number of the last commit before that.
    #[n(1)]
    pub(super) serial: u64,
}

impl WalId {
    pub(super) fn encode(&self) -> Vec<u8> {
        minicbor::to_vec(self).unwrap_or_default()
    }

    /// Returns the note that this log has the commit `serial`, with a checksum.
    pub(super) fn note(&self, serial: u64) -> Vec<u8> {
        let mut note = [&serial.to_le_bytes()[..], &self.encode()].concat();
        note.put_u32_le(crc32c::crc32c(&note));
        note
    }

    /// Returns the serial number in a note, if that is whole and about this log.
    pub(super) fn noted_serial(&self, note: &[u8]) -> Option<u64> {
        let serial = u64::from_le_bytes(*note.first_chunk()?);
        note.starts_with(&self.note(serial)).then_some(serial)
    }
}

/// An open write-ahead log.
pub(super) struct Wal {
    pub(super) id: WalId,
    file: Watched,
    sectors: usize,
    /// The sector in which the next commit begins.
    next: usize,
    used_bytes: usize,
}

impl Wal {
    /// Creates the file, with all its space written, so that no commit changes its metadata. It has
    /// no room until [`Self::rewind`], because the storage file must name it first.
    pub(super) fn create(medium: &dyn Medium, id: WalId) -> Result<Self, StorageError> {
        let doing = "creating the write-ahead log";
        let file = medium.create_wal().map_err(|error| StorageError::io(doing, error))?;
        let (file, _) = Watched::new(file);
        let bytes = medium.wal_bytes();
        for offset in (0..bytes).step_by(PAGE_BYTES) {
            file.checked(doing, file.write(offset as u64, &[0; PAGE_BYTES]))?;
        }
        file.checked(doing, file.write(0, &sectors_of(0, 0, &id.encode())))?;
        file.checked(doing, file.sync_data())?;
        let sectors = bytes / SECTOR_BYTES;
        Ok(Self { id, file, sectors, next: sectors, used_bytes: 0 })
    }

    /// Frees the whole file, after a checkpoint.
    pub(super) const fn rewind(&mut self) {
        self.next = PAGE_SECTORS;
        self.used_bytes = 0;
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.used_bytes == 0
    }

    /// Returns whether a commit of so many bytes fits.
    pub(super) const fn has_room(&self, bytes: usize) -> bool {
        self.next + (PREFIX_BYTES + bytes).div_ceil(CONTENT_BYTES) <= self.sectors
            && self.used_bytes + bytes <= USED_BYTES_MAX
    }

    /// Makes a commit durable. After [`StorageError::Full`] the next one takes its place.
    pub(super) fn append(&mut self, serial: u64, commit: &[u8]) -> Result<(), StorageError> {
        let doing = "writing the write-ahead log";
        let bytes = sectors_of(self.next, serial, commit);
        self.file.checked(doing, self.file.write((self.next * SECTOR_BYTES) as u64, &bytes))?;
        self.file.checked(doing, self.file.sync_data())?;
        self.next += (bytes.len() / SECTOR_BYTES).next_multiple_of(PAGE_SECTORS);
        self.used_bytes += commit.len();
        Ok(())
    }
}

/// Reads the commits that follow the one with the number `serial`.
///
/// * Errors: [`StorageError::Wal`] if the file is missing, damaged or that of another storage file.
pub(super) fn replay(
    medium: &dyn Medium,
    id: WalId,
    serial: u64,
) -> Result<Vec<Batch>, StorageError> {
    let bytes = read(medium)?;
    if bytes.len() != medium.wal_bytes() {
        return Err(StorageError::Wal { fault: "has the wrong length" });
    }
    commits_in(&bytes, id, serial).map_err(|fault| StorageError::Wal { fault })
}

/// Returns whether the file has no commit that the storage file lacks, which is `own` and has the
/// commit `serial`. A crash just before or after the storage file names a log leaves such a file.
pub(super) fn is_obsolete(medium: &dyn Medium, own: Option<FileStamp>, serial: u64) -> bool {
    let Ok(bytes) = read(medium) else { return false };
    let sectors: Vec<Option<Sector<'_>>> = bytes.as_chunks().0.iter().map(Sector::read).collect();
    let id = commit_at(&sectors, 0, 0).and_then(|(id, _)| minicbor::decode::<WalId>(&id).ok());
    let is_own =
        id.and_then(|id| id.file).zip(own).is_some_and(|(it, own)| !own.is_other_than(&it));
    (is_own && sectors.iter().flatten().all(|sector| sector.serial <= serial))
        || bytes.iter().skip(SECTOR_BYTES).all(|byte| *byte == 0)
}

fn read(medium: &dyn Medium) -> Result<Vec<u8>, StorageError> {
    let doing = "reading the write-ahead log";
    let file = medium.open_wal().map_err(|error| StorageError::io(doing, error))?;
    let (file, _) = Watched::new(file.ok_or(StorageError::Wal { fault: "is missing" })?);
    let len = usize::try_from(file.checked(doing, file.len())?).unwrap_or(usize::MAX);
    if len > medium.wal_bytes() {
        return Err(StorageError::Wal { fault: "has the wrong length" });
    }
    let mut bytes = vec![0; len];
    file.checked(doing, file.read(0, &mut bytes))?;
    Ok(bytes)
}

fn commits_in(file: &[u8], id: WalId, mut serial: u64) -> Result<Vec<Batch>, &'static str> {
    let sectors: Vec<Option<Sector<'_>>> = file.as_chunks().0.iter().map(Sector::read).collect();
    if commit_at(&sectors, 0, 0).is_none_or(|(found, _)| found != id.encode()) {
        return Err("belongs to another tern.redb, or is damaged");
    }
    let (mut commits, mut next) = (Vec::new(), PAGE_SECTORS);
    while let Some((commit, behind)) = commit_at(&sectors, next, serial + 1) {
        commits.push(codec::decode(commit).ok_or("has a commit that this version cannot read")?);
        (serial, next) = (serial + 1, behind.next_multiple_of(PAGE_SECTORS));
    }
    let proves_loss = |(number, sector): (usize, &Option<Sector<'_>>)| {
        sector
            .as_ref()
            .is_some_and(|it| it.serial > serial + 1 || (it.serial > serial && it.number != number))
    };
    if sectors.iter().enumerate().any(proves_loss) {
        return Err("is damaged, or newer than tern.redb");
    }
    Ok(commits)
}

/// A sector whose checksum is right.
struct Sector<'a> {
    number: usize,
    serial: u64,
    content: &'a [u8],
}

impl<'a> Sector<'a> {
    fn read(sector: &'a [u8; SECTOR_BYTES]) -> Option<Self> {
        let mut rest = &sector[..];
        (rest.get_u32_le() == crc32c::crc32c(rest)).then(|| Self {
            number: rest.get_u32_le() as usize,
            serial: rest.get_u64_le(),
            content: rest,
        })
    }
}

/// Returns the commit that begins in sector `first`, if it is whole, and the sector behind it.
fn commit_at(sectors: &[Option<Sector<'_>>], first: usize, serial: u64) -> Option<(Bytes, usize)> {
    let content = |number: usize| {
        let sector = sectors.get(number)?.as_ref()?;
        (sector.number == number && sector.serial == serial).then_some(sector.content)
    };
    let mut rest = content(first)?;
    let (len, checksum) = (rest.get_u32_le() as usize, rest.get_u32_le());
    let (mut commit, mut next) = (rest.to_vec(), first + 1);
    while commit.len() < len {
        commit.extend_from_slice(content(next)?);
        next += 1;
    }
    commit.truncate(len);
    (crc32c::crc32c(&commit) == checksum).then(|| (commit.into(), next))
}

/// Returns the sectors of a commit that begins in sector `first`.
fn sectors_of(first: usize, serial: u64, commit: &[u8]) -> Vec<u8> {
    let mut content = Vec::with_capacity(PREFIX_BYTES + commit.len());
    content.put_u32_le(u32::try_from(commit.len()).unwrap_or(u32::MAX));
    content.put_u32_le(crc32c::crc32c(commit));
    content.put_slice(commit);
    let mut bytes = vec![0; content.len().div_ceil(CONTENT_BYTES) * SECTOR_BYTES];
    let parts = bytes.chunks_mut(SECTOR_BYTES).zip(content.chunks(CONTENT_BYTES));
    for (number, (sector, part)) in (first..).zip(parts) {
        let (checksum, covered) = sector.split_at_mut(4);
        let mut rest = &mut *covered;
        rest.put_u32_le(u32::try_from(number).unwrap_or(u32::MAX));
        rest.put_u64_le(serial);
        rest.put_slice(part);
        checksum.copy_from_slice(&crc32c::crc32c(covered).to_le_bytes());
    }
    bytes
}
