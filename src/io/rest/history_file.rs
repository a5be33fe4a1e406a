//! Responds with a graph, or with frames of the past, as a CSV file.
//!
//! A graph is bounded. Frames are read one page at a time while the client takes them. The first
//! page is read before the response begins, so that a refusal has its HTTP status. If a later one
//! fails, the connection is closed without the last chunk, and the client sees a broken download.

use std::sync::Arc;

use api::wire::{Coverage, PastFrames, STALE_HEADER};
use api::{ApiError, Credentials, Operation, Outcome, ops};
use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};
use device_file::history::{self, FramesCsv};
use futures_util::{StreamExt, stream};

use super::handler::{ApiRequest, App};
use super::import_job::call;
use super::response::{error_response, with_type};

/// The frames of one download.
struct Pages {
    app: Arc<App>,
    credentials: Credentials,
    /// The call for the next page, whose limit is what is left of the caller's. `None` at the end.
    next: Option<ops::ListPastFrames>,
    csv: FramesCsv,
}

impl Pages {
    async fn next(&mut self) -> Result<Option<PastFrames>, ApiError> {
        let Some(mut list) = self.next.take() else { return Ok(None) };
        let wanted = list.0.limit.filter(|limit| *limit > 0).unwrap_or(u64::MAX);
        list.0.limit = Some(wanted);
        let outcome = call(self.app.node.clone(), self.credentials.clone(), list.clone().into());
        let Outcome::PastFrames(page) = outcome.await? else {
            return Err(ApiError::Unimplemented("the node has sent no frames".to_owned()));
        };
        let left = wanted.saturating_sub(page.frames.len() as u64);
        if left > 0 && !page.cursor.is_empty() {
            (list.0.cursor, list.0.limit) = (page.cursor.clone(), Some(left));
            self.next = Some(list);
        }
        Ok(Some(page))
    }
}

/// Starts the download, if the caller may read what it asks for.
pub(super) async fn respond(app: &Arc<App>, request: ApiRequest) -> Response<Body> {
    let (credentials, operation) = (request.credentials, request.operation);
    let response = if let Operation::ListPastFrames(list) = operation {
        let (app, csv) = (Arc::clone(app), FramesCsv::default());
        frames(Pages { app, credentials, next: Some(list), csv }).await
    } else {
        call(app.node.clone(), credentials, operation).await.and_then(|outcome| graph(&outcome))
    };
    response.unwrap_or_else(|error| {
        app.refuse(error.reason());
        error_response(&error)
    })
}

fn graph(outcome: &Outcome) -> Result<Response<Body>, ApiError> {
    let Outcome::Graph(graph) = outcome else {
        return Err(ApiError::Unimplemented("the node has sent no graph".to_owned()));
    };
    Ok(file("attachment; filename=\"graph.csv\"", &graph.coverage, history::graph(graph).into()))
}

async fn frames(mut pages: Pages) -> Result<Response<Body>, ApiError> {
    let first = pages.next().await?.unwrap_or_default();
    let head = Ok(pages.csv.page(&first));
    let rest = stream::unfold(pages, |mut pages| async move {
        let chunk = pages.next().await.transpose()?.map(|page| pages.csv.page(&page));
        if let Err(error) = &chunk {
            pages.app.refuse(error.reason());
        }
        Some((chunk, pages))
    });
    let body = Body::from_stream(stream::iter([head]).chain(rest));
    Ok(file("attachment; filename=\"frames.csv\"", &first.coverage, body))
}

fn file(disposition: &'static str, coverage: &Coverage, body: Body) -> Response<Body> {
    let mut response = with_type(StatusCode::OK, "text/csv; charset=utf-8", body);
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_DISPOSITION, HeaderValue::from_static(disposition));
    if coverage.may_be_outdated {
        headers.insert(STALE_HEADER, HeaderValue::from_static("true"));
    }
    response
}
