//! Reads devices from a workbook (xlsx, ECMA-376), with the crate `calamine`.
//!
//! A workbook is a ZIP archive, and a small one can unpack to gigabytes. It is therefore measured
//! first, and then read cell by cell. Formulas are not evaluated: their saved results count.
//! A row has what a person sees in it: numbers in their format, and the values of merged cells.

use std::io::{self, Cursor, Read};

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx};
use zip::ZipArchive;

use super::csv::{CsvRecord, ROW_BYTES_MAX, VALUES_MAX};
use super::file::{FileError, ParsedFile, Record};
use super::number_format::shown_number;
use super::sheet_layout::SheetLayout;
use super::table::{Header, TITLE_ROWS_MAX};
use super::values::{CellType, shown};

/// Maximum number of files in the archive, and so of sheets.
const PARTS_MAX: usize = 1_000;
/// Maximum size of the cell styles, in bytes.
const STYLES_BYTES_MAX: u64 = 16 << 20;
/// Maximum number of cell styles. Excel allows 65,490 of each of its two kinds.
const STYLES_MAX: usize = 1 << 17;
/// Longest font name or number format, in bytes. `calamine` copies them into each style.
const STYLE_TEXT_MAX: usize = 1_024;
/// Maximum number of sheets that are searched for devices.
const SHEETS_MAX: usize = 64;

type Workbook<'a> = Xlsx<Cursor<&'a [u8]>>;

/// Reads the one sheet that has a column of EUIs, or the sheet that the user has named.
pub(super) fn read<R: Record>(bytes: &[u8], reading: &mut ParsedFile<R>) -> Result<(), FileError> {
    let mut budget = reading.options.limits.bytes;
    measure(bytes, budget)?;
    let mut book = Workbook::new(Cursor::new(bytes)).map_err(damaged)?;
    let (sheet, mut header) = find_sheet(&mut book, reading, &mut budget)?;
    header.begin(reading)?;
    let mut layout = SheetLayout::of(bytes, &sheet).unwrap_or_default();
    let (mut hidden, mut room) = (0, budget);
    each_row(&mut book, &sheet, &mut budget, |mut row| {
        if row.line <= header.line {
            return Ok(true);
        }
        let merged = layout.fill(&mut row);
        room = room.checked_sub(merged).ok_or(FileError::LargeWorkbook { what: "bytes" })?;
        if layout.is_hidden(row.line) {
            hidden += 1;
        } else {
            header.add(&row, reading)?;
        }
        Ok(true)
    })?;
    if hidden > 0 {
        reading.note(format!("rows that are hidden or filtered out are not read: {hidden}"));
    }
    Ok(())
}

fn damaged(error: impl std::fmt::Display) -> FileError {
    FileError::Workbook { why: shown(&error.to_string()) }
}

/// Unpacks the archive without keeping it, because the sizes that it states can be wrong.
pub(super) fn measure(bytes: &[u8], bytes_max: usize) -> Result<(), FileError> {
    let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(damaged)?;
    if archive.len() > PARTS_MAX {
        return Err(FileError::LargeWorkbook { what: "parts" });
    }
    let mut left = u64::try_from(bytes_max).unwrap_or(u64::MAX);
    let mut is_xlsx = false;
    for index in 0..archive.len() {
        let part = archive.by_index(index).map_err(damaged)?;
        let name = part.name_raw().to_ascii_lowercase();
        is_xlsx |= name.ends_with(b"workbook.xml");
        let size = if part.size() > left {
            part.size()
        } else if name.ends_with(b"styles.xml") {
            measure_styles(part)?
        } else {
            io::copy(&mut part.take(left + 1), &mut io::sink()).map_err(damaged)?
        };
        left = left.checked_sub(size).ok_or(FileError::LargeWorkbook { what: "bytes" })?;
    }
    if is_xlsx { Ok(()) } else { Err(FileError::Spreadsheet) }
}

fn measure_styles(part: impl Read) -> Result<u64, FileError> {
    let mut xml = Vec::new();
    let mut part = part.take(STYLES_BYTES_MAX);
    part.read_to_end(&mut xml).map_err(damaged)?;
    let count = xml.windows(3).filter(|three| matches!(three, [b'<' | b':', b'x', b'f'])).count();
    let has_long_value = |quote: u8| {
        let batches = || xml.split(move |byte| *byte == quote);
        let mut pairs = batches().zip(batches().skip(1));
        pairs.any(|(name, value)| value.len() > STYLE_TEXT_MAX && name.trim_ascii().ends_with(b"="))
    };
    if part.limit() == 0 || count > STYLES_MAX || has_long_value(b'"') || has_long_value(b'\'') {
        return Err(FileError::LargeWorkbook { what: "cell styles" });
    }
    Ok(STYLES_BYTES_MAX - part.limit())
}

