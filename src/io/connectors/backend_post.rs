//! Posts a message to a join server or to a roaming partner. Redirects are not followed.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use backend_interfaces::{ANSWER_BYTES_MAX, HttpAnswer};
use http_body_util::{BodyExt as _, Limited};
use http_client::{HttpClient, HttpError};
use integration::backend_post::Post;
use integration::http_request::Request;
use integration::target::Target;
use integration::url::Url;
use store::roaming::PARTNERS_MAX;

use crate::{Connectors, Server};

/// A partner can have one URL for each of its two roles.
const CLIENTS_MAX: usize = 2 * PARTNERS_MAX;

#[derive(Debug)]
struct TargetClient {
    target: Target,
    url: Url,
    http: HttpClient,
}

/// The clients that keep their connections open, the oldest first.
#[derive(Clone, Debug, Default)]
pub struct SharedClients(Arc<Mutex<VecDeque<Arc<TargetClient>>>>);

impl Connectors {
    /// Makes one call.
    ///
    /// Errors: why no response has come, without secrets.
    pub async fn post_message(&self, post: Post) -> Result<HttpAnswer, String> {
        let client = match post.shares_connection {
            true => self.shared_client(post.target)?,
            false => self.new_client(post.target)?,
        };
        let Request { path, headers, body } =
            Request::backend(&client.target, &client.url, post.body);
        let response = client.http.post(&path, headers, body).await;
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

    fn new_client(&self, target: Target) -> Result<Arc<TargetClient>, String> {
        // Only a global administrator names this target.
        let server = Server::new(&target, false)?;
        let (url, proxy) = (server.url.clone(), self.proxies.of(&server.url.authority));
        let http = HttpClient::pooled(server.transport(), url.authority.clone(), (None, proxy));
        Ok(Arc::new(TargetClient { target, url, http }))
    }

    fn shared_client(&self, target: Target) -> Result<Arc<TargetClient>, String> {
        let mut clients = self.shared_clients.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = clients.iter().find(|one| one.target == target) {
            return Ok(Arc::clone(known));
        }
        if clients.len() >= CLIENTS_MAX {
            clients.pop_front();
        }
        let client = self.new_client(target)?;
        clients.push_back(Arc::clone(&client));
        Ok(client)
    }
}
