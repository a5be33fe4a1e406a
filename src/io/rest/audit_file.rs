//! Responds with the audit log as a CSV file, one page at a time while the client takes it.
//!
//! The first page is read before the response begins, so that a refusal has its HTTP status. If a
//! later one fails, the client sees a broken download.

use std::sync::Arc;

use api::wire::AuditPage;
use api::{ApiError, Credentials, Operation, Outcome, ops};
use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};
use device_file::audit;
use futures_util::{StreamExt, stream};

use super::handler::{ApiRequest, App};
use super::import_job::call;
use super::response::{error_response, with_type};

struct Pages {
    app: Arc<App>,
    credentials: Credentials,
    /// The call for the next page, whose limit is what is left of the caller's. `None` at the end.
    next: Option<ops::ListAuditRecords>,
}

impl Pages {
    async fn next(&mut self) -> Result<Option<AuditPage>, ApiError> {
        let Some(mut list) = self.next.take() else { return Ok(None) };
        let wanted = list.limit.filter(|limit| *limit > 0).unwrap_or(u64::MAX);
        list.limit = Some(wanted);
        let outcome = call(self.app.node.clone(), self.credentials.clone(), list.clone().into());
        let Outcome::AuditPage(page) = outcome.await? else {
            return Err(ApiError::Unimplemented("the node has sent no records".to_owned()));
        };
        let left = wanted.saturating_sub(page.records.len() as u64);
        if left > 0 && !page.cursor.is_empty() {
            self.next = Some(ops::ListAuditRecords {
                cursor: page.cursor.clone(),
                limit: Some(left),
                ..list
            });
        }
        Ok(Some(page))
    }
}

pub(super) async fn respond(app: &Arc<App>, request: ApiRequest) -> Response<Body> {
    let next =
        if let Operation::ListAuditRecords(list) = request.operation { Some(list) } else { None };
    let mut pages = Pages { app: Arc::clone(app), credentials: request.credentials, next };
    let first = match pages.next().await {
        Ok(first) => audit::header() + &audit::rows(&first.unwrap_or_default()),
        Err(error) => {
            app.refuse(error.reason());
            return error_response(&error);
        }
    };
    let rest = stream::unfold(pages, |mut pages| async move {
        Some((pages.next().await.transpose()?.map(|page| audit::rows(&page)), pages))
    });
    let body = Body::from_stream(stream::iter([Ok(first)]).chain(rest));
    let mut response = with_type(StatusCode::OK, "text/csv; charset=utf-8", body);
    let disposition = HeaderValue::from_static("attachment; filename=\"audit.csv\"");
    response.headers_mut().insert(header::CONTENT_DISPOSITION, disposition);
    response
}
