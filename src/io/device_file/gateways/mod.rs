//! Reads and writes files that list gateways, in the same formats as those of devices.

mod columns;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api::wire::Gateway;
use serde_json::{Map, Value};

use self::columns::PROPERTIES;
use crate::columns::{Column, ColumnChoice, Match};
use crate::csv::VALUES_MAX;
use crate::export::{digits, escaped, line, text};
use crate::file::{Cell, FileError, ParsedFile, ReadOptions, Record, read_rows};
use crate::json;
use crate::names::{Field, fold};
use crate::values::{CellType, digits_of, eui, number_error, shown};

/// One row of a gateway file.
#[derive(Clone, Debug)]
pub struct GatewayRow {
    /// The line at which the row begins, counted from 1.
    pub line: usize,
    /// The gateway, or why the row cannot be imported.
    pub gateway: Result<GivenGateway, String>,
}

/// What a file says about a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GivenGateway {
    /// The EUI, as 16 hexadecimal digits.
    pub gateway_id: String,
    /// The name or id of the tenant.
    pub tenant: Option<String>,
    properties: BTreeMap<&'static str, String>,
    tags: BTreeMap<String, String>,
    metadata: BTreeMap<String, String>,
}

impl GivenGateway {
    fn of<'a>(cells: impl Iterator<Item = Cell<'a>>) -> Result<Self, String> {
        let mut given = Self::default();
        for (Column { name, field, .. }, text, kind) in cells {
            match (field, kind) {
                (Some(field), CellType::Error) if *field != Field::Nothing => {
                    return Err(format!(
                        "{}: the cell shows the error {}",
                        shown(name),
                        shown(text)
                    ));
                }
                (Some(Field::GatewayEui), CellType::Number) => {
                    return Err(number_error("EUI", text));
                }
                (Some(Field::GatewayEui), _) => {
                    let eui = digits_of(text).map(|digits| eui("EUI", digits)).transpose()?;
                    given.gateway_id = eui.unwrap_or_default();
                }
                (Some(Field::Gateway("tenant")), _) => given.tenant = Some(text.to_owned()),
                (Some(Field::Gateway(name)), _) => {
                    columns::set(&mut Gateway::default(), name, text)?;
                    given.properties.insert(*name, text.to_owned());
                }
                (Some(Field::Tag(name)), _) => {
                    given.tags.insert(name.clone(), text.to_owned());
                }
                (Some(Field::Metadata(name)), _) => {
                    given.metadata.insert(name.clone(), text.to_owned());
                }
                (_, _) => {}
            }
        }
        if given.gateway_id.is_empty() {
            return Err("no EUI is given".into());
        }
        // ChirpStack and Tern write an unknown position as zeros.
        let location = given.applied_to(Gateway::default()).location;
        if [location.latitude, location.longitude, location.altitude] == [0.0; 3]
            && given.properties.contains_key("latitude")
        {
            given
                .properties
                .retain(|name, _| !["latitude", "longitude", "altitude"].contains(name));
        }
        Ok(given)
    }

    /// Returns whether only one of latitude and longitude is given.
    pub fn has_half_a_position(&self) -> bool {
        self.properties.contains_key("latitude") != self.properties.contains_key("longitude")
    }

    /// Returns a registration with the values that the file gives. The others stay.
    pub fn applied_to(&self, mut gateway: Gateway) -> Gateway {
        for (name, text) in &self.properties {
            columns::set(&mut gateway, name, text).expect("checked when the row was read");
        }
        gateway.tags.extend(self.tags.clone());
        gateway.metadata.extend(self.metadata.clone());
        gateway
    }
}

impl Record for GatewayRow {
    const LISTS: &[&str] = &["gateways", "result", "data"];

    fn field_of(path: &[&str]) -> (Option<Field>, Match) {
        let (field, matched) = columns::field_of(path).unzip();
        (field, matched.unwrap_or(Match::Exact))
    }

    fn add_cells<'a>(
        file: &mut ParsedFile<Self>,
        line: usize,
        cells: impl Iterator<Item = Cell<'a>>,
    ) -> Result<(), FileError> {
        let cells = cells.map(|(column, text, kind)| (column, text.trim(), kind));
        add(file, line, GivenGateway::of(cells.filter(|(_, text, _)| !text.is_empty())))
    }

    fn add_object(
        file: &mut ParsedFile<Self>,
        line: usize,
        fields: Map<String, Value>,
        bytes: usize,
    ) -> Result<(), FileError> {
        let gateway = json::leaves(&fields, bytes).and_then(|leaves| of_json(&leaves, file));
        add(file, line, gateway)
    }

    fn add_error(file: &mut ParsedFile<Self>, line: usize, why: String) -> Result<(), FileError> {
        add(file, line, Err(why))
    }
}

fn add(
    file: &mut ParsedFile<GatewayRow>,
    line: usize,
    gateway: Result<GivenGateway, String>,
) -> Result<(), FileError> {
    file.check_room()?;
    file.rows.push(GatewayRow { line, gateway });
    Ok(())
}

