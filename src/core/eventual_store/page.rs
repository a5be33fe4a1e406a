//! Packs rows in the order of their keys into bytes, for the file and for messages.
//!
//! A row is seven integers and its value. Time is the difference to the row before, and the other
//! parts of the key are XORed with it, because neighbours share most of their bits.

use bytes::Bytes;

use crate::row::{Key, Row, Stamp, Subject};
use crate::varint;

/// Maximum size of a row's value.
pub const VALUE_BYTES_MAX: usize = 8 * 1024;
/// Size up to which a page is filled. With its key and checksum it fits a disk block of 4 KiB.
const PAGE_BYTES: usize = 4_000;

fn put(out: &mut Vec<u8>, before: Key, row: &Row) {
    let Row { key, stamp, value } = row;
    varint::put(out, u64::from(key.time - before.time));
    varint::put(out, key.subject.0 ^ before.subject.0);
    varint::put(out, key.subject.1 ^ before.subject.1);
    varint::put(out, key.detail ^ before.detail);
    varint::put(out, stamp.count);
    varint::put(out, stamp.writer);
    varint::put(out, value.as_ref().map_or(0, |value| value.len() as u64 + 1));
    out.extend_from_slice(value.as_deref().unwrap_or_default());
}

/// Packs rows whose keys rise.
pub(crate) fn encode<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Vec<u8> {
    let (mut out, mut before) = (Vec::new(), Key::default());
    for row in rows {
        put(&mut out, before, row);
        before = row.key;
    }
    out
}

/// Unpacks rows. Returns `None` if the bytes are not rows with rising keys.
pub(crate) fn decode(page: &Bytes) -> Option<Vec<Row>> {
    let (mut rows, mut rest, mut before) = (Vec::new(), &page[..], Key::default());
    while !rest.is_empty() {
        let mut take = || varint::take(&mut rest);
        let key = Key {
            time: before.time.checked_add(u32::try_from(take()?).ok()?)?,
            subject: Subject(take()? ^ before.subject.0, take()? ^ before.subject.1),
            detail: take()? ^ before.detail,
        };
        let stamp = Stamp { count: take()?, writer: take()? };
        let value = match usize::try_from(take()?).ok()?.checked_sub(1) {
            None => None,
            Some(length) if length > VALUE_BYTES_MAX => return None,
            Some(length) => Some(page.slice_ref(rest.split_off(..length)?)),
        };
        if key <= before && !rows.is_empty() {
            return None;
        }
        rows.push(Row { key, stamp, value });
        before = key;
    }
    Some(rows)
}

/// Cuts rows into pages, and returns each with its last key.
///
/// * `is_end`: whether no page follows. New rows are then likely to be appended, so the pages are
///   filled. Elsewhere they get equal sizes, or each insertion would split off a tiny page.
pub(crate) fn paginate(rows: &[Row], is_end: bool) -> Vec<(Key, Vec<u8>)> {
    let filled = cut(rows, PAGE_BYTES);
    if is_end || filled.len() < 2 {
        return filled;
    }
    cut(rows, filled.iter().map(|(_, page)| page.len()).sum::<usize>() / filled.len())
}

/// Ends each page when it has reached `enough` bytes, or before it exceeds [`PAGE_BYTES`].
fn cut(rows: &[Row], enough: usize) -> Vec<(Key, Vec<u8>)> {
    let mut pages: Vec<(Key, Vec<u8>)> = Vec::new();
    for row in rows {
        if let Some((last, page)) = pages.last_mut().filter(|(_, page)| page.len() < enough) {
            let length = page.len();
            put(page, *last, row);
            if page.len() <= PAGE_BYTES {
                *last = row.key;
                continue;
            }
            page.truncate(length);
        }
        pages.push((row.key, encode([row])));
    }
    pages
}
