//! Turns the rows of a table, from a CSV file or a workbook, into devices.

use super::columns::{Column, ColumnChoice, Match};
use super::csv::{CsvRecord, CsvRecords, SEPARATORS};
use super::file::{FileError, ParsedFile, ROWS_MAX};
use super::names::Field;
use super::values::{shown, without_text_mark};

/// The header must be within this many rows of the top of the file. The header need not be the
/// first row, because a sheet can begin with a title.
pub(super) const TITLE_ROWS_MAX: usize = 20;

/// A row that names the columns.
pub(super) struct Header {
    pub(super) line: usize,
    columns: Vec<Column>,
}

impl Header {
    /// Returns the row that is most like a header: a title can mention the DevEUI, too.
    pub(super) fn among(rows: &[CsvRecord], choices: &[ColumnChoice]) -> Option<Self> {
        let headers = rows.iter().map(|row| {
            let columns = row.values.iter().map(|name| Column::of(&[name.trim()], choices));
            Self { line: row.line, columns: columns.collect() }
        });
        headers.filter(|header| header.dev_eui().is_some()).rev().max_by_key(Self::score)
    }

    fn dev_eui(&self) -> Option<Match> {
        let columns = self.columns.iter().filter(|column| column.field == Some(Field::DevEui));
        columns.map(|column| column.matched).min()
    }

    fn score(&self) -> (usize, bool, usize) {
        let known = self.columns.iter().filter(|column| column.field.is_some()).count();
        (known, self.dev_eui() < Some(Match::AmongWords), self.columns.len())
    }

    /// Prepares the reading of the rows below the header.
    pub(super) fn begin(&mut self, reading: &mut ParsedFile) -> Result<(), FileError> {
        let line = self.line;
        reading.settle(&mut self.columns).map_err(|two| FileError::TwoColumns { line, two })?;
        for column in &self.columns {
            if column.field.is_none() && !column.name.is_empty() {
                reading.left_out(&column.name);
            }
        }
        Ok(())
    }

    /// Adds the device of one row. Skips empty rows, and the header where a long list repeats it.
    pub(super) fn add(&self, row: &CsvRecord, reading: &mut ParsedFile) -> Result<(), FileError> {
        let names = self.columns.iter().map(|column| column.name.as_str());
        if row.is_empty() || names.eq(row.values.iter().map(|value| value.trim())) {
            return Ok(());
        }
        let (values, columns) = (row.values.len(), self.columns.len());
        if row.values.iter().skip(columns).any(|value| !value.trim().is_empty()) {
            let how = "name each column, and put a value that holds a separator in quotes";
            return reading
                .add(row.line, Err(format!("{values} values under {columns} columns: {how}")));
        }
        let cells = self.columns.iter().zip(&row.values).enumerate();
        let cells = cells.map(|(at, (column, text))| {
            (column, without_text_mark(text), row.kinds.get(at).copied().unwrap_or_default())
        });
        let device = reading.device(cells);
        reading.add(row.line, device)
    }
}

/// Reads a CSV file, whichever separator it has.
pub(super) fn read_csv(text: &str, reading: &mut ParsedFile) -> Result<(), FileError> {
    let (mut header, separator) = find_header(text, &reading.options.columns)?;
    let rows = || {
        let mut records = CsvRecords::new(text, separator);
        core::iter::from_fn(move || records.next().transpose())
    };
    let line = header.line;
    let below = || rows().filter(|row| !row.as_ref().is_ok_and(|row| row.line <= line));
    // Counting takes no memory, unlike a million devices that are then refused.
    if text.bytes().filter(|byte| matches!(byte, b'\n' | b'\r')).nth(ROWS_MAX).is_some()
        && below().map_while(Result::ok).filter(|row| !row.is_empty()).nth(ROWS_MAX).is_some()
    {
        return Err(FileError::ManyRows);
    }
    header.begin(reading)?;
    below().try_for_each(|row| header.add(&row?, reading))
}

fn find_header(text: &str, choices: &[ColumnChoice]) -> Result<(Header, char), FileError> {
    let (mut found, mut failed) = (Vec::new(), None);
    for separator in SEPARATORS {
        let mut records = CsvRecords::new(text, separator);
        let mut top = Vec::new();
        while top.len() < TITLE_ROWS_MAX {
            match records.next() {
                Ok(Some(record)) => top.push(record),
                Ok(None) => break,
                Err(error) => {
                    failed = failed.or(Some(error));
                    break;
                }
            }
        }
        found.extend(Header::among(&top, choices).map(|header| (header, separator)));
    }
    let seen = || shown(text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default());
    let best = found.into_iter().rev().max_by_key(|(header, _)| header.score());
    best.ok_or_else(|| failed.unwrap_or_else(|| FileError::NoColumns { seen: seen() }))
}
