//! Receives a file of devices, and responds with the progress of its preview or import.
//!
//! The caller's rights are checked before the body is read. The node keeps nothing between two
//! requests: the client sends the file once for each preview, and once more for the import, to any
//! node. An import ends with its connection, and the same request then imports the remaining rows.

use std::sync::Arc;
use std::time::Duration;

use api::http::{ResponseFormat, Route};
use api::{ApiError, Operation, ops};
use axum::body::Body;
use axum::http::{Request, Response, StatusCode, header};
use device_file::{UPLOAD_LIMITS, Upload};
use futures_util::{StreamExt, stream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};

use super::handler::{ApiRequest, App};
use super::import_job::{self, ImportJob};
use super::response::{error_response, plain_error, unbuffered};

/// Maximum number of files that are in memory at a time.
const UPLOADS_MAX: usize = 2;
/// How long an upload waits for its turn.
const TURN_WAIT_MAX: Duration = Duration::from_secs(10);
/// Timeout for receiving a whole file.
const UPLOAD_TIME_MAX: Duration = Duration::from_secs(300);

/// One for the process, because it bounds the memory of the process.
static TURNS: Semaphore = Semaphore::const_new(UPLOADS_MAX);

/// The body of a request, which has not been read yet.
pub(super) struct UnreadFile {
    body: Body,
    /// The length that the client has announced, in bytes.
    length: Option<u64>,
    /// The longest pause between two parts of the body.
    pause_max: Duration,
}

/// Why a file was not accepted.
enum UploadError {
    Api(ApiError),
    TooLarge,
    TooSlow,
    Broken,
}

impl From<ApiError> for UploadError {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

impl UnreadFile {
    /// Takes the body out of a request whose route expects a file, and leaves an empty one.
    pub(super) fn take(
        route: &Route,
        request: &mut Request<Body>,
        pause_max: Duration,
    ) -> Option<Self> {
        if route.form != ResponseFormat::ImportProgress {
            return None;
        }
        let length = request.headers_mut().remove(header::CONTENT_LENGTH);
        let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
        Some(Self { body: std::mem::take(request.body_mut()), length, pause_max })
    }

    fn is_too_large(&self) -> bool {
        let fits = |length| usize::try_from(length).is_ok_and(|bytes| bytes <= UPLOAD_LIMITS.bytes);
        !self.length.is_none_or(fits)
    }

    async fn read(self) -> Result<Vec<u8>, UploadError> {
        let (mut parts, mut bytes) = (self.body.into_data_stream(), Vec::new());
        let end = Instant::now() + UPLOAD_TIME_MAX;
        loop {
            let next = timeout_at(end.min(Instant::now() + self.pause_max), parts.next()).await;
            let Some(part) = next.map_err(|_| UploadError::TooSlow)? else { return Ok(bytes) };
            // A file that is cut off must not pass for a shorter one.
            let part = part.map_err(|_| UploadError::Broken)?;
            if bytes.len() + part.len() > UPLOAD_LIMITS.bytes {
                return Err(UploadError::TooLarge);
            }
            bytes.extend_from_slice(&part);
        }
    }
}

/// Starts the preview or the import of a file, if the caller has the rights.
pub(super) async fn respond(
    app: &Arc<App>,
    request: ApiRequest,
    file: UnreadFile,
) -> Response<Body> {
    let (status, reason, text) = match start(app, request, file).await {
        Ok(body) => return unbuffered("application/x-ndjson", body),
        Err(UploadError::Api(error)) => {
            app.refuse(error.reason());
            return error_response(&error);
        }
        Err(UploadError::TooLarge) => {
            let mib = UPLOAD_LIMITS.bytes >> 20;
            let text =
                format!("a file has at most {mib} MiB: split it, or use `tern device import`");
            (StatusCode::PAYLOAD_TOO_LARGE, "body_too_large", text)
        }
        Err(UploadError::TooSlow) => {
            let text = "the file arrives too slowly, nothing was written";
            (StatusCode::REQUEST_TIMEOUT, "body_too_slow", text.to_owned())
        }
        Err(UploadError::Broken) => {
            let text = "the file is cut off, nothing was written";
            (StatusCode::BAD_REQUEST, "connection_broken", text.to_owned())
        }
    };
    app.refuse(reason);
    plain_error(status, if status == StatusCode::BAD_REQUEST { 3 } else { 8 }, &text)
}

async fn start(app: &Arc<App>, request: ApiRequest, file: UnreadFile) -> Result<Body, UploadError> {
    let (credentials, operation) = (request.credentials, request.operation);
    let Operation::ImportFile(ops::ImportFile(options)) = operation.clone() else {
        return Err(ApiError::Unimplemented("only imports take a file".to_owned()).into());
    };
    import_job::call(app.node.clone(), credentials.clone(), operation).await?;
    let read_options = Upload::read_options(&options)?;
    if file.is_too_large() {
        return Err(UploadError::TooLarge);
    }
    let Ok(Ok(turn)) = timeout(TURN_WAIT_MAX, TURNS.acquire()).await else {
        let why = format!("this node is busy with {UPLOADS_MAX} other files: try again later");
        return Err(ApiError::ResourceExhausted(why).into());
    };
    let bytes = file.read().await?;
    let lines = ImportJob::start(app, credentials, *options, read_options, bytes, turn)?;
    // A client that reads slowly skips lines, but gets the last one.
    Ok(Body::from_stream(stream::unfold(lines, |mut lines| async move {
        lines.changed().await.ok()?;
        let line = lines.borrow_and_update().clone();
        Some((Ok::<_, std::convert::Infallible>(line), lines))
    })))
}
