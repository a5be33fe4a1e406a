//! Tests what an upload adds to the parser: the outline of a file, the report, and the limits.

use api::wire::{DeviceVerdict, FileImportOptions, FileImportReport, ImportAction};

use super::file::{Limits, ReadOptions};
use super::names::{Field, field_of};
use super::upload::{UPLOAD_LIMITS, Upload};

const EUI: &str = "70b3d57ed0001234";
const KEY: &str = "00112233445566778899aabbccddeeff";

/// Returns the report of a preview on a server without devices.
fn preview(file: &str, options: ReadOptions) -> FileImportReport {
    let (mut upload, read) = Upload::read(file.as_bytes(), options, false);
    for batch in upload.to_check() {
        let verdicts = upload.devices(&batch).into_iter().map(|one| DeviceVerdict {
            dev_eui: one.device.dev_eui,
            action: ImportAction::Created,
            is_keyless: one.device_keys.is_none(),
            ..DeviceVerdict::default()
        });
        upload.add_checked(&batch, verdicts.collect());
    }
    let error = read.err().map(|error| error.to_string()).unwrap_or_default();
    FileImportReport { error, ..upload.into_report() }
}

fn with_columns(columns: &[(&str, &str)]) -> ReadOptions {
    let columns = columns.iter().map(|(name, field)| ((*name).to_owned(), (*field).to_owned()));
    let options = FileImportOptions { columns: columns.collect(), ..FileImportOptions::default() };
    Upload::read_options(&options).unwrap()
}

fn fields(report: &FileImportReport) -> Vec<(&str, &str)> {
    report.columns.iter().map(|column| (column.name.as_str(), column.field.as_str())).collect()
}

#[test]
fn columns_are_listed_even_if_the_file_cannot_be_read() {
    let file = format!("Delivery 7\nUnit;Secret;Floor\n{EUI};{KEY};2\n");
    let report = preview(&file, with_columns(&[]));
    assert!(report.error.contains("no column is called DevEUI"), "{report:?}");
    assert_eq!(fields(&report), [("Unit", "none"), ("Secret", "none"), ("Floor", "none")]);
    assert_eq!(report.columns[0].first_values, [EUI]);
    assert_eq!(report.columns[1].first_values, ["(key)"]);

    let chosen = [("Unit", "dev_eui"), ("Secret", "app_key"), ("Floor", "tag.a=b")];
    let report = preview(&file, with_columns(&chosen));
    assert_eq!((fields(&report), report.created), (chosen.to_vec(), 1));

    let report = preview(&format!("DevEUI,AppKey,Key\n{EUI},{KEY},{KEY}\n"), with_columns(&[]));
    assert!(report.error.ends_with("Leave one out"), "{}", report.error);
    assert_eq!(report.columns.len(), 3);
}

#[test]
fn a_device_is_not_offered_as_the_header() {
    let report = preview(&format!("{EUI},{KEY},hall\n{EUI},{KEY},loft\n"), with_columns(&[]));
    assert!(report.columns.is_empty() && !report.error.is_empty(), "{report:?}");
}

#[test]
fn the_fields_of_json_objects_are_listed_once() {
    let file = format!(
        r#"{{"ids": {{"dev_eui": "{EUI}"}}, "name": "", "lora_app_key": "{KEY}"}}
        {{"ids": {{"dev_eui": "70b3d57ed0001235"}}, "name": "hall"}}"#
    );
    let report = preview(&file, with_columns(&[]));
    let wanted = [("ids.dev_eui", "dev_eui"), ("lora_app_key", "app_key"), ("name", "name")];
    let mut found = fields(&report);
    found.sort_unstable();
    assert_eq!(found, wanted);
    assert_eq!(report.columns.iter().filter(|column| column.is_guessed).count(), 1);
}

#[test]
fn the_name_of_a_field_assigns_a_column_to_that_field() {
    let export = super::export::CsvColumns::new(true, true).header();
    let others = "sn,last_f_cnt_up,last_n_f_cnt_down,last_a_f_cnt_down,tag.a.b,variable.c";
    for name in export.trim_end().split(',').chain(others.split(',')) {
        let field: Field = field_of(&[name]).unwrap();
        assert_eq!(field_of(&[&field.name()]), Some(field), "{name}");
    }
}

#[test]
fn a_refused_row_names_the_parameter_that_helps_and_no_option() {
    let file = format!("dev_eui,app_key\n341200d07ed5b370,{KEY}\n70b3d57ed0001235,\nxyz,{KEY}\n");
    let report = preview(&file, with_columns(&[]));
    let remedies: Vec<_> =
        report.rows.iter().map(|row| (row.line, row.remedies.join(""))).collect();
    assert_eq!(
        remedies,
        [(2, "reverseEuis".into()), (3, "allowKeyless".into()), (4, String::new())]
    );
    assert!(report.rows[0].reasons[0].ends_with(&format!("Is it {EUI}?")), "{report:?}");
    assert!(!format!("{report:?}").contains("--"), "{report:?}");
}

#[test]
fn a_report_counts_all_rows_and_lists_a_late_refusal() {
    let rows: String = (0..600).map(|number| format!("70b3d57ed100{number:04x}\n")).collect();
    let report = preview(&format!("dev_eui\n{rows}xyz\n"), with_columns(&[]));
    assert_eq!((report.created, report.refused, report.rows.len()), (600, 1, 501));
    assert_eq!(report.rows[500].line, 602);
}

#[test]
fn a_small_file_cannot_take_much_memory() {
    let limited = |limits| ReadOptions { limits, ..ReadOptions::default() };
    let file = format!("dev_eui,tag.{}\n{}", "n".repeat(60_000), format!("{EUI},1\n").repeat(20));
    let report = preview(&file, limited(Limits { text_bytes: 1 << 20, ..UPLOAD_LIMITS }));
    assert!(report.error.contains("too many tags"), "{}", report.error);
    let report = preview(&file, limited(Limits { rows: 19, ..UPLOAD_LIMITS }));
    assert!(report.error.contains("more than 19 devices"), "{}", report.error);

    let values: Vec<_> = (0..20_000).map(|number| format!("\"{number}\":1")).collect();
    let file = format!("{{\"{}\": {{{}}}}}", "n".repeat(500_000), values.join(","));
    let report = preview(&file, limited(UPLOAD_LIMITS));
    assert_eq!(report.rows[0].reasons, ["the names of its nested fields are too long"]);
}
