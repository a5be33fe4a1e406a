//! Converts the results and errors of API operations into HTTP responses.

use api::{ApiError, Outcome};
use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

/// Value of the `Retry-After` header in a 503 response, in seconds.
const RETRY_AFTER: &str = "5";

/// Builds an HTTP response with a JSON body.
pub(super) fn json_response(status: StatusCode, body: Vec<u8>) -> Response<Body> {
    with_type(status, "application/json", Body::from(body))
}

/// Builds an HTTP response from a status, a content type and a body.
pub(super) fn with_type(
    status: StatusCode,
    content_type: &'static str,
    body: Body,
) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    let nosniff = HeaderValue::from_static("nosniff");
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, nosniff);
    response
}

/// Builds a response whose parts a proxy should pass on as they come. nginx holds them by default.
pub(super) fn unbuffered(content_type: &'static str, body: Body) -> Response<Body> {
    let mut response = with_type(StatusCode::OK, content_type, body);
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

/// Runs the encoding of an outcome. Returns `None` if that has panicked.
///
/// A list of 100,000 devices takes up to seconds, and the node's loop shares the runtime's threads.
/// Lists are therefore encoded on a thread of their own, one at a time.
pub(super) async fn run_encoding<T: Send + 'static>(
    is_list: bool,
    encode: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    static TURN: Semaphore = Semaphore::const_new(1);
    if !is_list {
        return Some(encode());
    }
    let turn = TURN.acquire().await.ok()?;
    let encoding = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        encode()
    });
    encoding.await.ok()
}

/// Builds the HTTP response for a successful API operation.
pub(super) async fn outcome_response(outcome: Outcome, is_list: bool) -> Response<Body> {
    match run_encoding(is_list, move || serde_json::to_vec(&outcome)).await {
        Some(Ok(body)) => json_response(StatusCode::OK, body),
        Some(Err(_)) | None => {
            plain_error(StatusCode::INTERNAL_SERVER_ERROR, 13, "this has no JSON")
        }
    }
}

/// Builds the HTTP response for an API operation that the node rejected.
pub(super) fn error_response(error: &ApiError) -> Response<Body> {
    let status = StatusCode::from_u16(error.http_status());
    let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let details = match error {
        ApiError::InvalidArgument { field, why } => json!([{"field": field, "description": why}]),
        ApiError::Unauthenticated(_)
        | ApiError::PermissionDenied(_)
        | ApiError::NotFound(_)
        | ApiError::AlreadyExists(_)
        | ApiError::Conflict(_)
        | ApiError::ResourceExhausted(_)
        | ApiError::Throttled(..)
        | ApiError::Unimplemented(_)
        | ApiError::Unavailable(_)
        | ApiError::UnknownOutcome => json!([]),
    };
    let mut response = error_body(status, error.grpc_code(), &error.to_string(), &details);
    if status == StatusCode::SERVICE_UNAVAILABLE {
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static(RETRY_AFTER));
    }
    if let ApiError::Throttled(_, seconds) = error {
        response.headers_mut().insert(header::RETRY_AFTER, (*seconds).into());
    }
    if status == StatusCode::UNAUTHORIZED {
        let bearer = HeaderValue::from_static("Bearer");
        response.headers_mut().insert(header::WWW_AUTHENTICATE, bearer);
    }
    response
}

/// Builds the HTTP response for an error that occurred in the web layer rather than in the node.
pub(super) fn plain_error(status: StatusCode, code: u8, message: &str) -> Response<Body> {
    error_body(status, code, message, &json!([]))
}

fn error_body(status: StatusCode, code: u8, message: &str, details: &Value) -> Response<Body> {
    let body = json!({"code": code, "message": message, "details": details});
    json_response(status, body.to_string().into_bytes())
}
