//! Decodes the text of an import file in any common encoding.

use std::borrow::Cow;

use user_text::TextError;

use super::file::{FileError, ParsedFile};
use super::values::shown;

/// A longer run of bytes beyond ASCII is a word of another script, not a few accented letters.
const ACCENTS_MAX: usize = 3;

/// Decodes the bytes of a file: UTF-8, UTF-16, or Windows-1252, in which Excel saves CSV in Western
/// Europe and America. A file does not name its code page, so the user is shown a sample.
pub(super) fn text_of<'a, R>(
    bytes: &'a [u8],
    reading: &mut ParsedFile<R>,
) -> Result<Cow<'a, str>, FileError> {
    let text = match user_text::text(bytes) {
        Err(error @ TextError::Encoding(_)) => {
            let text = western(bytes).ok_or(error)?;
            let mut words = text.split(|letter: char| letter.is_ascii() && !letter.is_alphabetic());
            let sample = shown(words.find(|word| !word.is_ascii()).unwrap_or_default());
            reading.note(format!(
                "the file is not UTF-8 and is read as Windows-1252. If `{sample}` looks wrong, \
                 save it as UTF-8"
            ));
            text
        }
        other => other?,
    };
    match text.find('\0') {
        Some(at) => Err(FileError::Binary { at }),
        None => Ok(text),
    }
}

/// Decodes Windows-1252, unless the bytes look like damaged UTF-8 or like another code page.
fn western(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let has_utf8 = bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii());
    if has_utf8 || bytes.split(u8::is_ascii).any(|run| run.len() > ACCENTS_MAX) {
        return None;
    }
    let (text, _) = encoding_rs::WINDOWS_1252.decode_without_bom_handling(bytes);
    // The five bytes that the code page leaves undefined are decoded as control characters.
    (!text.contains(|letter: char| letter.is_control() && !letter.is_ascii())).then_some(text)
}
