//! Parses a file that lists devices to import. Each row of the file becomes either a device or an
//! error that says why the row cannot be imported.
//!
//! The parser works only on the file's bytes, and accesses neither the server nor the disk. It
//! reports each column that it does not use, and each whose meaning it has guessed.

use std::collections::{BTreeMap, BTreeSet};

use api::wire::{DeviceToImport, GivenDevice};
use serde_json::{Map, Value};

use super::columns::{self, Column, ColumnChoice, Match, TwoColumns};
use super::names::{Field, field_among_words, field_of, fold, is_second_choice};
use super::outline::Outline;
use super::record::DeviceRecord;
use super::text::text_of;
use super::values::{CellType, looks_like_key, number_error, shown};
use super::{byte_order, json, table, workbook};

/// Longest file that can be imported, in bytes.
pub const FILE_BYTES_MAX: usize = 256 << 20;
/// Maximum number of devices in one file.
pub const ROWS_MAX: usize = 1_000_000;
/// Maximum number of unknown column or field names, and of notes, that the import reports.
const LEFT_OUT_MAX: usize = 100;
/// The note for a file that has no sheets to choose from.
pub(super) const NO_WORKBOOK: &str = "--sheet is not used, because this is no workbook";

/// How much of a file is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum length of the file, and of a workbook after unpacking, in bytes.
    pub bytes: usize,
    /// Maximum number of devices.
    pub rows: usize,
    /// Maximum memory for the tags, variables and downlinks of all devices, in bytes. The length
    /// of the file does not limit it, because each row gets a copy of the names of its columns.
    pub text_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { bytes: FILE_BYTES_MAX, rows: ROWS_MAX, text_bytes: usize::MAX }
    }
}

/// The reason why a whole file cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each says itself what it is")]
pub enum FileError {
    #[error("{bytes} bytes, at most {bytes_max} are read: split the file")]
    TooLong { bytes: usize, bytes_max: usize },
    #[error("more than {FILE_BYTES_MAX} bytes: split the file")]
    LongInput,
    #[error("more than {rows_max} devices: split the file")]
    ManyRows { rows_max: usize },
    #[error("the devices have too many tags, variables or downlinks: split the file")]
    ManyTags,
    #[error(
        "this is an archive, or a spreadsheet that is encrypted or not xlsx: save the sheet as \
         xlsx or CSV, without a password"
    )]
    Spreadsheet,
    #[error("the workbook cannot be read ({why}): save it again, or as CSV")]
    Workbook { why: String },
    #[error("the workbook unpacks to too many {what}: save the sheet as CSV, or split it")]
    LargeWorkbook { what: &'static str },
    #[error("choose one of the sheets with --sheet NAME: {sheets}")]
    WhichSheet { sheets: String },
    #[error("--column: the file has no column `{name}`")]
    NoSuchColumn { name: String },
    #[error(transparent)]
    Text(#[from] user_text::TextError),
    #[error("this is no text: byte {at} is 0")]
    Binary { at: usize },
    #[error("the file has no devices: it is empty, or has only the names of its columns")]
    Empty,
    #[error(
        "no column is called DevEUI. The first line names the columns, like \
         dev_eui,join_eui,app_key,name; it is: {seen}. If the DevEUIs have another name, say \
         --column NAME=dev_eui"
    )]
    NoColumns { seen: String },
    #[error("line {line}: {two}")]
    TwoColumns { line: usize, two: TwoColumns },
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
    #[error("line {line}: a JSON list begins here and does not end: the file may be cut off")]
    OpenList { line: usize },
    #[error(
        "line {line}: the last row lacks values and its line break, so the file may be cut off. If \
         it is whole, add a line break at its end"
    )]
    OpenRow { line: usize },
    #[error("line {line}: a JSON object is needed here, like {{\"dev_eui\": \"..\"}}")]
    NotJson { line: usize },
    #[error("the file has no gateways: it is empty, or has only the names of its columns")]
    NoGateways,
    #[error("more than {rows_max} gateways: split the file")]
    ManyGateways { rows_max: usize },
    #[error(
        "no column is called gateway_id. The first line names the columns, like \
         gateway_id,name,latitude,longitude; it is: {seen}. If the EUIs have another name, say \
         --column NAME=gateway_id"
    )]
    NoGatewayColumns { seen: String },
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

/// One value of a row, with its column.
pub(super) type Cell<'a> = (&'a Column, &'a str, CellType);

/// What a row becomes: a device or a gateway. The readers of all formats work through this trait.
pub(super) trait Record: Sized {
    /// The JSON fields that can hold the list in a network server's API response.
    const LISTS: &[&str];

    /// Returns what a column holds, to judge by its name.
    fn field_of(path: &[&str]) -> (Option<Field>, Match);

