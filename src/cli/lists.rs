//! Reads all pages of a list of the API.

use client::{CliError, Client, query};
use serde_json::Value;

/// Rows on one page, when the command reads a whole list.
const PAGE: usize = 1_000;

/// Returns the rows of all pages of a list.
pub(super) fn all_rows(
    client: &Client,
    path: &str,
    filter: &[(&str, Option<String>)],
) -> Result<Vec<Value>, CliError> {
    let mut all = Vec::new();
    each_row(client, path, filter, |row| all.push(row.clone()))?;
    Ok(all)
}

pub(super) fn each_row(
    client: &Client,
    path: &str,
    filter: &[(&str, Option<String>)],
    mut visit: impl FnMut(&Value),
) -> Result<(), CliError> {
    let mut offset = 0;
    loop {
        let paging = [("limit", Some(PAGE.to_string())), ("offset", Some(offset.to_string()))];
        let page = client.get(&format!("{path}{}", query(&[filter, &paging].concat())))?;
        let rows = page["result"].as_array().map_or(&[][..], Vec::as_slice);
        rows.iter().for_each(&mut visit);
        if rows.len() < PAGE {
            return Ok(());
        }
        offset += PAGE;
    }
}

/// Refuses a name that the application has in the list at `path`. The API allows it, as
/// ChirpStack does, but then no command could use that name.
pub(super) fn check_name_is_free(
    client: &Client,
    path: &str,
    application: &str,
    name: &str,
) -> Result<(), CliError> {
    let filter = [("applicationId", Some(application.to_owned())), ("search", Some(name.into()))];
    if all_rows(client, path, &filter)?.iter().any(|row| row["name"] == name) {
        return Err(CliError::Usage(format!("`{name}` exists already in this application")));
    }
    Ok(())
}
