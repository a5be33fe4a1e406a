//! Collects the results for a file that was uploaded to the HTTP API, and builds its report.
//!
//! The caller sends the batches to the node and passes the verdicts back. The messages here name
//! no option of the command line: a row lists the query parameters that would help as `remedies`.

use std::collections::{BTreeMap, BTreeSet};

use api::ApiError;
use api::wire::{
    DeviceToImport, DeviceVerdict, FileImportOptions, FileImportReport, FileRow, ImportAction,
};

use super::batch::{batches_of, is_written};
use super::byte_order::REVERSE_ADVICE;
use super::columns::{COLUMN_ADVICE, ColumnChoice};
use super::file::{FileError, Limits, NO_WORKBOOK, ParsedFile, ReadOptions, Row};
use super::values::shown;

/// The limits of an upload. They are lower than those of the command line, because the rows take
/// the memory of a node.
pub const UPLOAD_LIMITS: Limits = Limits { bytes: 64 << 20, rows: 200_000, text_bytes: 128 << 20 };
/// Maximum number of rows that a report lists for each action, and of doubtful rows.
const ROWS_LISTED_MAX: usize = 500;
/// Longest name of a device in a report, in characters.
const NAME_MAX: usize = 200;
/// The reason for a new device without a key in a file that has keys.
const KEYLESS: &str = "no key is given, so it could neither join nor send";
/// Pairs of a part of the reason for a refusal and the query parameter that can remove it.
const REMEDIES: [(&str, &str); 6] = [
    ("say which application", "defaultApplicationId"),
    ("there is no application", "defaultApplicationId"),
    ("say which device profile", "defaultDeviceProfileId"),
    ("there is no device profile", "defaultDeviceProfileId"),
    ("region: ", "defaultDeviceProfileId"),
    (KEYLESS, "allowKeyless"),
];

/// One of the two things that every device belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Parent {
    /// The device's application.
    Application,
    /// The device's profile.
    Profile,
}

/// An uploaded file, with what the node has said about its rows.
#[derive(Debug)]
pub struct Upload {
    file: ParsedFile,
    /// One for each row; `None` until the row is checked.
    verdicts: Vec<Option<DeviceVerdict>>,
    /// Whether a new device without a key is refused.
    needs_keys: bool,
    written: u32,
}

impl Upload {
    /// Converts the options of a request into those of the parser.
    ///
    /// * Errors: a column is assigned to a field that does not exist.
    pub fn read_options(options: &FileImportOptions) -> Result<ReadOptions, ApiError> {
        let columns = options.columns.iter().map(|(name, field)| {
            ColumnChoice::new(name, field)
                .map_err(|why| ApiError::invalid(&format!("columns[{}]", shown(name)), why))
        });
        Ok(ReadOptions {
            reverse_euis: options.reverse_euis,
            columns: columns.collect::<Result<_, _>>()?,
            sheet: Some(options.sheet.clone()).filter(|sheet| !sheet.is_empty()),
            limits: UPLOAD_LIMITS,
        })
    }

    /// Parses a file. If it cannot be read, the second value says why. The upload then has no
    /// rows, but its report lists the columns and sheets that were found.
    pub fn read(
        bytes: &[u8],
        options: ReadOptions,
        allow_keyless: bool,
    ) -> (Self, Result<(), ApiError>) {
        let mut file = ParsedFile::new(options);
        let result = file.read(bytes).map_err(|error| ApiError::invalid("file", explained(&error)));
        if result.is_err() {
            file.rows = Vec::new();
        }
        let verdicts = file.rows.iter().map(|row| {
            let error = row.device.as_ref().err()?.clone();
            Some(DeviceVerdict { action: ImportAction::Refused, error, ..DeviceVerdict::default() })
        });
        let verdicts = verdicts.collect();
        let needs_keys = file.has_keys && !allow_keyless;
        (Self { file, verdicts, needs_keys, written: 0 }, result)
    }

    /// Returns the applications or the profiles that the file names.
    pub fn named(&mut self, parent: Parent) -> BTreeSet<String> {
        self.names(parent).filter_map(|name| name.clone()).filter(|name| !name.is_empty()).collect()
    }

    /// Takes the names that belong to another server out of the rows, so that the default counts.
    pub fn forget(&mut self, parent: Parent, foreign: &BTreeSet<String>) {
        let word = match parent {
            Parent::Application => "application",
            Parent::Profile => "profile",
        };
        for name in foreign {
            let name = shown(name);
            self.file.note(format!("the file's {word} `{name}` does not exist here: not used"));
        }
        for name in self.names(parent) {
            name.take_if(|name| foreign.contains(name));
        }
    }

    fn names(&mut self, parent: Parent) -> impl Iterator<Item = &mut Option<String>> {
        let devices = self.file.rows.iter_mut().filter_map(|row| row.device.as_mut().ok());
        devices.map(move |one| match parent {
            Parent::Application => &mut one.device.application_id,
            Parent::Profile => &mut one.device.device_profile_id,
        })
    }

    /// Returns the batches of rows that have no verdict yet.
    pub fn to_check(&self) -> Vec<Vec<usize>> {
        self.batches(|verdict| verdict.is_none())
    }

    /// Returns the batches of rows that create or change a device.
    pub fn to_write(&self) -> Vec<Vec<usize>> {
        self.batches(|verdict| verdict.is_some_and(|verdict| is_written(verdict.action)))
    }