    /// Adds a row of a table.
    fn add_cells<'a>(
        file: &mut ParsedFile<Self>,
        line: usize,
        cells: impl Iterator<Item = Cell<'a>>,
    ) -> Result<(), FileError>;

    /// Adds a JSON object whose text has so many bytes.
    fn add_object(
        file: &mut ParsedFile<Self>,
        line: usize,
        fields: Map<String, Value>,
        bytes: usize,
    ) -> Result<(), FileError>;

    /// Adds a row that cannot be read.
    fn add_error(file: &mut ParsedFile<Self>, line: usize, why: String) -> Result<(), FileError>;
}

impl Record for Row {
    const LISTS: &[&str] = &["devices", "result", "end_devices", "endDevices", "data"];

    fn field_of(path: &[&str]) -> (Option<Field>, Match) {
        match (field_of(path), path) {
            (Some(field), _) if is_second_choice(path) => (Some(field), Match::SecondChoice),
            (None, [only]) => (field_among_words(only), Match::AmongWords),
            (field, _) => (field, Match::Exact),
        }
    }

    fn add_cells<'a>(
        file: &mut ParsedFile,
        line: usize,
        cells: impl Iterator<Item = Cell<'a>>,
    ) -> Result<(), FileError> {
        let device = file.device(cells);
        file.add(line, device)
    }

    fn add_object(
        file: &mut ParsedFile,
        line: usize,
        fields: Map<String, Value>,
        bytes: usize,
    ) -> Result<(), FileError> {
        let device = json::device(fields, bytes, file);
        file.add(line, device)
    }

    fn add_error(file: &mut ParsedFile, line: usize, why: String) -> Result<(), FileError> {
        file.add(line, Err(why))
    }
}

/// The content of an import file.
#[derive(Clone, Debug)]
pub struct ParsedFile<R = Row> {
    /// The rows of the file, in the order of the file.
    pub rows: Vec<R>,
    /// Names of the columns and fields that the import does not use.
    pub left_out: BTreeSet<String>,
    /// Remarks for the user about the whole file.
    pub notes: Vec<String>,
    /// Whether the file has keys, or something that may be keys. A device without one is then
    /// most likely a mistake.
    pub has_keys: bool,
    pub(super) options: ReadOptions,
    /// The choices of `options` whose column has not been seen yet.
    unmatched: Vec<ColumnChoice>,
    pub(super) outline: Outline,
    /// What counts against [`Limits::text_bytes`] so far.
    text_bytes: usize,
}

/// What the user has said about a file.
#[derive(Clone, Debug, Default)]
pub struct ReadOptions {
    /// Whether to correct an EUI that starts with a known manufacturer prefix only when its bytes
    /// are reversed.
    pub reverse_euis: bool,
    /// The meaning of single columns.
    pub columns: Vec<ColumnChoice>,
    /// The sheet of a workbook.
    pub sheet: Option<String>,
    /// How much is read.
    pub limits: Limits,
}

/// Reads the rows of a file, whichever format it has.
pub(super) fn read_rows<R: Record>(
    bytes: &[u8],
    file: &mut ParsedFile<R>,
) -> Result<(), FileError> {
    let bytes_max = file.options.limits.bytes;
    if bytes.len() > bytes_max {
        return Err(FileError::TooLong { bytes: bytes.len(), bytes_max });
    }
    match bytes {
        [b'P', b'K', 3, 4, ..] => workbook::read(bytes, file)?,
        // A compound file: xls, or a workbook with a password.
        [0xD0, 0xCF, 0x11, 0xE0, ..] => return Err(FileError::Spreadsheet),
        _ => read_text(bytes, file)?,
    }
    if file.rows.is_empty() {
        return Err(FileError::Empty);
    }
    if let Some(choice) = file.unmatched.first() {
        return Err(FileError::NoSuchColumn { name: shown(&choice.name) });
    }
    Ok(())
}

fn read_text<R: Record>(bytes: &[u8], file: &mut ParsedFile<R>) -> Result<(), FileError> {
    let text = text_of(bytes, file)?;
    if file.options.sheet.is_some() {
        file.note(NO_WORKBOOK.to_owned());
    }
    match text.trim_start().chars().next() {
        None => Err(FileError::Empty),
        Some('{' | '[') => json::read(&text, file),
        Some(_) => table::read_csv(&text, file),
    }
}

impl<R> ParsedFile<R> {
    pub(super) fn new(options: ReadOptions) -> Self {
        Self {
            rows: Vec::new(),
            left_out: BTreeSet::new(),
            notes: Vec::new(),
            has_keys: false,
            unmatched: options.columns.clone(),
            options,
            outline: Outline::default(),
            text_bytes: 0,
        }
    }

    /// Fails if the file may have no further row.
    pub(super) fn check_room(&self) -> Result<(), FileError> {
        let rows_max = self.options.limits.rows;
        if self.rows.len() == rows_max { Err(FileError::ManyRows { rows_max }) } else { Ok(()) }
    }

    pub(super) fn left_out(&mut self, name: &str) {
        if self.left_out.len() < LEFT_OUT_MAX {
            self.left_out.insert(shown(name));
        }
    }

