//! Decodes the text of an import file in any common encoding.

use std::borrow::Cow;

use node::reading;

use super::file::{FILE_BYTES_MAX, FileError};

/// Decodes the bytes of a file. See the [`reading::text`] function for the supported text
/// encodings.
///
/// * Errors: the file cannot be decoded, for example because it uses a legacy code page. Legacy
///   code pages are rejected because they cannot be detected reliably, and a wrong guess would
///   garble device names.
pub(super) fn text_of(bytes: &[u8]) -> Result<Cow<'_, str>, FileError> {
    if bytes.len() > FILE_BYTES_MAX {
        return Err(FileError::TooLong { bytes: bytes.len() });
    }
    // A ZIP file (XLSX, ODS) or an XLS file begins with these bytes.
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(&[0xD0, 0xCF, 0x11, 0xE0]) {
        return Err(FileError::Spreadsheet);
    }
    let text = reading::text(bytes)?;
    match text.find('\0') {
        Some(at) => Err(FileError::Binary { at }),
        None => Ok(text),
    }
}
