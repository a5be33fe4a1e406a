//! Reads the backup folder of lorawan-server: one JSON list for each table. It yields the objects
//! to create, and says what is not carried over.
//!
//! Source: `scripts/dbexport`, `include/lorawan_db.hrl` and `src/lorawan_admin.erl` in the
//! gotthardp/lorawan-server repository.

mod devices;
mod fields;
mod profiles;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api::wire::{Gateway, Location};
use serde_json::Value;

pub use self::devices::{DEV_ADDR_TAG, Device};
use self::fields::{digits, number, text};
pub use self::profiles::Profile;
use crate::{FILE_BYTES_MAX, ROWS_MAX, shown};

/// The tables without which devices or sessions would be missed.
const NEEDED: [&str; 6] = ["gateways", "networks", "groups", "profiles", "devices", "nodes"];
/// The other tables: name, word for a record, its key, and what to do instead of an import.
const OTHERS: [[&str; 4]; 7] = [
    ["config", "config", "name", "the server's own settings"],
    ["users", "user", "name", "the backup has no passwords; use `tern user add`"],
    ["areas", "area", "name", "who gets alerts; an area is only a tag of its gateways"],
    ["ignored_nodes", "address", "devaddr", "the rule to ignore it; its devices are disabled"],
    ["handlers", "handler", "app", "its fields and Erlang functions; use a payload codec"],
    ["connectors", "connector", "connid", "add an integration or an MQTT account"],
    [
        "multicast_channels",
        "multicast channel",
        "devaddr",
        "use `tern multicast add`, with an --fcnt above its `fcntdown`",
    ],
];
/// Fields that grow with the traffic and are not needed.
const STATISTICS: [&str; 5] = ["devstat", "last_qs", "gateways", "dwell", "delays"];

/// Why nothing of a folder can be imported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// The file of this table is needed.
    #[error("{0}.json is missing: give the folder that `dbexport` has written")]
    Missing(&'static str),
    /// `dbexport` leaves such files when the server refuses its login.
    #[error("{0}.json is empty: check the address and the login in `dbexport`, and run it again")]
    Empty(&'static str),
    /// The file of this table exceeds a limit.
    #[error("{0}.json has more than {FILE_BYTES_MAX} bytes or {ROWS_MAX} records")]
    TooLarge(&'static str),
    /// The file of this table is cut off, or is something else.
    #[error("{0}.json is not a complete JSON list of records")]
    NoList(&'static str),
}

/// Something to tell about one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// The kind of record, like `device`.
    pub kind: &'static str,
    /// Its name, EUI or address.
    pub name: String,
    /// What to tell. It never contains a key.
    pub text: String,
}

impl Remark {
    fn new(kind: &'static str, name: &str, text: &str) -> Self {
        Self { kind, name: shown(name), text: text.to_owned() }
    }
}

/// What a backup becomes. Objects name each other by name, and have no tenant yet.
#[derive(Debug, Default)]
pub struct Backup {
    /// The gateways.
    pub gateways: Vec<Gateway>,
    /// The device profiles by their names.
    pub profiles: BTreeMap<String, Profile>,
    /// The devices, each DevEUI and each session once.
    pub devices: Vec<Device>,
    /// The records that cannot be imported.
    pub refused: Vec<Remark>,
    /// What is not carried over, or works differently here.
    pub remarks: Vec<Remark>,
}

/// The records of the files that were read.
#[derive(Default)]
pub struct Tables(BTreeMap<&'static str, Vec<Value>>);

impl Tables {
    /// Returns the names of the files, without `.json`.
    pub fn names() -> impl Iterator<Item = &'static str> {
        NEEDED.into_iter().chain(OTHERS.map(|[table, ..]| table))
    }

    /// Takes the file of one table.
    pub fn add(&mut self, table: &'static str, bytes: &[u8]) -> Result<(), BackupError> {
        if bytes.len() > FILE_BYTES_MAX {
            return Err(BackupError::TooLarge(table));
        }
        if bytes.trim_ascii().is_empty() {
            return Err(BackupError::Empty(table));
        }
        let mut records: Vec<Value> =
            serde_json::from_slice(bytes).map_err(|_| BackupError::NoList(table))?;
        if records.len() > ROWS_MAX {
            return Err(BackupError::TooLarge(table));
        }
        for record in &mut records {
            let fields = record.as_object_mut().ok_or(BackupError::NoList(table))?;
            fields.retain(|name, _| !STATISTICS.contains(&name.as_str()));
        }
        self.0.insert(table, records);
        Ok(())
    }

    /// Converts the records.
    ///
    /// * `skipped`: how many downlinks each device may have got since the export.
    pub fn convert(&self, skipped: u16) -> Result<Backup, BackupError> {
        if let Some(table) = NEEDED.into_iter().find(|table| !self.0.contains_key(table)) {
            return Err(BackupError::Missing(table));
        }
        let mut backup = Backup::default();
        for record in self.records("gateways") {
            match gateway_of(record) {
                Ok(gateway) => backup.gateways.push(gateway),
                Err(why) => backup.refused.push(Remark::new("gateway", text(record, "mac"), &why)),
            }
        }
        let settings = profiles::convert(self, &mut backup);
        devices::convert(self, &settings, skipped, &mut backup);
        for [table, kind, key, what] in OTHERS {
            let why = format!("not carried over: {what}");
            let names = self.records(table).iter().map(|record| text(record, key));
            backup.remarks.extend(names.map(|name| Remark::new(kind, name, &why)));
        }
        Ok(backup)
    }

    fn records(&self, table: &str) -> &[Value] {
        self.0.get(table).map(Vec::as_slice).unwrap_or_default()
    }

    fn by_key(&self, table: &str, key: &str) -> BTreeMap<&str, &Value> {
        self.records(table).iter().map(|record| (text(record, key), record)).collect()
    }
}

fn gateway_of(record: &Value) -> Result<Gateway, String> {
    let eui = digits(record, "mac", 16)?;
    let real = |value: &Value| value.as_f64().unwrap_or_default();
    Ok(Gateway {
        name: eui.clone(),
        gateway_id: eui,
        description: text(record, "desc").to_owned(),
        location: Location {
            latitude: real(&record["gpspos"]["lat"]),
            longitude: real(&record["gpspos"]["lon"]),
            altitude: real(&record["gpsalt"]),
        },
        tags: fields::tags(record, &["area"]),
        antenna_gain: real(&record["ant_gain"]),
        downlink_rf_chain: number(record, "tx_rfch")?,
        ..Gateway::default()
    })
}
