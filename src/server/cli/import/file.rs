//! Parses a file that lists devices to import. Each row of the file becomes either a device or an
//! error that says why the row cannot be imported.
//!
//! The parser works only on the file's bytes, and accesses neither the server nor the disk. The
//! parser reports the names of unknown columns and fields to the user, instead of guessing what
//! they mean.

use std::collections::{BTreeMap, BTreeSet};

use node::api::wire::DeviceToImport;

use super::csv::{Records, SEPARATORS};
use super::names::{Field, field_of};
use super::record::Record;
use super::text::text_of;
use super::{csv, json};

/// Longest file that can be imported, in bytes.
pub const FILE_BYTES_MAX: usize = 256 << 20;
/// Maximum number of devices in one file.
pub const ROWS_MAX: usize = 1_000_000;
/// The header must be within this many rows of the top of the file. The header need not be the
/// first row, because a sheet can begin with a title.
const TITLE_ROWS_MAX: usize = 20;
/// Maximum number of unknown column or field names that the import reports to the user.
const LEFT_OUT_MAX: usize = 100;

/// The reason why a whole file cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each says itself what it is")]
pub enum FileError {
    #[error("{bytes} bytes, at most {FILE_BYTES_MAX} are read: split the file")]
    TooLong { bytes: usize },
    #[error("more than {ROWS_MAX} devices: split the file")]
    ManyRows,
    #[error("this is a spreadsheet or an archive: save the sheet as CSV and import that")]
    Spreadsheet,
    #[error(transparent)]
    Text(#[from] node::reading::TextError),
    #[error("this is no text: byte {at} is 0")]
    Binary { at: usize },
    #[error("the file has no devices: it is empty, or has only the names of its columns")]
    Empty,
    #[error(
        "no column is called DevEUI. The first line names the columns, like \
         dev_eui,join_eui,app_key,name; it is: {seen}"
    )]
    NoColumns { seen: String },
    #[error("line {line}: two columns are a {name}: `{first}` and `{second}`. Leave one out")]
    TwoColumns { line: usize, name: String, first: String, second: String },
    #[error(
        "line {line}: more than {bytes_max} bytes in one row{}",
        if *quoted { ": a quote may be missing at its end" } else { "" }
    )]
    LongRow { line: usize, bytes_max: usize, quoted: bool },
    #[error("line {line}: more than {values_max} values")]
    ManyValues { line: usize, values_max: usize },
    #[error("line {line}: the quote that begins in this row does not end")]
    OpenQuote { line: usize },
    #[error("line {line}: a JSON object begins here and does not end: the file may be cut off")]
    OpenObject { line: usize },
    #[error("line {line}: a JSON object is needed here, like {{\"dev_eui\": \"..\"}}")]
    NotJson { line: usize },
}

/// One row of an import file.
#[derive(Clone, Debug)]
pub struct Row {
    /// The line number at which the row begins in the file, starting at 1.
    pub line: usize,
    /// The parsed device, or an error message that explains why the row cannot be imported and how
    /// to fix it.
    pub device: Result<DeviceToImport, String>,
}

/// The content of an import file.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// The rows of the file, in the order of the file.
    pub rows: Vec<Row>,
    /// Names of the columns and fields that the import does not use.
    pub left_out: BTreeSet<String>,
    /// Remarks for the user about the whole file.
    pub notes: Vec<String>,
    /// Whether to correct EUIs that appear to have their bytes in reverse order.
    pub(super) reverse_euis: bool,
}

impl Reading {
    /// Reads the bytes of an import file.
    ///
    /// * `reverse_euis`: whether to correct the byte order of any EUI that appears to be backwards.
    ///   An EUI is considered backwards if it does not start with a known manufacturer prefix, but
    ///   the reversed EUI does.
    /// * Errors: [`FileError`]. An invalid row does not fail the whole file; the row's `device`
    ///   field then holds an `Err`.
    pub fn of(bytes: &[u8], reverse_euis: bool) -> Result<Self, FileError> {
        let mut reading = Self { reverse_euis, ..Self::default() };
        let text = text_of(bytes)?;
        if text.trim().is_empty() {
            return Err(FileError::Empty);
        }
        if text.trim_start().starts_with(['{', '[']) {
            json::read(&text, &mut reading)?;
        } else {
            reading.table(&text)?;
        }
        if reading.rows.is_empty() {
            return Err(FileError::Empty);
        }
        reading.find_twins();
        Ok(reading)
    }

