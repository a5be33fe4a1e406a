//! Finds the hidden rows and the merged cells of a sheet, which its values do not tell.
//!
//! Source: ECMA-376 Part 1 §18.3.1.73 (`row`) and §18.3.1.55 (`mergeCell`).

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Cursor};

use quick_xml::events::{BytesStart, Event};
use zip::ZipArchive;

use super::csv::{CsvRecord, VALUES_MAX};
use super::file::ROWS_MAX;
use super::values::CellType;

type Archive<'a> = ZipArchive<Cursor<&'a [u8]>>;

/// How a sheet looks. Rows count from 1, and columns from 0.
#[derive(Debug, Default)]
pub(super) struct SheetLayout {
    hidden: BTreeSet<usize>,
    /// The last row of each merged cell, by its first row and column.
    merged: BTreeMap<(usize, usize), usize>,
    /// By column, the merged cell that reaches down from an earlier row, with its last row.
    open: BTreeMap<usize, (usize, String, CellType)>,
}

impl SheetLayout {
    /// Returns `None` if the parts of the workbook are not at their usual places.
    pub(super) fn of(workbook: &[u8], sheet: &str) -> Option<Self> {
        let archive = &mut ZipArchive::new(Cursor::new(workbook)).ok()?;
        let id = look_up(archive, "xl/workbook.xml", ("name", sheet), "id")?;
        let target = look_up(archive, "xl/_rels/workbook.xml.rels", ("Id", &id), "Target")?;
        let path = target.strip_prefix('/').map_or_else(|| format!("xl/{target}"), str::to_owned);
        let (mut layout, mut line) = (Self::default(), 0_usize);
        each_element(archive, &path, |element| {
            let has_room = layout.hidden.len() + layout.merged.len() < 2 * ROWS_MAX;
            match element.local_name().as_ref() {
                "row" if has_room => {
                    let number = attribute(element, "r").and_then(|it| it.parse().ok());
                    line = number.unwrap_or(line.saturating_add(1));
                    let is_hidden =
                        matches!(attribute(element, "hidden").as_deref(), Some("1" | "true"));
                    layout.hidden.extend(is_hidden.then_some(line));
                }
                "mergeCell" if has_room => {
                    layout.merged.extend(attribute(element, "ref").and_then(|it| range(&it)));
                }
                _ => {}
            }
        })?;
        Some(layout)
    }

    pub(super) fn is_hidden(&self, line: usize) -> bool {
        self.hidden.contains(&line)
    }

    /// Gives a row the values of the merged cells that reach into it. Returns their bytes.
    pub(super) fn fill(&mut self, row: &mut CsvRecord) -> usize {
        self.open.retain(|_, (last, ..)| *last >= row.line);
        let mut bytes = 0;
        for (&column, (_, text, kind)) in &self.open {
            let width = row.values.len().max(column + 1);
            row.values.resize(width, String::new());
            row.kinds.resize(width, CellType::Text);
            (row.values[column], row.kinds[column]) = (text.clone(), *kind);
            bytes += text.len() + 1;
        }
        for (&(_, column), &last) in self.merged.range((row.line, 0)..(row.line, VALUES_MAX)) {
            if let Some((text, kind)) = row.values.get(column).zip(row.kinds.get(column)) {
                self.open.insert(column, (last, text.clone(), *kind));
            }
        }
        bytes
    }
}

/// Reads a range like `B2:C5` as its first row and column, and its last row.
fn range(text: &str) -> Option<((usize, usize), usize)> {
    let cell = |text: &str| {
        let (letters, row) = text.split_at(text.find(|it: char| it.is_ascii_digit())?);
        let column = letters.bytes().try_fold(0_usize, |sum, letter| {
            sum.checked_mul(26)?.checked_add(letter.checked_sub(b'@')?.into())
        });
        Some((row.parse().ok()?, column?.checked_sub(1)?))
    };
    let (first, last) = text.split_once(':')?;
    Some((cell(first)?, cell(last)?.0))
}

/// Returns the attribute `wanted` of the element that has this other attribute.
fn look_up(
    archive: &mut Archive<'_>,
    part: &str,
    known: (&str, &str),
    wanted: &str,
) -> Option<String> {
    let mut found = None;
    each_element(archive, part, |element| {
        if found.is_none() && attribute(element, known.0).as_deref() == Some(known.1) {
            found = attribute(element, wanted);
        }
    })?;
    found
}

fn attribute(element: &BytesStart<'_>, name: &str) -> Option<String> {
    let mut all = element.attributes();
    let found = all.with_checks(false).flatten().find(|it| it.key.local_name().as_ref() == name)?;
    Some(quick_xml::escape::unescape(&found.value).ok()?.into_owned())
}

fn each_element(
    archive: &mut Archive<'_>,
    part: &str,
    mut visit: impl FnMut(&BytesStart<'_>),
) -> Option<()> {
    let mut reader = quick_xml::Reader::from_reader(BufReader::new(archive.by_name(part).ok()?));
    let mut buffer = Vec::new();
    loop {
        let event = reader.read_event_into(&mut buffer).ok()?;
        if let Event::Start(element) | Event::Empty(element) = &event {
            visit(element);
        } else if event == Event::Eof {
            return Some(());
        }
        buffer.clear();
    }
}
