//! The on-disk format of a record: a four-byte CRC-32C checksum, followed by the content.
//!
//! Records need their own checksum, because redb detects flipped bits only while repairing a file,
//! not during normal reads. The checksum also covers the table name and the key, so it detects a
//! record that is stored in the wrong place.

use bytes::{BufMut, Bytes, BytesMut};
use planted_bugs::Bug;

use super::StorageError;

/// Length of the checksum in front of the content, in bytes.
pub(crate) const HEADER_BYTES: usize = 4;

/// Creates a record: puts the checksum in front of the content.
pub(crate) fn seal(table: &'static str, key: &[u8], content: &[u8]) -> BytesMut {
    let mut record = BytesMut::with_capacity(HEADER_BYTES + content.len());
    record.put_u32_le(checksum(table, key, content));
    record.put_slice(content);
    record
}

/// Verifies the checksum of a record and returns its content.
///
/// * `shown`: a printable form of the key, for use in error messages.
/// * Errors: [`StorageError::Corrupt`] if the record is shorter than a checksum, or if the checksum
///   does not match.
pub(crate) fn open(
    table: &'static str,
    key: &[u8],
    record: &[u8],
    shown: impl core::fmt::Display,
) -> Result<Bytes, StorageError> {
    let corrupt = || StorageError::Corrupt { table, key: shown.to_string() };
    let (stored, content) = record.split_first_chunk::<HEADER_BYTES>().ok_or_else(corrupt)?;
    if u32::from_le_bytes(*stored) != checksum(table, key, content) {
        if planted_bugs::planted(Bug::ChecksumUnchecked) {
            return Ok(Bytes::copy_from_slice(content));
        }
        return Err(corrupt());
    }
    Ok(Bytes::copy_from_slice(content))
}

fn checksum(table: &'static str, key: &[u8], content: &[u8]) -> u32 {
    // The checksum input uses a zero byte to separate the table name from the key. Table names
    // never contain a zero byte.
    let crc = crc32c::crc32c_append(crc32c::crc32c(table.as_bytes()), &[0]);
    crc32c::crc32c_append(crc32c::crc32c_append(crc, key), content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_opens_only_in_its_place_and_unchanged() {
        let record = seal("log", b"k1", b"content");
        assert_eq!(open("log", b"k1", &record, "k1").unwrap(), &b"content"[..]);
        assert!(open("events", b"k1", &record, "k1").is_err(), "another table");
        assert!(open("log", b"k2", &record, "k2").is_err(), "another key");
        for bit in 0..record.len() * 8 {
            let mut rotten = record.to_vec();
            rotten[bit / 8] ^= 1 << (bit % 8);
            let error = open("log", b"k1", &rotten, "k1").unwrap_err();
            assert_eq!(error, StorageError::Corrupt { table: "log", key: "k1".into() });
        }
        for length in 0..record.len() {
            assert!(open("log", b"k1", &record[..length], "k1").is_err(), "{length} bytes");
        }
    }
}
