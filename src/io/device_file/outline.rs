//! Describes the columns and sheets of a file for a preview, also if the file cannot be imported:
//! the user then says which column is which.

use api::wire::FileColumn;

use super::columns::{Column, Match};
use super::csv::VALUES_MAX;
use super::names::{Field, fold};
use super::values::{looks_like_key, shown};

/// Number of values that are shown of each column.
const FIRST_VALUES_MAX: usize = 3;
/// Longest name of a column that is listed, in bytes. A choice must repeat the name in a URL.
const NAME_BYTES_MAX: usize = 256;
/// The name of the field of a column that is not used.
const NONE: &str = "none";

/// The columns and sheets of a file.
#[derive(Clone, Debug, Default)]
pub(super) struct Outline {
    pub(super) columns: Vec<FileColumn>,
    pub(super) sheets: Vec<String>,
    /// The sheet that is read.
    pub(super) sheet: String,
}

impl Outline {
    /// Lists a column if its name is new, and remembers its first values.
    pub(super) fn add<'a>(&mut self, column: &Column, values: impl Iterator<Item = &'a str>) {
        let name = &column.name;
        let at = self.columns.iter().position(|known| known.name == *name);
        let at = at.unwrap_or(self.columns.len());
        if name.is_empty() || name.len() > NAME_BYTES_MAX || at == VALUES_MAX {
            return;
        }
        if at == self.columns.len() {
            let (name, field) = (name.clone(), NONE.to_owned());
            self.columns.push(FileColumn { name, field, ..FileColumn::default() });
        }
        let listed = &mut self.columns[at];
        // A JSON field that is empty in one object is not used there, but can be in the next.
        if let Some(field) = column.field.as_ref().filter(|_| listed.field == NONE) {
            listed.field = field.name();
            listed.is_guessed = column.matched == Match::AmongWords && listed.field != NONE;
        }
        // A damaged key does not look like one, but is still most of a secret.
        let has_keys =
            column.field.as_ref().is_some_and(Field::is_key) || fold(name).contains("key");
        let values = values.filter(|text| !text.trim().is_empty()).map(|text| {
            if has_keys || looks_like_key(text) { "(key)".to_owned() } else { shown(text) }
        });
        let room = FIRST_VALUES_MAX - listed.first_values.len();
        listed.first_values.extend(values.take(room));
    }
}
