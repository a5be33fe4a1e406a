//! Turns panics of the storage engine into errors.
//!
//! redb verifies checksums only while repairing a file. During normal operation, a corrupt page
//! therefore goes undetected and can make redb panic. A panic in redb is reported as a disk error.
//! A panic during a write stops the node, whereas a panic during a read might only make that read
//! fail.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::StorageError;

/// Runs `work`, and converts a panic of the storage engine into [`StorageError::Io`].
///
/// A panic poisons redb's internal locks. Catching the panic is safe, because the poisoned locks
/// make later calls fail before they can use any inconsistent state.
pub(crate) fn guarded<T>(
    doing: &'static str,
    work: impl FnOnce() -> Result<T, StorageError>,
) -> Result<T, StorageError> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let text =
            format!("the storage engine gave up, damaged file? ({})", panic_message(&*panic));
        Err(StorageError::io(doing, text))
    })
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("without a word")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_an_error_with_its_words() {
        let index = std::hint::black_box(5);
        let response = guarded("reading", || Ok([1, 2, 3][index]));
        assert_eq!(
            response.unwrap_err().to_string(),
            "disk error while reading: the storage engine gave up, damaged file? (index out of \
             bounds: the len is 3 but the index is 5)"
        );
        assert_eq!(guarded("reading", || Ok(3)), Ok(3));
        assert_eq!(guarded::<()>("reading", || Err(StorageError::Full)), Err(StorageError::Full));
    }
}
