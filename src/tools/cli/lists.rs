//! Reads all pages of a list of the API.

use api::wire::{List, ListQuery};
use client::{Call, CliError, Client, Reply};
use serde_json::{Value, json};

/// Rows on one page, when the command reads a whole list.
const PAGE: u32 = 1_000;

/// Returns all pages of a list as one, with the server's own JSON of each row.
pub(super) fn as_one_page<T, C: Call<Response = List<T>>>(
    client: &Client,
    list: impl Fn(ListQuery) -> C,
) -> Result<Reply<List<T>>, CliError> {
    let mut body = List { total_count: 0, result: Vec::new() };
    let mut rows = Vec::new();
    loop {
        let query = ListQuery { limit: PAGE, offset: body.total_count, ..ListQuery::default() };
        let page = client.call(list(query))?;
        let is_last = page.result.len() < PAGE as usize;
        for row in with_json(page.body.result, &page.json["result"]) {
            body.total_count += 1;
            body.result.push(row.body);
            rows.push(row.json);
        }
        if is_last {
            return Ok(Reply { body, json: json!({"totalCount": rows.len(), "result": rows}) });
        }
    }
}

/// Pairs each row of a response with its element of the array that the server has sent.
pub(super) fn with_json<T>(rows: Vec<T>, array: &Value) -> Vec<Reply<T>> {
    let elements = array.as_array().into_iter().flatten().cloned();
    rows.into_iter().zip(elements).map(|(body, json)| Reply { body, json }).collect()
}

/// Refuses a name that the application has in a list. The API allows it, as ChirpStack does, but
/// then no command could use that name.
pub(super) fn check_name_is_free<T, C: Call<Response = List<T>>>(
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
