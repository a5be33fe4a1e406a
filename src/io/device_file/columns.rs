//! Decides which column of a table, or which value of a JSON object, fills which field of a device.
//!
//! No field is filled twice. Of several columns for one field, the one with the plainest name is
//! used and the user is told; among equals the user must choose.

use std::collections::BTreeMap;
use std::str::FromStr;

use super::file::Record;
use super::names::{Field, field_of, fold};
use super::values::shown;

/// Begins the part of a message that shows how to leave out a column on the command line.
pub(super) const COLUMN_ADVICE: &str = ", like this: --column";

/// The user's choice for one column: `--column NAME=FIELD`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnChoice {
    pub(super) name: String,
    pub(super) field: Field,
}

impl FromStr for ColumnChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, field) = text.rsplit_once('=').ok_or("write NAME=FIELD, like Secret=app_key")?;
        Self::new(name, field)
    }
}

impl ColumnChoice {
    /// Assigns the column `name` to a field, which can have any of its usual names.
    pub(super) fn new(name: &str, field: &str) -> Result<Self, String> {
        let field = if fold(field) == "none" { Some(Field::Nothing) } else { field_of(&[field]) };
        let field = field.ok_or(
            "FIELD is one of dev_eui, join_eui, app_key, nwk_key, gen_app_key, name, description, \
             application, device_profile, region, dev_addr, nwk_s_key, app_s_key, f_cnt_up, \
             f_cnt_down, tag.NAME, variable.NAME, or none",
        )?;
        Ok(Self { name: name.trim().to_owned(), field })
    }

    /// Returns whether this choice is about the column `name`.
    pub(super) fn is_for(&self, name: &str) -> bool {
        let folded = fold(name);
        self.name == name || (!folded.is_empty() && folded == fold(&self.name))
    }
}

/// How sure it is that a column holds its field, the surest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Match {
    Chosen,
    Exact,
    SecondChoice,
    AmongWords,
}

/// A column of a table, or a value of a JSON object.
#[derive(Clone, Debug)]
pub(super) struct Column {
    /// The name in the file; for nested JSON values the path, with dots.
    pub(super) name: String,
    /// `None` if the import does not use the column.
    pub(super) field: Option<Field>,
    pub(super) matched: Match,
}

impl Column {
    pub(super) fn of<R: Record>(path: &[&str], choices: &[ColumnChoice]) -> Self {
        let name = path.join(".");
        // Two columns whose names differ only in case or punctuation can still be told apart.
        let choice = choices.iter().find(|choice| choice.name == name);
        let choice = choice.or_else(|| choices.iter().find(|choice| choice.is_for(&name)));
        let (field, matched) = match choice {
            Some(choice) => (Some(choice.field.clone()), Match::Chosen),
            None => R::field_of(path),
        };
        Self { name, field, matched }
    }
}

/// Two columns with an equal claim to one field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{first}` and `{second}` are both the {field}. Leave one out{COLUMN_ADVICE} \
     '{second}=none'"
)]
pub struct TwoColumns {
    field: String,
    first: String,
    second: String,
}

/// Leaves one column for each field. Returns notes on what was guessed and what is not used.
pub(super) fn settle(columns: &mut [Column]) -> Result<Vec<String>, TwoColumns> {
    let mut order: Vec<usize> = (0..columns.len()).collect();
    order.sort_by_key(|at| columns[*at].matched);
    let mut taken: BTreeMap<Field, usize> = BTreeMap::new();
    let mut notes = Vec::new();
    for at in order {
        let field = columns[at].field.as_ref().filter(|field| **field != Field::Nothing);
        let Some(target) = field.map(Field::target) else { continue };
        let is_of_gateway = matches!(target, Field::GatewayEui | Field::Gateway(_));
        let field = if is_of_gateway { target.name() } else { shown(&format!("{target:?}")) };
        let name = shown(&columns[at].name);
        let Some(winner) = taken.get(&target).map(|first| &columns[*first]) else {
            if columns[at].matched == Match::AmongWords {
                notes.push(format!("`{name}` is read as the {field}"));
            }
            taken.insert(target, at);
            continue;
        };
        let first = shown(&winner.name);
        // Sheets often have several serial numbers or remarks, and no frame depends on them.
        let is_text = matches!(target, Field::Id | Field::Description);
        if winner.matched == columns[at].matched && (!is_text || winner.matched == Match::Chosen) {
            return Err(TwoColumns { field, first, second: name });
        }
        notes.push(format!("`{name}` is not used, because `{first}` is the {field}"));
        columns[at].field = Some(Field::Nothing);
    }
    Ok(notes)
}
