//! Responds with all devices as one file, the same that `tern device export` writes.
//!
//! The devices are read twice, one page at a time. The first pass checks the caller's rights and
//! finds the columns, so that a refusal has its HTTP status. The second pass is the body. If it
//! fails, the connection is closed without the last chunk, and the client sees a broken download.

use std::sync::Arc;

use api::http::ResponseFormat;
use api::wire::{DeviceToImport, ExportQuery};
use api::{ApiError, Credentials, Operation, Outcome, Unavailable, ops};
use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};
use device_file::export::{CsvColumns, json_lines};
use futures_util::{StreamExt, stream};

use super::handler::{ApiRequest, App};
use super::import_job::call;
use super::response::{error_response, with_type};

/// One pass over the devices of an export.
#[derive(Clone)]
struct Pages {
    app: Arc<App>,
    credentials: Credentials,
    /// The query for the next page; `None` after the last.
    query: Option<ExportQuery>,
}

impl Pages {
    async fn next(&mut self) -> Result<Option<Vec<DeviceToImport>>, ApiError> {
        let Some(query) = self.query.take() else { return Ok(None) };
        let operation = ops::ExportDevices(query.clone()).into();
        let outcome = call(self.app.node.clone(), self.credentials.clone(), operation).await?;
        let Outcome::Exported(page) = outcome else {
            return Err(ApiError::Unimplemented("the node has sent no devices".to_owned()));
        };
        if !page.next_from.is_empty() {
            self.query = Some(ExportQuery { from: page.next_from, ..query });
        }
        Ok(Some(page.devices))
    }
}

/// Starts the download, if the caller may read all that it asks for.
pub(super) async fn respond(
    app: &Arc<App>,
    form: ResponseFormat,
    request: ApiRequest,
) -> Response<Body> {
    let is_csv = form == ResponseFormat::DevicesCsv;
    let (content_type, disposition) = match is_csv {
        true => ("text/csv; charset=utf-8", "attachment; filename=\"devices.csv\""),
        false => ("application/x-ndjson", "attachment; filename=\"devices.jsonl\""),
    };
    match start(app, is_csv, request).await {
        Ok(body) => {
            let mut response = with_type(StatusCode::OK, content_type, body);
            let disposition = HeaderValue::from_static(disposition);
            response.headers_mut().insert(header::CONTENT_DISPOSITION, disposition);
            response
        }
        Err(error) => {
            app.refuse(error.reason());
            error_response(&error)
        }
    }
}

async fn start(app: &Arc<App>, is_csv: bool, request: ApiRequest) -> Result<Body, ApiError> {
    let (credentials, operation) = (request.credentials, request.operation);
    let Operation::ExportDevices(ops::ExportDevices(query)) = operation else {
        return Err(ApiError::Unimplemented("only exports have this form".to_owned()));
    };
    let mut columns = is_csv.then(|| CsvColumns::new(query.keys, query.sessions));
    let pages = Pages { app: Arc::clone(app), credentials, query: Some(query) };
    let mut first_pass = pages.clone();
    while let Some(devices) = first_pass.next().await? {
        if let Some(columns) = &mut columns {
            columns.add(&devices).map_err(|why| ApiError::invalid("tags", why))?;
        }
    }
    let header = columns.as_ref().map(|columns| Ok(columns.header()));
    let rows = stream::unfold((pages, columns), |(mut pages, columns)| async move {
        let chunk = match pages.next().await.transpose()? {
            Ok(devices) => formatted(devices, columns.clone()).await,
            Err(error) => Err(error),
        };
        if let Err(error) = &chunk {
            pages.app.refuse(error.reason());
        }
        Some((chunk, (pages, columns)))
    });
    Ok(Body::from_stream(stream::iter(header).chain(rows)))
}

/// Formats one page, off the threads of the runtime.
async fn formatted(
    devices: Vec<DeviceToImport>,
    columns: Option<CsvColumns>,
) -> Result<String, ApiError> {
    let text = tokio::task::spawn_blocking(move || {
        let Some(mut columns) = columns else { return Ok(json_lines(&devices)) };
        if columns.add(&devices) != Ok(false) {
            return Err(ApiError::Conflict("a new tag has no column: export again".to_owned()));
        }
        Ok(columns.rows(&devices))
    });
    text.await.unwrap_or(Err(ApiError::Unavailable(Unavailable::Stopping)))
}