fn of_json(
    leaves: &[json::Leaf<'_>],
    file: &mut ParsedFile<GatewayRow>,
) -> Result<GivenGateway, String> {
    let mut columns = Vec::new();
    for (path, text, _) in leaves {
        let mut column = Column::of::<GatewayRow>(path, &file.options.columns);
        match column.field {
            None => file.left_out(&path[..path.len().min(2)].join(".")),
            Some(Field::GatewayEui | Field::Gateway(_)) if text.is_empty() => column.field = None,
            Some(_) => {}
        }
        columns.push(column);
    }
    file.settle(&mut columns).map_err(|two| two.to_string())?;
    let cells = columns.iter().zip(leaves);
    GivenGateway::of(cells.map(|(column, (_, text, kind))| (column, text.as_str(), *kind)))
}

/// Reads the value of `--column`.
pub fn column_choice(text: &str) -> Result<ColumnChoice, String> {
    let (name, field) = text.rsplit_once('=').ok_or("write NAME=FIELD, like Site=name")?;
    let field = match columns::field_of(&[field]) {
        Some((field, _)) => field,
        None if fold(field) == "none" => Field::Nothing,
        None => {
            let names = PROPERTIES.map(|(name, _)| name).join(", ");
            return Err(format!("FIELD is one of gateway_id, {names}, tag.NAME, or none"));
        }
    };
    Ok(ColumnChoice { name: name.trim().to_owned(), field })
}

/// Reads the bytes of a file. A bad row does not fail the whole file.
pub fn read(bytes: &[u8], options: ReadOptions) -> Result<ParsedFile<GatewayRow>, FileError> {
    let mut file = ParsedFile::new(options);
    match read_rows(bytes, &mut file) {
        Ok(()) => Ok(without_duplicates(file)),
        Err(FileError::Empty) => Err(FileError::NoGateways),
        Err(FileError::ManyRows { rows_max }) => Err(FileError::ManyGateways { rows_max }),
        Err(FileError::NoColumns { seen }) => Err(FileError::NoGatewayColumns { seen }),
        Err(error) => Err(error),
    }
}

/// Drops each row that repeats an earlier one, and refuses each that contradicts one.
fn without_duplicates(mut file: ParsedFile<GatewayRow>) -> ParsedFile<GatewayRow> {
    let mut seen = BTreeMap::new();
    let mut repeated = 0;
    for mut row in core::mem::take(&mut file.rows) {
        if let Ok(GivenGateway { gateway_id, .. }) = &row.gateway
            && let Some(first) =
                file.rows.get(*seen.entry(gateway_id.clone()).or_insert(file.rows.len()))
        {
            if first.gateway == row.gateway {
                repeated += 1;
                continue;
            }
            let line = first.line;
            row.gateway =
                Err(format!("gateway {gateway_id} is already in line {line}, with other values"));
        }
        file.rows.push(row);
    }
    if repeated > 0 {
        file.note(format!("{repeated} repeated rows are ignored"));
    }
    file
}

/// Returns the columns in which `new` has another value than `old`.
pub fn differences(old: &Gateway, new: &Gateway) -> Vec<&'static str> {
    let properties = PROPERTIES.iter().map(|(name, cell)| (*name, cell(old) != cell(new)));
    let maps = [("tags", old.tags != new.tags), ("metadata", old.metadata != new.metadata)];
    properties.chain(maps).filter_map(|(name, differs)| differs.then_some(name)).collect()
}

/// Formats gateways as one JSON object a line, each as the API takes it.
pub fn json_lines(gateways: &[Gateway]) -> String {
    let objects = gateways.iter().map(|gateway| serde_json::json!({"gateway": gateway}));
    objects.map(|object| object.to_string() + "\n").collect()
}

/// Formats gateways as CSV that is safe to open in a spreadsheet.
///
/// * Errors: an import would not read so many columns.
pub fn csv(gateways: &[Gateway]) -> Result<String, String> {
    let tags: BTreeSet<_> = gateways.iter().flat_map(|gateway| gateway.tags.keys()).collect();
    let metadata: BTreeSet<_> =
        gateways.iter().flat_map(|gateway| gateway.metadata.keys()).collect();
    let mut names = vec![Field::GatewayEui.name()];
    names.extend(PROPERTIES.map(|(name, _)| name.to_owned()));
    names.extend(tags.iter().map(|name| format!("tag.{name}")));
    names.extend(metadata.iter().map(|name| format!("metadata.{name}")));
    if names.len() > VALUES_MAX {
        return Err(format!("the tags need more than {VALUES_MAX} columns: export as JSON"));
    }
    let mut content = line(&names);
    for gateway in gateways {
        let mut cells = vec![digits(&gateway.gateway_id)];
        cells.extend(PROPERTIES.map(|(_, cell)| cell(gateway)));
        cells.extend(tags.iter().map(|name| escaped(&text(gateway.tags.get(*name)))));
        cells.extend(metadata.iter().map(|name| escaped(&text(gateway.metadata.get(*name)))));
        content.push_str(&cells.join(","));
        content.push('\n');
    }
    Ok(content)
}
