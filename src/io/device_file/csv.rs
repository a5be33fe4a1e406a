//! Reads the rows of CSV files from spreadsheets and scripts. `csv-core` parses the values (RFC
//! 4180). This file adds limits, line numbers, blanks before a quote, and the error for an open
//! one.
//!
//! The import treats every value as text and evaluates no formulas.

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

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
    reader: Reader,
    value: Vec<u8>,
}

impl<'a> CsvRecords<'a> {
    pub(super) fn new(text: &'a str, separator: char) -> Self {
        let delimiter = u8::try_from(separator).expect("one of SEPARATORS");
        let reader = ReaderBuilder::new().delimiter(delimiter).build();
        Self { rest: text, separator, line: 1, reader, value: vec![0; ROW_BYTES_MAX + 2] }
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
        // The reader would skip an empty line, which counts among the title rows.
        let (values, mut end) = match self.rest.starts_with(['\n', '\r']) {
            true => (vec![String::new()], 1),
            false => self.read_values()?,
        };
        end += usize::from(self.rest.as_bytes()[end - 1..].starts_with(b"\r\n"));
        let (row, rest) = self.rest.split_at(end);
        self.line += row.matches(['\n', '\r']).count() - row.matches("\r\n").count();
        self.rest = rest;
        Ok(Some(CsvRecord { line, values, kinds: Vec::new() }))
    }

    /// Returns the values of the next row, and its length in bytes.
    fn read_values(&mut self) -> Result<(Vec<String>, usize), FileError> {
        let Self { rest, separator, line, .. } = *self;
        let text = &rest[..rest.floor_char_boundary(ROW_BYTES_MAX + 1)];
        let is_blank = |one: char| one.is_whitespace() && !['\n', '\r', separator].contains(&one);
        let (mut values, mut at) = (Vec::new(), 0);
        loop {
            let trimmed = text[at..].trim_start_matches(is_blank);
            if trimmed.starts_with('"') {
                at = text.len() - trimmed.len();
            }
            // An empty input would tell the reader that the file has ended, even within a quote.
            let (result, read, written) = match &text.as_bytes()[at..] {
                [] => (ReadFieldResult::InputEmpty, 0, 0),
                input => self.reader.read_field(input, &mut self.value),
            };
            at += read;
            values.push(String::from_utf8_lossy(&self.value[..written]).into_owned());
            match result {
                ReadFieldResult::Field { record_end: true } => return Ok((values, at)),
                ReadFieldResult::Field { .. } if values.len() > VALUES_MAX => {
                    return Err(FileError::ManyValues { line, values_max: VALUES_MAX });
                }
                ReadFieldResult::Field { .. } => {}
                ReadFieldResult::InputEmpty
                | ReadFieldResult::OutputFull
                | ReadFieldResult::End => {
                    break;
                }
            }
        }
        // A line break becomes part of a value only within a quote.
        let quoted = self.reader.read_field(b"\n", &mut self.value).2 > 0;
        match (text.len() < rest.len(), quoted) {
            (true, _) => Err(FileError::LongRow { line, bytes_max: ROW_BYTES_MAX, quoted }),
            (false, true) => Err(FileError::OpenQuote { line }),
            (false, false) => Ok((values, at)),
        }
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
    fn blanks_before_a_quote_empty_lines_and_an_empty_last_value_are_read() {
        let wanted: Vec<(usize, Vec<String>)> = vec![
            (1, vec!["a".into(), "b,ü".into()]),
            (2, vec![String::new()]),
            (3, vec![String::new()]),
            (4, vec![" c".into(), String::new()]),
        ];
        assert_eq!(rows("a, \"b,ü\"\n\r\n\n c,", ','), wanted);
        assert_eq!(rows("a\r\n\u{feff}\r\nb", ',')[2], (3, vec!["b".into()]));
        assert_eq!(rows("\t\"a\"", '\t'), [(1, vec![String::new(), "a".into()])]);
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