fn find_sheet<R: Record>(
    book: &mut Workbook<'_>,
    reading: &mut ParsedFile<R>,
    budget: &mut usize,
) -> Result<(String, Header), FileError> {
    let mut sheets = book.sheets_metadata().to_vec();
    sheets.retain(|sheet| sheet.typ == SheetType::WorkSheet);
    let all = listed(sheets.iter().map(|sheet| &sheet.name));
    let count = sheets.len();
    reading.outline.sheets = sheets.iter().take(SHEETS_MAX).map(|one| one.name.clone()).collect();
    match &reading.options.sheet {
        Some(name) => sheets.retain(|sheet| sheet.name.to_lowercase() == name.to_lowercase()),
        None => sheets.retain(|sheet| sheet.visible == SheetVisible::Visible),
    }
    if sheets.is_empty() || sheets.len() > SHEETS_MAX {
        return Err(FileError::WhichSheet { sheets: all });
    }
    let (mut found, mut seen, mut unnamed) = (Vec::new(), None, None);
    for sheet in sheets {
        let mut top = Vec::new();
        each_row(book, &sheet.name, budget, |row| {
            top.push(row);
            Ok(top.len() < TITLE_ROWS_MAX)
        })?;
        seen = seen.or_else(|| top.first().map(|row| shown(&row.values.join(","))));
        let widest =
            || Some((sheet.name.clone(), Header::widest::<R>(&top, &reading.options.columns)?));
        unnamed = unnamed.or_else(widest);
        found.extend(
            Header::among::<R>(&top, &reading.options.columns).map(|header| (sheet.name, header)),
        );
    }
    if found.len() > 1 {
        return Err(FileError::WhichSheet { sheets: listed(found.iter().map(|(name, _)| name)) });
    }
    let Some((name, header)) = found.pop() else {
        if let Some((name, header)) = unnamed {
            reading.outline.sheet = name;
            header.describe(&mut reading.outline);
        }
        return Err(seen.map_or(FileError::Empty, |seen| FileError::NoColumns { seen }));
    };
    if count > 1 {
        reading.note(format!("of the sheets {all}, only `{}` is read", shown(&name)));
    }
    reading.outline.sheet.clone_from(&name);
    Ok((name, header))
}

/// Lists the first few names for a message.
fn listed<'a>(mut names: impl Iterator<Item = &'a String>) -> String {
    let first: Vec<_> = names.by_ref().take(5).map(|name| format!("`{}`", shown(name))).collect();
    first.join(", ") + if names.next().is_some() { " .." } else { "" }
}

/// Passes each row that is not empty to `visit`, until that returns false.
///
/// * `budget`: the bytes that the cells may still take as CSV. The size of the archive does not
///   limit them, because many cells can share one long text.
fn each_row(
    book: &mut Workbook<'_>,
    sheet: &str,
    budget: &mut usize,
    mut visit: impl FnMut(CsvRecord) -> Result<bool, FileError>,
) -> Result<(), FileError> {
    let mut cells = book.worksheet_cells_reader(sheet).map_err(damaged)?;
    let (mut row, mut row_bytes) = (CsvRecord::default(), 0);
    while let Some((cell, style)) = cells.next_cell_with_style_id().map_err(damaged)? {
        let (above, column) = cell.get_position();
        let [above, column] = [above, column].map(|at| usize::try_from(at).unwrap_or(usize::MAX));
        let format = cells.styles().get(style).and_then(|style| style.number_format.as_ref());
        let (text, kind) = value_of(cell.get_value(), format.map_or("", |it| &it.format_code));
        let line = above.saturating_add(1);
        let filled = if line == row.line { row.values.len() } else { 0 };
        let skipped = if text.is_empty() { 0 } else { column.saturating_sub(filled) };
        let cost = text.len() + 1 + skipped;
        *budget = budget.checked_sub(cost).ok_or(FileError::LargeWorkbook { what: "bytes" })?;
        if text.trim().is_empty() {
            continue;
        }
        if line < row.line || (line == row.line && column < row.values.len()) {
            return Err(damaged("its cells are out of order"));
        }
        if line > row.line {
            let full = core::mem::replace(&mut row, CsvRecord { line, ..CsvRecord::default() });
            row_bytes = 0;
            if !full.is_empty() && !visit(full)? {
                return Ok(());
            }
        }
        row_bytes += text.len();
        if row_bytes > ROW_BYTES_MAX {
            return Err(FileError::LongRow { line, bytes_max: ROW_BYTES_MAX, quoted: false });
        }
        if column >= VALUES_MAX {
            return Err(FileError::ManyValues { line, values_max: VALUES_MAX });
        }
        row.values.resize(column, String::new());
        row.kinds.resize(column, CellType::Text);
        row.values.push(text);
        row.kinds.push(kind);
    }
    if !row.is_empty() {
        visit(row)?;
    }
    Ok(())
}

fn value_of(cell: &DataRef<'_>, format: &str) -> (String, CellType) {
    match cell {
        DataRef::Empty => (String::new(), CellType::Text),
        DataRef::SharedString(text) => ((*text).to_owned(), CellType::Text),
        DataRef::String(text) => (text.clone(), CellType::Text),
        DataRef::Bool(yes) => (yes.to_string(), CellType::Text),
        DataRef::Int(number) => (number.to_string(), CellType::Number),
        DataRef::Float(number) => (shown_number(*number, format), CellType::Number),
        DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => (text.clone(), CellType::Number),
        // Excel's calendar ends with the year 9999.
        DataRef::DateTime(time) if !(0.0..2_958_466.0).contains(&time.as_f64()) => {
            (time.as_f64().to_string(), CellType::Number)
        }
        DataRef::DateTime(time) => {
            let text = match time.to_ymd_hms_milli() {
                (year, month, day, 0, 0, 0, _) => format!("{year}-{month:02}-{day:02}"),
                (.., h, m, s, _) if time.as_f64() < 1.0 => format!("{h:02}:{m:02}:{s:02}"),
                (year, month, day, h, m, s, _) => {
                    format!("{year}-{month:02}-{day:02} {h:02}:{m:02}:{s:02}")
                }
            };
            (text, CellType::Number)
        }
        DataRef::Error(error) => (error.to_string(), CellType::Error),
    }
}
