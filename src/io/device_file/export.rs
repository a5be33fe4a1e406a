//! Writes devices in the forms that an import reads: CSV (RFC 4180) that is safe to open in a
//! spreadsheet, or one JSON object a line.

use std::collections::BTreeSet;

use api::wire::{DeviceToImport, ImportedSession};
use serde_json::json;

use super::csv::{SEPARATORS, VALUES_MAX};
use super::values::needs_text_mark;

/// The name of a column, and the function that gives its text.
type ExportColumn<T> = (&'static str, fn(&T) -> String);

const REGISTRATION: [ExportColumn<DeviceToImport>; 9] = [
    ("dev_eui", |one| digits(&one.device.dev_eui)),
    ("join_eui", |one| digits(&text(one.device.join_eui.as_ref()))),
    ("name", |one| text(one.device.name.as_ref())),
    ("description", |one| text(one.device.description.as_ref())),
    ("application", |one| text(one.device.application_id.as_ref())),
    ("device_profile", |one| text(one.device.device_profile_id.as_ref())),
    ("region", |one| text(one.region.as_ref())),
    ("is_disabled", |one| text(one.device.is_disabled)),
    ("skip_fcnt_check", |one| text(one.device.skip_fcnt_check)),
];
const KEYS: [&str; 3] = ["app_key", "nwk_key", "lorawan_version"];
const SESSION: [ExportColumn<ImportedSession>; 18] = [
    ("dev_addr", |one| digits(&one.dev_addr)),
    ("app_s_key", |one| digits(&one.app_s_key)),
    ("f_nwk_s_int_key", |one| digits(&one.f_nwk_s_int_key)),
    ("s_nwk_s_int_key", |one| digits(&one.s_nwk_s_int_key)),
    ("nwk_s_enc_key", |one| digits(&one.nwk_s_enc_key)),
    ("f_cnt_up", |one| one.f_cnt_up.to_string()),
    ("n_f_cnt_down", |one| one.n_f_cnt_down.to_string()),
    ("a_f_cnt_down", |one| one.a_f_cnt_down.to_string()),
    ("rx1_delay", |one| text(one.rx1_delay)),
    ("rx1_dr_offset", |one| text(one.rx1_dr_offset)),
    ("rx2_dr", |one| text(one.rx2_dr)),
    ("rx2_frequency", |one| text(one.rx2_frequency)),
    ("session_version", |one| one.mac_version.clone()),
    ("session_channels", |one| one.channels.clone()),
    ("session_dr", |one| one.dr.to_string()),
    ("session_tx_power", |one| one.tx_power.to_string()),
    ("session_nb_trans", |one| one.nb_trans.to_string()),
    ("session_abp", |one| text(one.abp)),
];

/// Formats devices as one JSON object a line.
pub fn json_lines(devices: &[DeviceToImport]) -> String {
    devices.iter().map(|one| json!(one).to_string() + "\n").collect()
}

/// Formats devices as CSV.
///
/// * Errors: see [`CsvColumns::add`].
pub fn csv(devices: &[DeviceToImport], keys: bool, sessions: bool) -> Result<String, String> {
    let mut columns = CsvColumns::new(keys, sessions);
    columns.add(devices)?;
    Ok(columns.header() + &columns.rows(devices))
}

/// The columns of an export as CSV. Each tag and each variable has one.
#[derive(Clone, Debug)]
pub struct CsvColumns {
    keys: bool,
    /// Few devices have a GenAppKey, so only their exports have its column.
    has_gen_app_key: bool,
    session: &'static [ExportColumn<ImportedSession>],
    tags: BTreeSet<String>,
    variables: BTreeSet<String>,
}

impl CsvColumns {
    /// Returns the columns for devices without tags and variables.
    pub fn new(keys: bool, sessions: bool) -> Self {
        let session = if sessions { &SESSION[..] } else { &[] };
        Self {
            keys,
            has_gen_app_key: false,
            session,
            tags: BTreeSet::new(),
            variables: BTreeSet::new(),
        }
    }

    /// Adds the columns that these devices need, and returns whether any was new.
    ///
    /// * Errors: an import would not read so many columns, or a session would lose its AppSKey.
    pub fn add(&mut self, devices: &[DeviceToImport]) -> Result<bool, String> {
        let before = self.count();
        for one in devices {
            if one.session.as_ref().is_some_and(|session| session.join_server_context.is_some()) {
                let dev_eui = &one.device.dev_eui;
                return Err(format!(
                    "no column takes the wrapped AppSKey of {dev_eui}: export as JSON"
                ));
            }
            self.has_gen_app_key |= self.keys && !gen_app_key(one).is_empty();
            self.tags.extend(one.device.tags.keys().cloned());
            self.variables.extend(one.device.variables.keys().cloned());
        }
        if self.count() > VALUES_MAX {
            return Err(format!("the tags need more than {VALUES_MAX} columns: export as JSON"));
        }
        Ok(self.count() > before)
    }

    fn count(&self) -> usize {
        let keys = if self.keys { KEYS.len() + usize::from(self.has_gen_app_key) } else { 0 };
        REGISTRATION.len() + keys + self.session.len() + self.tags.len() + self.variables.len()
    }

    /// Returns the line that names the columns.
    pub fn header(&self) -> String {
        let mut names: Vec<_> = REGISTRATION.iter().map(|(name, _)| (*name).to_owned()).collect();
        names.extend(KEYS.iter().filter(|_| self.keys).map(|name| (*name).to_owned()));
        names.extend(self.session.iter().map(|(name, _)| (*name).to_owned()));
        names.extend(self.has_gen_app_key.then(|| "gen_app_key".to_owned()));
        names.extend(self.tags.iter().map(|name| format!("tag.{name}")));
        names.extend(self.variables.iter().map(|name| format!("variable.{name}")));
        line(&names)
    }

    /// Returns the lines of devices whose columns have been added.
    pub fn rows(&self, devices: &[DeviceToImport]) -> String {
        let row = |one: &DeviceToImport| {
            let mut cells: Vec<String> = REGISTRATION.iter().map(|(_, cell)| cell(one)).collect();
            cells.extend(root_keys(one).into_iter().filter(|_| self.keys));
            cells.extend(self.session.iter().map(|(_, cell)| text(one.session.as_ref().map(cell))));
            cells.extend(self.has_gen_app_key.then(|| digits(gen_app_key(one))));
            cells.extend(self.tags.iter().map(|name| text(one.device.tags.get(name))));
            cells.extend(self.variables.iter().map(|name| text(one.device.variables.get(name))));
            line(&cells)
        };
        devices.iter().map(row).collect()
    }
}

/// Returns the cells of [`KEYS`]. The API has the AppKey of LoRaWAN 1.0 in the field `nwk_key`.
fn root_keys(one: &DeviceToImport) -> [String; 3] {
    match &one.device_keys {
        None => Default::default(),
        Some(keys) if keys.app_key.is_empty() => {
            [digits(&keys.nwk_key), String::new(), String::new()]
        }
        Some(keys) => [digits(&keys.app_key), digits(&keys.nwk_key), "1.1".to_owned()],
    }
}

fn gen_app_key(one: &DeviceToImport) -> &str {
    one.device_keys.as_ref().map_or("", |keys| &keys.gen_app_key)
}

pub(super) fn text(value: Option<impl ToString>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
}

/// Puts dashes between the bytes of hexadecimal digits that a spreadsheet would take for a number.
pub(super) fn digits(hex: &str) -> String {
    if hex.parse::<f64>().is_err() {
        return hex.to_owned();
    }
    let bytes: Vec<_> = hex.as_bytes().chunks(2).map(String::from_utf8_lossy).collect();
    bytes.join("-")
}

/// Returns a text as a cell that a spreadsheet does not take for a formula.
pub(super) fn escaped(text: &str) -> String {
    let mark = if needs_text_mark(text) { "'" } else { "" };
    // A spreadsheet can split at any separator, and would find a formula behind it.
    if text.contains(SEPARATORS) || text.contains(['"', '\n', '\r']) {
        return format!("\"{mark}{}\"", text.replace('"', "\"\""));
    }
    format!("{mark}{text}")
}

pub(super) fn line(cells: &[String]) -> String {
    cells.iter().map(|cell| escaped(cell)).collect::<Vec<_>>().join(",") + "\n"
}
