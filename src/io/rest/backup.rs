//! Handles HTTP requests for backups. The backup is streamed to the client while it is being
//! generated, so only a few chunks are in memory at a time.

use std::sync::Arc;

use api::{ApiError, Operation, Unavailable, ops};
use axum::body::Body;
use axum::http::{Response, StatusCode};
use futures_util::stream;

use super::handler::{ApiRequest, App};
use super::response::{error_response, with_type};

/// Starts a backup if the caller has the necessary permissions.
pub(super) async fn respond(app: &Arc<App>, request: ApiRequest) -> Response<Body> {
    let begun = async {
        let Operation::BackUp(ops::BackUp { passphrase, without }) = request.operation.clone()
        else {
            return Err(ApiError::Unimplemented("only backups have this form".to_owned()));
        };
        app.node.call(request.credentials, request.operation).await?;
        let begun = app.node.back_up(passphrase, without).await;
        begun.ok_or(ApiError::Unavailable(Unavailable::Starting))
    };
    match begun.await {
        Ok(chunks) => {
            let body = stream::unfold(chunks, |mut chunks| async move {
                let chunk = chunks.recv().await?;
                Some((chunk, chunks))
            });
            with_type(StatusCode::OK, "application/octet-stream", Body::from_stream(body))
        }
        Err(error) => {
            app.refuse(error.reason());
            error_response(&error)
        }
    }
}
