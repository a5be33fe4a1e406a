//! Tests the import of workbooks. The tests write the parts that ECMA-376 Part 1 §12.3 requires.

use std::io::{Cursor, Write};

use zip::write::SimpleFileOptions;

use super::file::{FileError, ParsedFile, ReadOptions};
use super::upload::Upload;
use super::workbook::measure;

const EUI: &str = "70b3d57ed0001234";
const KEY: &str = "00112233445566778899aabbccddeeff";

fn text(text: &str) -> String {
    format!(r#"<c t="inlineStr"><is><t>{text}</t></is></c>"#)
}

fn texts(all: &[&str]) -> String {
    all.iter().map(|one| text(one)).collect()
}

fn archive(parts: &[(String, String)]) -> Vec<u8> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in parts {
        zip.start_file(name.as_str(), SimpleFileOptions::default()).unwrap();
        zip.write_all(content.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// Builds a workbook from the names and rows of its sheets, and from further parts in `xl/`.
fn workbook(sheets: &[(&str, &[String])], more: &[(&str, &str)]) -> Vec<u8> {
    let link = |id: usize, kind: &str, target: &str| {
        let kinds = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
        format!(r#"<Relationship Id="r{id}" Type="{kinds}/{kind}" Target="{target}"/>"#)
    };
    let (mut parts, mut list, mut links) = (Vec::new(), String::new(), String::new());
    for (id, (name, rows)) in sheets.iter().enumerate() {
        list += &format!(r#"<sheet name="{name}" sheetId="{id}" r:id="r{id}"/>"#);
        links += &link(id, "worksheet", &format!("worksheets/sheet{id}.xml"));
        let (merges, rows): (Vec<_>, Vec<_>) = rows.iter().partition(|it| it.starts_with("<merge"));
        let row = |row: &String| match row.starts_with("<row") {
            true => row.clone(),
            false => format!("<row>{row}</row>"),
        };
        let (rows, merges): (String, String) =
            (rows.into_iter().map(row).collect(), merges.into_iter().cloned().collect());
        let sheet = format!("<worksheet><sheetData>{rows}</sheetData>{merges}</worksheet>");
        parts.push((format!("xl/worksheets/sheet{id}.xml"), sheet));
    }
    let root = link(0, "officeDocument", "xl/workbook.xml");
    for (name, links) in [("_rels/.rels", root), ("xl/_rels/workbook.xml.rels", links)] {
        parts.push((name.into(), format!("<Relationships>{links}</Relationships>")));
    }
    parts.push(("xl/workbook.xml".into(), format!("<workbook><sheets>{list}</sheets></workbook>")));
    parts.extend(more.iter().map(|(name, content)| (format!("xl/{name}"), (*content).to_owned())));
    archive(&parts)
}

fn read(bytes: &[u8]) -> Result<ParsedFile, FileError> {
    ParsedFile::of(bytes, ReadOptions::default())
}

#[test]
fn the_sheet_with_devices_is_found_and_read_below_its_title() {
    let rows = [
        text("Order 17"),
        String::new(),
        texts(&["DevEUI", "AppKey", "SN", "Comment", "tag.since"]),
        texts(&[EUI, KEY]) + r#"<c><v>6468</v></c><c t="s"><v>0</v></c><c s="1"><v>45658</v></c>"#,
    ];
    let strings = ("sharedStrings.xml", "<sst><si><t>Küche &amp; Bad</t></si></sst>");
    let styles = r#"<styleSheet><cellXfs><xf/><xf numFmtId="14"/></cellXfs></styleSheet>"#;
    let sheets = [("Read me", &[text("Thank you")][..]), ("Keys", &rows)];
    let reading = read(&workbook(&sheets, &[strings, ("styles.xml", styles)])).unwrap();
    let [row] = reading.rows.as_slice() else { panic!("{reading:?}") };
    let one = row.device.as_ref().unwrap();
    assert_eq!((row.line, one.device.dev_eui.as_str()), (4, EUI));
    assert_eq!(one.device_keys.as_ref().unwrap().nwk_key, KEY);
    assert_eq!(one.device.default_name.as_deref(), Some("6468"));
    assert_eq!(one.device.description.as_deref(), Some("Küche & Bad"));
    assert_eq!(one.device.tags["since"], "2025-01-01");
    assert_eq!(reading.notes, ["of the sheets `Read me`, `Keys`, only `Keys` is read"]);
}

#[test]
fn a_sheet_is_read_as_it_looks() {
    let rows = [
        texts(&["DevEUI", "Name", "Application"]),
        format!(r#"<row hidden="1">{}</row>"#, texts(&["70b3d57ed0000001", "old", "barn"])),
        text(EUI) + r#"<c s="1"><v>42</v></c>"#,
        r#"<mergeCells><mergeCell ref="C2:C3"/></mergeCells>"#.to_owned(),
    ];
    let styles = r#"<styleSheet><numFmts><numFmt numFmtId="164" formatCode="00000"/></numFmts>
        <cellXfs><xf/><xf numFmtId="164"/></cellXfs></styleSheet>"#;
    let reading = read(&workbook(&[("Keys", &rows)], &[("styles.xml", styles)])).unwrap();
    let [row] = reading.rows.as_slice() else { panic!("{reading:?}") };
    let device = &row.device.as_ref().unwrap().device;
    assert_eq!(
        [&device.name, &device.application_id].map(Option::as_deref),
        [Some("00042"), Some("barn")]
    );
    assert_eq!(reading.notes, ["rows that are hidden or filtered out are not read: 1"]);
}

#[test]
fn of_two_sheets_with_devices_the_user_chooses() {
    let rows = |eui| [text("DevEUI"), text(eui)];
    let book = workbook(&[("May", &rows("70b3d57ed0000001")), ("June", &rows(EUI))], &[]);
    assert!(read(&book).unwrap_err().to_string().ends_with("--sheet NAME: `May`, `June`"));
    let june = ReadOptions { sheet: Some("june".into()), ..ReadOptions::default() };
    let reading = ParsedFile::of(&book, june).unwrap();
    assert_eq!(reading.rows[0].device.as_ref().unwrap().device.dev_eui, EUI);
}

#[test]
fn an_upload_lists_the_sheets_and_the_columns_to_choose_from() {
    let rows = [texts(&["Unit", "Secret"]), texts(&[EUI, KEY])];
    let book = workbook(&[("May", &rows), ("June", &rows)], &[]);
    let june = ReadOptions { sheet: Some("june".into()), ..ReadOptions::default() };
    let (upload, read) = Upload::read(&book, june, false);
    let report = upload.into_report();
    assert!(read.is_err());
    assert_eq!((report.sheets.join(" "), report.sheet.as_str()), ("May June".into(), "June"));
    assert_eq!(report.columns[0].first_values, [EUI]);
}

#[test]
fn numbers_and_failed_formulas_are_no_euis_keys_or_addresses() {
    let rows = [
        texts(&["DevEUI", "DevAddr", "NwkSKey"]),
        "<c><v>1234567890123450</v></c>".to_owned(),
        text(EUI) + "<c><v>26011000</v></c>" + &text(KEY),
        texts(&[EUI, "26011e03"]) + r#"<c t="e"><f>A9</f><v>#REF!</v></c>"#,
    ];
    let reading = read(&workbook(&[("Keys", &rows)], &[])).unwrap();
    let reasons = ["DevEUI: a spreadsheet has", "DevAddr: a spreadsheet has", "NwkSKey: the cell"];
    assert_eq!(reading.rows.len(), reasons.len());
    for (row, reason) in reading.rows.iter().zip(reasons) {
        assert!(row.device.as_ref().unwrap_err().starts_with(reason), "{row:?}");
    }
}

#[test]
fn a_small_workbook_that_would_fill_the_memory_is_refused() {
    let large = |what| FileError::LargeWorkbook { what };
    let mut packed = archive(&[("xl/workbook.xml".into(), " ".repeat(100_000))]);
    assert_eq!(measure(&packed, 100_000), Ok(()));
    assert_eq!(measure(&packed, 99_999), Err(large("bytes")));
    // The archive states a size of 1 byte, in the local header and in the directory.
    while let Some(at) = packed.windows(4).position(|four| four == 100_000_u32.to_le_bytes()) {
        packed[at..at + 4].copy_from_slice(&1_u32.to_le_bytes());
    }
    assert!(measure(&packed, 99_999).is_err());

    let font = format!("<styleSheet><name val='{}'/></styleSheet>", "x".repeat(2_000));
    assert_eq!(read(&workbook(&[], &[("styles.xml", &font)])).unwrap_err(), large("cell styles"));
    let strings = format!("<sst><si><t>{}</t></si></sst>", "x".repeat(60_000));
    let mut rows = vec![text("DevEUI")];
    rows.resize(5_000, r#"<c/><c t="s"><v>0</v></c>"#.to_owned());
    let shared = workbook(&[("Keys", &rows)], &[("sharedStrings.xml", &strings)]);
    assert_eq!(read(&shared).unwrap_err(), large("bytes"));
    let corner = [text("DevEUI"), r#"<c r="XFD1048576"><v>1</v></c>"#.to_owned()];
    let corner = read(&workbook(&[("Keys", &corner)], &[]));
    assert!(matches!(corner, Err(FileError::ManyValues { .. })), "{corner:?}");
    let other = archive(&[("content.xml".into(), String::new())]);
    assert_eq!(read(&other).unwrap_err(), FileError::Spreadsheet);
}

#[test]
fn gateways_are_read_from_their_own_sheet() {
    let devices = [text("DevEUI"), text("70b3d57ed0000001")];
    let book = workbook(&[("May", &devices), ("Sites", &[text("Gateway ID"), text(EUI)])], &[]);
    let file = crate::gateways::read(&book, ReadOptions::default()).unwrap();
    assert_eq!(file.rows[0].gateway.as_ref().unwrap().gateway_id, EUI);
}
