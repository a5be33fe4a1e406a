//! Reads the messages of a gRPC request, and writes those of the response with its status.
//!
//! Source: `doc/PROTOCOL-HTTP2.md` of grpc/grpc.

use std::convert::Infallible;

use api::ApiError;
use axum::body::{Body, Bytes};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Response, Version, header};
use futures_util::{Stream, StreamExt as _, stream};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use percent_encoding::{CONTROLS, utf8_percent_encode};
use proto::framing::{FrameError, frame, take_message};

use crate::response::unbuffered;

const CONTENT_TYPE: &str = "application/grpc";
/// Clients refuse large headers.
const MESSAGE_CHARS_MAX: usize = 600;

/// Why a call has failed.
#[derive(Debug)]
pub(super) enum Status {
    Api(ApiError),
    Internal(String),
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

impl Status {
    pub(super) fn invalid(why: impl Into<String>) -> Self {
        ApiError::invalid("message", why.into()).into()
    }

    pub(super) fn http_status(&self) -> u16 {
        if let Self::Api(error) = self { error.http_status() } else { 500 }
    }

    pub(super) fn reason(&self) -> &'static str {
        if let Self::Api(error) = self { error.reason() } else { "internal" }
    }

    /// Returns a response that has only headers.
    pub(super) fn into_response(self) -> Response<Body> {
        let mut response = unbuffered(CONTENT_TYPE, Body::empty());
        if let Self::Api(ApiError::Throttled(_, seconds)) = &self {
            response.headers_mut().insert("retry-after", (*seconds).into());
        }
        response.headers_mut().extend(trailers(Some(self)));
        response
    }
}

fn trailers(status: Option<Status>) -> HeaderMap {
    let (code, message) = match status {
        None => (0, String::new()),
        Some(Status::Api(error)) => (error.grpc_code(), error.to_string()),
        Some(Status::Internal(why)) => (13, why),
    };
    let message: String = message.chars().take(MESSAGE_CHARS_MAX).collect();
    let message = utf8_percent_encode(&message, const { &CONTROLS.add(b'%') }).to_string();
    let mut headers = HeaderMap::new();
    headers.insert("grpc-status", HeaderValue::from(u16::from(code)));
    if let Some(message) = HeaderValue::from_str(message.trim()).ok().filter(|it| !it.is_empty()) {
        headers.insert("grpc-message", message);
    }
    headers
}

pub(super) fn check_type(head: &Parts) -> Result<(), Status> {
    let given = head.headers.get(header::CONTENT_TYPE).map(HeaderValue::as_bytes);
    if head.version == Version::HTTP_2
        && matches!(given, Some(b"application/grpc" | b"application/grpc+proto"))
    {
        return Ok(());
    }
    Err(ApiError::Unimplemented("only gRPC over HTTP/2 is served, not gRPC-Web".into()).into())
}

/// Returns a response with messages, which the first error ends.
pub(super) fn response(
    messages: impl Stream<Item = Result<Vec<u8>, Status>> + Send + 'static,
) -> Response<Body> {
    let frames = stream::unfold(Some(messages.boxed()), |messages| async move {
        let mut messages = messages?;
        Some(match messages.next().await.transpose() {
            Ok(Some(message)) => (Frame::data(Bytes::from(frame(&message))), Some(messages)),
            end => (Frame::trailers(trailers(end.err())), None),
        })
    });
    unbuffered(CONTENT_TYPE, Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>))))
}

/// The messages of a request.
pub(super) struct Messages {
    body: Body,
    buffer: Vec<u8>,
    bytes_max: usize,
}

impl Messages {
    pub(super) const fn new(body: Body, bytes_max: usize) -> Self {
        Self { body, buffer: Vec::new(), bytes_max }
    }

    pub(super) async fn next(&mut self) -> Result<Option<Vec<u8>>, Status> {
        loop {
            match take_message(&mut self.buffer, self.bytes_max) {
                Ok(None) => {}
                Ok(message) => return Ok(message),
                Err(error @ FrameError::Compressed) => {
                    return Err(ApiError::Unimplemented(error.to_string()).into());
                }
                Err(error) => return Err(ApiError::ResourceExhausted(error.to_string()).into()),
            }
            match self.body.frame().await {
                Some(Ok(frame)) => self.buffer.extend(frame.data_ref().into_iter().flatten()),
                None if self.buffer.is_empty() => return Ok(None),
                Some(Err(_)) | None => return Err(Status::invalid("it is cut off")),
            }
        }
    }

    /// Reads to the end: a response before it would reset the stream.
    pub(super) async fn only(&mut self) -> Result<Vec<u8>, Status> {
        let first = self.next().await?;
        let is_only = self.next().await?.is_none();
        first.filter(|_| is_only).ok_or_else(|| Status::invalid("this method takes one message"))
    }
}
