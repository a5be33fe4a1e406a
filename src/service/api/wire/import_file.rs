//! The API's data types for importing a file of devices, and for its preview.

use schemars::JsonSchema;
use serde::Serialize;

use super::{DeviceChange, ImportAction, Tags};

/// How an uploaded file is read and imported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileImportOptions {
    /// Whether to report what the import would do, and write nothing.
    pub is_preview: bool,
    /// The application for new devices, unless the file names one that exists here.
    pub default_application_id: String,
    /// The device profile for new devices, unless the file names one that exists here.
    pub default_device_profile_id: String,
    /// The field that a column holds, by the column's name.
    pub columns: Tags,
    /// The sheet of a workbook; empty for the only one that lists devices.
    pub sheet: String,
    /// Whether existing devices are left as they are.
    pub new_only: bool,
    /// Whether the file replaces the session and the queue of a device that has them.
    pub replace_session: bool,
    /// Whether the file replaces the root keys of a device that has been activated.
    pub replace_keys: bool,
    /// Whether devices without a key are registered, although the file has keys.
    pub allow_keyless: bool,
    /// Whether the valid rows are imported even if others are refused.
    pub keep_going: bool,
    /// Whether EUIs that are written backwards are reversed.
    pub reverse_euis: bool,
}

/// One line of the response to an uploaded file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FileImportProgress {
    /// What the server is doing.
    pub import_step: FileImportStep,
    /// Number of rows that this step has finished.
    pub rows_done: u32,
    /// Number of rows that this step has in all.
    pub rows_total: u32,
    /// The result. Only the last line has it.
    pub report: Option<FileImportReport>,
}

/// A step of the import of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum FileImportStep {
    /// The file is being parsed.
    Reading,
    /// The rows are being compared with what the server has.
    Checking,
    /// New and changed devices are being written.
    Writing,
    /// The preview or the import is complete.
    Done,
    /// The preview or the import has stopped, and `report.error` says why.
    Failed,
}

/// What a file contains, and what its import does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FileImportReport {
    /// Why the preview or the import has stopped. Empty if it is complete.
    pub error: String,
    /// The columns of a table, or the fields of the first 100 JSON objects. Objects in the form of
    /// an export have none.
    pub columns: Vec<FileColumn>,
    /// The sheets of a workbook.
    pub sheets: Vec<String>,
    /// The sheet that was read.
    pub sheet: String,
    /// Remarks about the whole file.
    pub notes: Vec<String>,
    /// Number of new devices.
    pub created: u32,
    /// Number of existing devices that the import changes.
    pub changed: u32,
    /// Number of existing devices that already match the file.
    pub unchanged: u32,
    /// Number of existing devices that are skipped because `newOnly` is set.
    pub kept: u32,
    /// Number of rows that cannot be imported.
    pub refused: u32,
    /// Number of rows that are not refused, but have `reasons` for a second look.
    pub doubtful: u32,
    /// Number of devices that this request is known to have written.
    pub written: u32,
    /// Rows in the order of the file: the first 500 doubtful ones, and of the others the first 500
    /// for each action.
    pub rows: Vec<FileRow>,
}

/// A column of a file, and what the import takes it for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FileColumn {
    /// The name in the file. For a nested JSON value it is the path, with dots.
    pub name: String,
    /// The field that the column fills, like `dev_eui` or `tag.floor`, or `none`.
    pub field: String,
    /// Whether the field was guessed from a part of the name.
    pub is_guessed: bool,
    /// The first few values, shortened. Keys are replaced by `(key)`.
    pub first_values: Vec<String>,
}

/// A row of a file, and what the import does with it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FileRow {
    /// The line of the file at which the row begins, counted from 1.
    pub line: u32,
    /// DevEUI of the device. Empty if the row cannot be read.
    pub dev_eui: String,
    /// The name that the file gives the device.
    pub name: String,
    /// The action that the import takes for this row.
    pub action: ImportAction,
    /// The fields that the import changes, if the device already exists.
    pub changes: Vec<DeviceChange>,
    /// Why the row is refused or doubtful.
    pub reasons: Vec<String>,
    /// The query parameters that would remove a reason, like `reverseEuis`.
    pub remedies: Vec<String>,
}
