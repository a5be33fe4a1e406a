//! The operations of a commit in the write-ahead log. Each is a byte for its kind, a key and a
//! value. Key and value follow their length, which has four bytes. Numbers are little-endian.

use bytes::{Buf as _, BufMut as _, Bytes};

use crate::storage::{Batch, Meta, Op};

const PUT_LOG: u8 = 1;
const PUT_META: u8 = 2;
const PUT_EVENT: u8 = 3;
const DROP_EVENTS_BELOW: u8 = 4;
const PUT_LOCAL_RECORD: u8 = 5;
const DROP_LOCAL_RECORD: u8 = 6;

/// Encodes batches for which [`Batch::needs_checkpoint`] is false.
pub(in crate::storage) fn encode<'a>(batches: impl Iterator<Item = &'a Batch>) -> Vec<u8> {
    let mut out = Vec::with_capacity(1_024);
    let mut put = |kind: u8, key: &[u8], value: &[u8]| {
        out.put_u8(kind);
        for part in [key, value] {
            out.put_u32_le(u32::try_from(part.len()).unwrap_or(u32::MAX));
            out.put_slice(part);
        }
    };
    for op in batches.flat_map(Batch::ops) {
        match op {
            Op::PutLog { index, record, .. } => put(PUT_LOG, &index.to_le_bytes(), record),
            Op::PutMeta { key, value } => put(PUT_META, key.key().as_bytes(), value),
            Op::PutEvent { sequence, record } => put(PUT_EVENT, &sequence.to_le_bytes(), record),
            Op::DropEventsBelow { sequence } => {
                put(DROP_EVENTS_BELOW, &sequence.to_le_bytes(), &[]);
            }
            Op::PutLocalRecord { key, value } => put(PUT_LOCAL_RECORD, key, value),
            Op::DropLocalRecord { key } => put(DROP_LOCAL_RECORD, key, &[]),
            Op::TruncateLogFrom { .. }
            | Op::PurgeLogThrough { .. }
            | Op::PutSnapshotChunk { .. }
            | Op::DropSnapshotChunks { .. }
            | Op::DropSnapshotsExcept { .. }
            | Op::RewriteEvent { .. }
            | Op::ThinEvents(_) => unreachable!("these need a checkpoint"),
        }
    }
    out
}

/// Returns `None` if the bytes are not what [`encode`] writes.
pub(in crate::storage) fn decode(mut bytes: Bytes) -> Option<Batch> {
    let mut batch = Batch::new();
    while let Ok(kind) = bytes.try_get_u8() {
        let mut part = || {
            let len = bytes.try_get_u32_le().ok()? as usize;
            (len <= bytes.len()).then(|| bytes.split_to(len))
        };
        let (key, value) = (part()?, part()?);
        let number = key[..].try_into().ok().map(u64::from_le_bytes);
        batch.push(match kind {
            PUT_LOG => Op::put_log(number?, value),
            PUT_META => Op::PutMeta { key: Meta::with_key(&key)?, value },
            PUT_EVENT => Op::PutEvent { sequence: number?, record: value },
            DROP_EVENTS_BELOW => Op::DropEventsBelow { sequence: number? },
            PUT_LOCAL_RECORD => Op::PutLocalRecord { key, value },
            DROP_LOCAL_RECORD => Op::DropLocalRecord { key },
            _ => return None,
        });
    }
    Some(batch)
}
