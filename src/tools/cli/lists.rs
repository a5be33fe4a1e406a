//! What several commands do with the lists of the API.

use api::wire::{List, ListQuery};
use client::{Call, CliError, Client, Reply};
use serde_json::Value;

/// Pairs each row of a response with its element of the array that the server has sent.
pub(crate) fn with_json<T>(rows: Vec<T>, array: &Value) -> Vec<Reply<T>> {
    let elements = array.as_array().into_iter().flatten().cloned();
    rows.into_iter().zip(elements).map(|(body, json)| Reply { body, json }).collect()
}

/// Refuses a name that the application has in a list. The API allows it, as ChirpStack does, but
/// then no command could use that name.
pub(crate) fn check_name_is_free<T, C: Call<Response = List<T>>>(
    client: &Client,
    list: impl Fn(ListQuery) -> C,
    name_of: impl Fn(&T) -> &str,
    application: &str,
    name: &str,
) -> Result<(), CliError> {
    let filter = ListQuery {
        application_id: application.into(),
        search: name.into(),
        ..ListQuery::default()
    };
    if client.all(list, filter)?.iter().any(|row| name_of(row) == name) {
        return Err(CliError::Usage(format!("`{name}` exists already in this application")));
    }
    Ok(())
}