    /// Adds a remark, unless the file has it already or has too many.
    pub fn note(&mut self, note: String) {
        if self.notes.len() < LEFT_OUT_MAX && !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    /// Leaves one column for each field, and notes what the user should know about that.
    pub(super) fn settle(&mut self, columns: &mut [Column]) -> Result<(), TwoColumns> {
        self.unmatched.retain(|choice| !columns.iter().any(|column| choice.is_for(&column.name)));
        self.has_keys |= columns.iter().any(|column| match &column.field {
            Some(field) => field.is_key(),
            None => fold(&column.name).contains("key"),
        });
        columns::settle(columns)?.into_iter().for_each(|note| self.note(note));
        Ok(())
    }
}

impl ParsedFile {
    /// Reads the bytes of an import file.
    ///
    /// * Errors: [`FileError`]. An invalid row does not fail the whole file; the row's `device`
    ///   field then holds an `Err`.
    pub fn of(bytes: &[u8], options: ReadOptions) -> Result<Self, FileError> {
        let mut reading = Self::new(options);
        reading.read(bytes)?;
        Ok(reading)
    }

    pub(super) fn read(&mut self, bytes: &[u8]) -> Result<(), FileError> {
        read_rows(bytes, self)?;
        byte_order::settle(&mut self.rows, self.options.reverse_euis);
        self.find_duplicates();
        self.find_rounded_euis();
        Ok(())
    }

    pub(super) fn add(
        &mut self,
        line: usize,
        mut device: Result<DeviceToImport, String>,
    ) -> Result<(), FileError> {
        let limits = self.options.limits;
        self.check_room()?;
        if let Ok(one) = &mut device {
            self.has_keys |= one.device_keys.is_some() || one.session.is_some();
            tidy(&mut one.device);
            self.text_bytes = self.text_bytes.saturating_add(text_bytes(one));
        }
        if self.text_bytes > limits.text_bytes {
            return Err(FileError::ManyTags);
        }
        self.rows.push(Row { line, device });
        Ok(())
    }

    /// Builds a device from the values of one row.
    pub(super) fn device<'a>(
        &mut self,
        values: impl Iterator<Item = Cell<'a>>,
    ) -> Result<DeviceToImport, String> {
        let mut record = DeviceRecord::default();
        for (Column { name, field, .. }, text, kind) in values {
            match (field, kind) {
                (None, _) => self.has_keys = self.has_keys || looks_like_key(text),
                (Some(Field::Nothing), _) => {}
                (Some(_), CellType::Error) => {
                    return Err(format!(
                        "{}: the cell shows the error {}",
                        shown(name),
                        shown(text)
                    ));
                }
                // Even a number of the right length is not the digits that were typed: `26011E03`
                // becomes 26011000. Only a zero is sure.
                (Some(field), CellType::Number) if field.is_hexadecimal() => {
                    if text.bytes().any(|digit| digit != b'0') {
                        return Err(number_error(&shown(name), text));
                    }
                }
                (Some(field), _) => record.set(field, name, text)?,
            }
        }
        record.finish()
    }

    /// A spreadsheet keeps 15 digits of a number, and can save the 16th as a zero. Such an EUI
    /// cannot be told from a real one, but in a list that has no other kind it is suspect.
    fn find_rounded_euis(&mut self) {
        let devices = self.rows.iter().filter_map(|row| row.device.as_ref().ok());
        let mut numbers = devices
            .map(|one| &one.device.dev_eui)
            .filter(|eui| !eui.starts_with('0') && eui.bytes().all(|byte| byte.is_ascii_digit()));
        let Some(first) = numbers.next().filter(|eui| eui.ends_with('0')) else { return };
        if numbers.all(|eui| eui.ends_with('0')) {
            self.note(format!(
                "DevEUI {first} has no letter and ends in 0, as if a spreadsheet had rounded it: \
                 compare it with the label"
            ));
        }
    }

    /// Finds devices that appear in several rows. If a device appears in several identical rows,
    /// only the first row is kept. If a later row describes the same device differently, that row
    /// is marked as an error.
    fn find_duplicates(&mut self) {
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

/// Estimates the memory of a device's tags, variables and downlinks, in bytes.
fn text_bytes(one: &DeviceToImport) -> usize {
    let tags = one.device.tags.iter().chain(&one.device.variables);
    let tags = tags.map(|(name, value)| 96 + name.len() + value.len());
    // A parsed JSON value takes up to 80 times the bytes of its text.
    let objects = one.queue.iter().map(|queued| queued.item.object.as_ref());
    let queue = objects.map(|object| 256 + 80 * object.map_or(0, |value| value.to_string().len()));
    tags.chain(queue).sum()
}

/// Puts names on one line, and drops placeholders, which would erase what a device has here.
fn tidy(device: &mut GivenDevice) {
    for name in [&mut device.name, &mut device.default_name].into_iter().flatten() {
        if name.contains(['\n', '\r', '\t']) {
            *name = name.split_whitespace().collect::<Vec<_>>().join(" ");
        }
    }
    device.description.take_if(|text| text.is_empty());
    device.join_eui.take_if(|eui| eui.bytes().all(|digit| digit == b'0'));
}
