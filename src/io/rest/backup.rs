//! Handles HTTP requests for backups. The backup is streamed to the client while it is being
//! generated, so only a few chunks are in memory at a time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::{ApiError, Credentials, Operation, Outcome, Unavailable, ops};
use axum::body::Body;
use axum::http::{Response, StatusCode};
use futures_util::stream;

use super::handler::{ApiRequest, App};
use super::response::{error_response, with_type};
use crate::NodeHandle;

/// How often a long download looks whether its caller may still have it.
const CHECK_EVERY: Duration = Duration::from_secs(1);

async fn need_right(node: &NodeHandle, credentials: Credentials) -> std::io::Result<()> {
    match node.call(credentials, Operation::Locally(Box::new(ops::GetProfile.into()))).await {
        Ok(Outcome::Profile(profile)) if profile.user.is_admin => Ok(()),
        Err(ApiError::Unavailable(_)) => Ok(()),
        Ok(_) | Err(_) => Err(std::io::ErrorKind::PermissionDenied.into()),
    }
}

/// Starts a backup if the caller has the necessary permissions.
pub(super) async fn respond(app: &Arc<App>, request: ApiRequest) -> Response<Body> {
    let begun = async {
        let Operation::BackUp(ops::BackUp { passphrase, without }) = request.operation.clone()
        else {
            return Err(ApiError::Unimplemented("only backups have this form".to_owned()));
        };
        app.node.call(request.credentials.clone(), request.operation).await?;
        let begun = app.node.back_up(passphrase, without).await;
        begun.ok_or(ApiError::Unavailable(Unavailable::Starting))
    };
    match begun.await {
        Ok(chunks) => {
            let (node, credentials) = (app.node.clone(), request.credentials);
            let body =
                stream::unfold((chunks, Instant::now()), move |(mut chunks, mut checked_at)| {
                    let (node, credentials) = (node.clone(), credentials.clone());
                    async move {
                        let mut chunk = chunks.recv().await?;
                        if checked_at.elapsed() >= CHECK_EVERY {
                            checked_at = Instant::now();
                            chunk = need_right(&node, credentials).await.and(chunk);
                        }
                        Some((chunk, (chunks, checked_at)))
                    }
                });
            with_type(StatusCode::OK, "application/octet-stream", Body::from_stream(body))
        }
        Err(error) => {
            app.refuse(error.reason());
            error_response(&error)
        }
    }
}