    pub(super) fn add(
        &mut self,
        line: usize,
        device: Result<DeviceToImport, String>,
    ) -> Result<(), FileError> {
        if self.rows.len() == ROWS_MAX {
            return Err(FileError::ManyRows);
        }
        self.rows.push(Row { line, device });
        Ok(())
    }

    pub(super) fn left_out(&mut self, name: &str) {
        if self.left_out.len() < LEFT_OUT_MAX {
            self.left_out.insert(super::values::shown(name));
        }
    }

    fn table(&mut self, text: &str) -> Result<(), FileError> {
        let (mut records, columns) = self.columns(text)?;
        while let Some(record) = records.next()? {
            if record.is_empty() {
                continue;
            }
            let device = self.device(&record, &columns);
            self.add(record.line, device)?;
        }
        Ok(())
    }

    fn device(&self, row: &csv::Record, columns: &Columns) -> Result<DeviceToImport, String> {
        if row.values.iter().skip(columns.len()).any(|value| !value.trim().is_empty()) {
            return Err(format!(
                "{} values under {} columns: put a value that holds a separator in quotes",
                row.values.len(),
                columns.len()
            ));
        }
        let mut record = Record::default();
        for ((name, field), value) in columns.iter().zip(&row.values) {
            if let Some(field) = field {
                record.set(field, name, value, self.reverse_euis)?;
            }
        }
        record.finish()
    }

    /// Finds the header row, and detects which separator the table uses.
    fn columns<'a>(&mut self, text: &'a str) -> Result<(Records<'a>, Columns), FileError> {
        let mut failed = None;
        for separator in SEPARATORS {
            let mut records = Records::new(text, separator);
            for _ in 0..TITLE_ROWS_MAX {
                let record = match records.next() {
                    Ok(Some(record)) => record,
                    Ok(None) => break,
                    Err(error) => {
                        failed = failed.or(Some(error));
                        break;
                    }
                };
                let column = |name: &String| {
                    let name = name.trim();
                    // This loop tries each possible separator. If a column name still contains a
                    // separator, the line was split on the wrong character, so ignore that column.
                    let field = field_of(&[name]).filter(|_| !name.contains(SEPARATORS));
                    (name.to_owned(), field)
                };
                let columns: Columns = record.values.iter().map(column).collect();
                if columns.iter().any(|(_, field)| *field == Some(Field::DevEui)) {
                    self.check_columns(record.line, &columns)?;
                    return Ok((records, columns));
                }
            }
        }
        let seen = text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default();
        Err(failed.unwrap_or(FileError::NoColumns { seen: super::values::shown(seen) }))
    }

    fn check_columns(&mut self, line: usize, columns: &Columns) -> Result<(), FileError> {
        let mut seen: BTreeMap<&Field, &str> = BTreeMap::new();
        for (name, field) in columns {
            match field {
                None if !name.is_empty() => self.left_out(name),
                // Two columns must not map to the same device field. The ID field and the
                // description field are exempt from this rule. If several columns hold an ID or a
                // description, the last non-empty value wins.
                None | Some(Field::Id | Field::Description | Field::Nothing) => {}
                Some(field) => {
                    if let Some(first) = seen.insert(field, name) {
                        return Err(FileError::TwoColumns {
                            line,
                            name: format!("{field:?}"),
                            first: super::values::shown(first),
                            second: super::values::shown(name),
                        });
                    }
                }
            }
        }
        Ok(())
    }

    /// Finds devices that appear in several rows. If a device appears in several identical rows,
    /// only the first row is kept. If a later row describes the same device differently, that row
    /// is marked as an error.
    fn find_twins(&mut self) {
        let mut seen: BTreeMap<String, usize> = BTreeMap::new();
        let mut dropped = BTreeSet::new();
        for at in 0..self.rows.len() {
            let Ok(device) = &self.rows[at].device else { continue };
            let Some(first) = seen.get(&device.device.dev_eui).copied() else {
                seen.insert(device.device.dev_eui.clone(), at);
                continue;
            };
            let line = self.rows[first].line;
            if self.rows[first].device.as_ref().ok() == Some(device) {
                dropped.insert(at);
            } else {
                let eui = &device.device.dev_eui;
                let why = format!("device {eui} is already in line {line}, with other values");
                self.rows[at].device = Err(why);
            }
        }
        if !dropped.is_empty() {
            self.notes.push(format!("{} repeated rows are ignored", dropped.len()));
            let mut at = 0;
            self.rows.retain(|_| {
                at += 1;
                !dropped.contains(&(at - 1))
            });
        }
    }
}

/// The columns of a table. Each entry holds the column's name and the device field that the column
/// maps to, if any.
type Columns = Vec<(String, Option<Field>)>;
