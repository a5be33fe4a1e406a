//! Posts a message to a join server. Redirects are not followed.

use backend_interfaces::{ANSWER_BYTES_MAX, HttpAnswer};
use client::http::{HttpClient, HttpError};
use http_body_util::{BodyExt as _, Limited};
use integration::http_request::Request;
use integration::target::Target;

use crate::{Connectors, Server};

impl Connectors {
    /// Makes one call, over a connection of its own: a server may close an idle one just as the
    /// request is written, and the request cannot be repeated.
    ///
    /// Errors: why no response has come, without secrets.
    pub async fn ask_join_server(
        &self,
        target: &Target,
        body: Vec<u8>,
    ) -> Result<HttpAnswer, String> {
        // Only a global administrator names this target.
        let server = Server::new(target, false)?;
        let (url, proxy) = (&server.url, self.proxies.of(&server.url.authority));
        let client = HttpClient::pooled(server.transport(), url.authority.clone(), (None, proxy));
        let Request { path, headers, body } = Request::backend(target, url, body);
        let response = client.post(&path, headers, body).await;
        let (head, body) = response.map_err(HttpError::into_reason)?.into_parts();
        let body = match Limited::new(body, ANSWER_BYTES_MAX).collect().await {
            Ok(body) => body.to_bytes().into(),
            // The status says more than the size of an error page.
            Err(_) if !head.status.is_success() => Vec::new(),
            Err(_) => {
                let limit = ANSWER_BYTES_MAX >> 10;
                return Err(format!("its response breaks off, or is longer than {limit} KiB"));
            }
        };
        Ok(HttpAnswer { status: head.status.as_u16(), body })
    }
}
