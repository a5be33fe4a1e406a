//! Divides the rows of a file into batches. Each batch is one call of the API and one command in
//! the Raft log, small enough that an import does not delay LoRaWAN traffic.

use api::wire::{DeviceToImport, ImportAction};

use super::file::Row;

/// How often a batch is sent while its devices join or are changed during the request.
pub const TRIES_MAX: usize = 5;
/// Maximum number of devices in one request. A request of this size keeps the server busy for a few
/// milliseconds.
const BATCH_DEVICES: usize = 128;
/// Maximum size of one import request, in bytes. This value is lower than the server's request size
/// limit.
const BATCH_BYTES: usize = 768 << 10;

/// Splits the valid rows into batches, each of which fits in one request.
pub fn batches(rows: &[Row]) -> Vec<Vec<usize>> {
    batches_of(rows, (0..rows.len()).filter(|at| rows[*at].device.is_ok()))
}

/// Splits the rows with the indices `wanted` into batches.
pub fn batches_of(rows: &[Row], wanted: impl Iterator<Item = usize>) -> Vec<Vec<usize>> {
    let mut batches: Vec<Vec<usize>> = Vec::new();
    let mut bytes = 0;
    for at in wanted {
        let size = rows[at].device.as_ref().map_or(0, size_of_device);
        bytes += size;
        match batches.last_mut() {
            Some(batch) if batch.len() < BATCH_DEVICES && bytes <= BATCH_BYTES => batch.push(at),
            _ => {
                batches.push(vec![at]);
                bytes = size;
            }
        }
    }
    batches
}

/// Estimates the maximum number of bytes that one device's JSON adds to a request.
fn size_of_device(device: &DeviceToImport) -> usize {
    let given = &device.device;
    let texts = [&given.name, &given.default_name, &given.description, &device.region];
    let texts = texts.into_iter().flatten();
    let tags = device.device.tags.iter().chain(&device.device.variables);
    let texts = texts.map(String::len).sum::<usize>();
    let tags = tags.map(|(name, value)| name.len() + value.len() + 6).sum::<usize>();
    // JSON needs up to six bytes for a character that must be escaped.
    1_500 + 6 * (texts + tags) + 700 * device.queue.len()
}

/// Returns whether the import will create or change the device, according to the dry run.
pub const fn is_written(action: ImportAction) -> bool {
    matches!(action, ImportAction::Created | ImportAction::Changed)
}
