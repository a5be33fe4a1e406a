//! Turns the rows of a table, from a CSV file or a workbook, into devices or gateways.

use lorawan::DevEui;

use super::columns::{Column, ColumnChoice, Match};
use super::csv::{CsvRecord, CsvRecords, SEPARATORS};
use super::file::{FileError, ParsedFile, Record};
use super::names::Field;
use super::outline::Outline;
use super::values::{looks_like_key, shown, without_text_mark};

/// The header must be within this many rows of the top of the file. The header need not be the
/// first row, because a sheet can begin with a title.
pub(super) const TITLE_ROWS_MAX: usize = 20;

/// A row that names the columns.
pub(super) struct Header {
    pub(super) line: usize,
    columns: Vec<Column>,
    /// The first rows below the header, for a preview.
    below: Vec<CsvRecord>,
}

impl Header {
    /// Returns the row that is most like a header: a title can mention the DevEUI, too.
    pub(super) fn among<R: Record>(rows: &[CsvRecord], choices: &[ColumnChoice]) -> Option<Self> {
        let headers = rows.iter().map(|row| Self::of::<R>(row, choices));
        let best = headers.filter(|header| header.eui().is_some()).rev().max_by_key(Self::score);
        best.map(|header| header.above(rows))
    }

    /// Returns the first of the widest rows, for a table in which no name means the DevEUI. A row
    /// with an EUI or a key is no header: its device would be lost.
    pub(super) fn widest<R: Record>(rows: &[CsvRecord], choices: &[ColumnChoice]) -> Option<Self> {
        let is_data = |text: &String| text.trim().parse::<DevEui>().is_ok() || looks_like_key(text);
        let above_data = rows.iter().take_while(|row| !row.values.iter().any(is_data));
        let headers: Vec<_> = above_data.map(|row| Self::of::<R>(row, choices)).collect();
        headers.into_iter().rev().max_by_key(Self::width).map(|header| header.above(rows))
    }

    fn of<R: Record>(row: &CsvRecord, choices: &[ColumnChoice]) -> Self {
        let columns = row.values.iter().map(|name| Column::of::<R>(&[name.trim()], choices));
        Self { line: row.line, columns: columns.collect(), below: Vec::new() }
    }

    fn above(self, rows: &[CsvRecord]) -> Self {
        let below = rows.iter().filter(|row| row.line > self.line).cloned().collect();
        Self { below, ..self }
    }

    fn width(&self) -> usize {
        self.columns.iter().filter(|column| !column.name.is_empty()).count()
    }

    /// Lists the columns with their first values.
    pub(super) fn describe(&self, outline: &mut Outline) {
        for (at, column) in self.columns.iter().enumerate() {
            let values = self.below.iter().filter_map(|row| row.values.get(at));
            outline.add(column, values.map(String::as_str));
        }
    }

    fn eui(&self) -> Option<Match> {
        let columns = self
            .columns
            .iter()
            .filter(|column| matches!(column.field, Some(Field::DevEui | Field::GatewayEui)));
        columns.map(|column| column.matched).min()
    }

    fn score(&self) -> (usize, bool, usize) {
        let known = self.columns.iter().filter(|column| column.field.is_some()).count();
        (known, self.eui() < Some(Match::AmongWords), self.columns.len())
    }

    /// Prepares the reading of the rows below the header.
    pub(super) fn begin<R>(&mut self, reading: &mut ParsedFile<R>) -> Result<(), FileError> {
        let line = self.line;
        let settled = reading.settle(&mut self.columns);
        self.describe(&mut reading.outline);
        settled.map_err(|two| FileError::TwoColumns { line, two })?;
        for column in &self.columns {
            if column.field.is_none() && !column.name.is_empty() {
                reading.left_out(&column.name);
            }
        }
        Ok(())
    }

    /// Adds one row. Skips empty rows, and the header where a long list repeats it.
    pub(super) fn add<R: Record>(
        &self,
        row: &CsvRecord,
        reading: &mut ParsedFile<R>,
    ) -> Result<(), FileError> {
        let names = self.columns.iter().map(|column| column.name.as_str());
        if row.is_empty() || names.eq(row.values.iter().map(|value| value.trim())) {
            return Ok(());
        }
        let (values, columns) = (row.values.len(), self.columns.len());
        if row.values.iter().skip(columns).any(|value| !value.trim().is_empty()) {
            let how = "name each column, and put a value that holds a separator in quotes";
            let why = format!("{values} values under {columns} columns: {how}");
            return R::add_error(reading, row.line, why);
        }
        let cells = self.columns.iter().zip(&row.values).enumerate();
        let cells = cells.map(|(at, (column, text))| {
            (column, without_text_mark(text), row.kinds.get(at).copied().unwrap_or_default())
        });
        R::add_cells(reading, row.line, cells)
    }
}

/// Reads a CSV file, whichever separator it has.
pub(super) fn read_csv<R: Record>(
    text: &str,
    reading: &mut ParsedFile<R>,
) -> Result<(), FileError> {
    let (mut header, separator) =
        find_header::<R>(text, &reading.options.columns, &mut reading.outline)?;
    let rows_max = reading.options.limits.rows;
    let rows = || {
        let mut records = CsvRecords::new(text, separator);
        core::iter::from_fn(move || records.next().transpose())
    };
    let line = header.line;
    let below = || rows().filter(|row| !row.as_ref().is_ok_and(|row| row.line <= line));
    // Counting takes no memory, unlike a million devices that are then refused.
    if text.bytes().filter(|byte| matches!(byte, b'\n' | b'\r')).nth(rows_max).is_some()
        && below().map_while(Result::ok).filter(|row| !row.is_empty()).nth(rows_max).is_some()
    {
        return Err(FileError::ManyRows { rows_max });
    }
    header.begin(reading)?;
    // Programs write all separators of a row, even before empty values.
    let (mut full, mut short) = (0, Vec::new());
    let mut last_line = line;
    for row in below() {
        let row = row?;
        header.add(&row, reading)?;
        last_line = row.line;
        if row.values.len() >= header.columns.len() {
            full += 1;
        } else if !row.is_empty() && short.len() < 2 {
            short.push(row.line);
        }
    }
    let is_cut_off = full > 0 && short == [last_line] && !text.ends_with(['\n', '\r']);
    if is_cut_off { Err(FileError::OpenRow { line: last_line }) } else { Ok(()) }
}

fn find_header<R: Record>(
    text: &str,
    choices: &[ColumnChoice],
    outline: &mut Outline,
) -> Result<(Header, char), FileError> {
    let (mut found, mut tops, mut failed) = (Vec::new(), Vec::new(), None);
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
        found.extend(Header::among::<R>(&top, choices).map(|header| (header, separator)));
        tops.push(top);
    }
    if found.is_empty() {
        let widest = tops.iter().filter_map(|top| Header::widest::<R>(top, choices));
        // A wrong separator makes one column of each line, and hides the EUIs in it.
        if let Some(header) =
            widest.rev().max_by_key(Header::width).filter(|header| header.width() > 1)
        {
            header.describe(outline);
        }
    }
    let seen = || shown(text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default());
    let best = found.into_iter().rev().max_by_key(|(header, _)| header.score());
    best.ok_or_else(|| failed.unwrap_or_else(|| FileError::NoColumns { seen: seen() }))
}
