//! A CSV parser for files from spreadsheets and scripts. It follows RFC 4180, but accepts any of
//! the common separators.
//!
//! The import treats every value as text and evaluates no formulas.

use super::file::FileError;
use super::values::CellType;

/// Longest row of a table, in bytes.
pub(super) const ROW_BYTES_MAX: usize = 64 << 10;
/// Maximum number of values in one row of a table.
pub(super) const VALUES_MAX: usize = 1_000;
/// The column separators that the import recognises in CSV files, most common first.
pub(super) const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];

/// One row of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CsvRecord {
    /// Number of the line in the file on which the row begins, counted from 1.
    pub(super) line: usize,
    /// The values of the row, without the quotes around them.
    pub(super) values: Vec<String>,
    /// How a workbook stores each value. Empty for CSV, which has only text.
    pub(super) kinds: Vec<CellType>,
}

impl CsvRecord {
    /// Reports whether all values of the row are blank.
    pub(super) fn is_empty(&self) -> bool {
        self.values.iter().all(|value| value.trim().is_empty())
    }
}

/// Reads the rows of a table one after the other.
pub(super) struct CsvRecords<'a> {
    rest: &'a str,
    separator: char,
    line: usize,
}

impl<'a> CsvRecords<'a> {
    pub(super) const fn new(text: &'a str, separator: char) -> Self {
        Self { rest: text, separator, line: 1 }
    }

    /// Reads the next row of the table. A line break (LF, CR LF or CR) ends the row, unless the
    /// line break is inside a quoted value.
    ///
    /// * Errors: a quote is never closed, or the row is longer than `ROW_BYTES_MAX` bytes.
    pub(super) fn next(&mut self) -> Result<Option<CsvRecord>, FileError> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let line = self.line;
        let mut values = Vec::new();
        let mut value = String::new();
        let mut quoted = false;
        let mut letters = self.rest.char_indices().peekable();
        let mut end = self.rest.len();
        while let Some((at, letter)) = letters.next() {
            if at > ROW_BYTES_MAX {
                return Err(FileError::LongRow { line, bytes_max: ROW_BYTES_MAX, quoted });
            }
            let next = letters.peek().map(|(_, next)| *next);
            let ends = letter == '\n' || (letter == '\r' && next != Some('\n'));
            self.line += usize::from(ends);
            match letter {
                '"' if quoted && next == Some('"') => {
                    letters.next();
                    value.push('"');
                }
                '"' if quoted => quoted = false,
                '"' if value.trim().is_empty() => {
                    value.clear();
                    quoted = true;
                }
                letter if quoted => value.push(letter),
                letter if letter == self.separator => {
                    if values.len() == VALUES_MAX {
                        return Err(FileError::ManyValues { line, values_max: VALUES_MAX });
                    }
                    values.push(core::mem::take(&mut value));
                }
                '\r' if !ends => {}
                _ if ends => {
                    end = at + 1;
                    break;
                }
                letter => value.push(letter),
            }
        }
        if quoted {
            return Err(FileError::OpenQuote { line });
        }
        values.push(value);
        self.rest = &self.rest[end..];
        Ok(Some(CsvRecord { line, values, kinds: Vec::new() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(text: &str, separator: char) -> Vec<(usize, Vec<String>)> {
        let mut records = CsvRecords::new(text, separator);
        let mut rows = Vec::new();
        while let Some(record) = records.next().unwrap() {
            rows.push((record.line, record.values));
        }
        rows
    }

    #[test]
    fn quotes_separators_and_line_ends_are_told_apart() {
        let text = "a;\"b;\"\"c\"\"\r\nd\";e\r\n;;\rlast; x \"y\" ";
        let wanted: Vec<(usize, Vec<String>)> = vec![
            (1, vec!["a".into(), "b;\"c\"\r\nd".into(), "e".into()]),
            (3, vec![String::new(), String::new(), String::new()]),
            (4, vec!["last".into(), " x \"y\" ".into()]),
        ];
        assert_eq!(rows(text, ';'), wanted);
        assert_eq!(rows("", ','), []);
    }

    #[test]
    fn rows_without_end_are_refused() {
        let long = "x".repeat(ROW_BYTES_MAX + 2);
        assert!(matches!(CsvRecords::new(&long, ',').next(), Err(FileError::LongRow { .. })));
        let many = ",".repeat(VALUES_MAX + 1);
        assert!(matches!(CsvRecords::new(&many, ',').next(), Err(FileError::ManyValues { .. })));
        assert_eq!(CsvRecords::new("a,\"b\nc", ',').next(), Err(FileError::OpenQuote { line: 1 }));
    }
}