    fn batches(&self, wanted: fn(Option<&DeviceVerdict>) -> bool) -> Vec<Vec<usize>> {
        let all = 0..self.verdicts.len();
        batches_of(&self.file.rows, all.filter(|at| wanted(self.verdicts[*at].as_ref())))
    }

    /// Returns the devices of a batch.
    pub fn devices(&self, batch: &[usize]) -> Vec<DeviceToImport> {
        batch.iter().filter_map(|at| self.file.rows[*at].device.as_ref().ok()).cloned().collect()
    }

    /// Records what the import would do with a batch.
    pub fn add_checked(&mut self, batch: &[usize], verdicts: Vec<DeviceVerdict>) {
        for (at, mut verdict) in batch.iter().zip(verdicts) {
            if self.needs_keys && verdict.is_keyless && verdict.action == ImportAction::Created {
                (verdict.action, verdict.error) = (ImportAction::Refused, KEYLESS.to_owned());
            }
            self.verdicts[*at] = Some(verdict);
        }
    }

    /// Records what the import has done with a batch.
    pub fn add_written(&mut self, batch: &[usize], verdicts: Vec<DeviceVerdict>) {
        for (at, verdict) in batch.iter().zip(verdicts) {
            self.written += u32::from(is_written(verdict.action));
            self.verdicts[*at] = Some(verdict);
        }
    }

    /// Returns the number of rows that cannot be imported.
    pub fn refused(&self) -> usize {
        self.verdicts.iter().flatten().filter(|one| one.action == ImportAction::Refused).count()
    }

    /// Builds the report. Rows that have not been checked are left out.
    pub fn into_report(self) -> FileImportReport {
        let ParsedFile { rows, mut notes, outline, .. } = self.file;
        notes.retain(|note| note != NO_WORKBOOK);
        let mut report = FileImportReport {
            columns: outline.columns,
            sheets: outline.sheets,
            sheet: outline.sheet,
            notes,
            written: self.written,
            ..FileImportReport::default()
        };
        let unlisted = self.file.left_out.into_iter().filter(|_| report.columns.is_empty());
        let unlisted: Vec<_> = unlisted.map(|name| format!("`{name}` is not used")).collect();
        report.notes.extend(unlisted);
        let mut listed: BTreeMap<Option<u8>, usize> = BTreeMap::new();
        for (row, verdict) in rows.iter().zip(self.verdicts) {
            let Some(verdict) = verdict else { continue };
            let row = described(row, verdict);
            let is_doubtful = row.action != ImportAction::Refused && !row.reasons.is_empty();
            report.doubtful += u32::from(is_doubtful);
            *match row.action {
                ImportAction::Created => &mut report.created,
                ImportAction::Changed => &mut report.changed,
                ImportAction::Unchanged => &mut report.unchanged,
                ImportAction::Kept => &mut report.kept,
                ImportAction::Refused => &mut report.refused,
            } += 1;
            let count = listed.entry((!is_doubtful).then_some(row.action as u8)).or_default();
            if *count < ROWS_LISTED_MAX {
                *count += 1;
                report.rows.push(row);
            }
        }
        report
    }
}

fn described(row: &Row, verdict: DeviceVerdict) -> FileRow {
    let given = row.device.as_ref().ok().map(|one| &one.device);
    let name = given.and_then(|one| one.name.as_ref().or(one.default_name.as_ref()));
    let (mut reasons, mut remedies) = (Vec::new(), BTreeSet::new());
    if let Some(why) = verdict.error.strip_suffix(REVERSE_ADVICE) {
        reasons.push(why.to_owned());
        remedies.insert("reverseEuis");
    } else if verdict.action == ImportAction::Refused {
        let helping = REMEDIES.iter().filter(|(why, _)| verdict.error.contains(why));
        remedies.extend(helping.map(|(_, remedy)| *remedy));
        reasons.push(without_column_advice(&verdict.error));
    } else {
        reasons = verdict.notes;
        for field in &verdict.kept_fields {
            reasons.push(format!("the device keeps its {field}, although the file differs"));
            remedies.insert(if field == "keys" { "replaceKeys" } else { "replaceSession" });
        }
    }
    FileRow {
        line: u32::try_from(row.line).unwrap_or(u32::MAX),
        dev_eui: verdict.dev_eui,
        name: name.map_or_else(String::new, |name| name.chars().take(NAME_MAX).collect()),
        action: verdict.action,
        changes: verdict.changes,
        reasons,
        remedies: remedies.into_iter().map(str::to_owned).collect(),
    }
}

/// Returns the message of an error without the options of the command line.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other messages need no rewording")]
fn explained(error: &FileError) -> String {
    match error {
        FileError::WhichSheet { sheets } => format!("choose one of the sheets {sheets}"),
        FileError::NoSuchColumn { name } => format!("it has no column `{name}`"),
        FileError::NoColumns { .. } => {
            "no column is called DevEUI. The first line must name the columns, like \
             dev_eui,app_key,name. If the DevEUIs have another name, say which column has them"
                .to_owned()
        }
        other => without_column_advice(&other.to_string()),
    }
}

fn without_column_advice(message: &str) -> String {
    message.split_once(COLUMN_ADVICE).map_or(message, |(why, _)| why).to_owned()
}
