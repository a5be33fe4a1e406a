//! The clients for the places to which an HTTP target redirects.
//!
//! Whoever has named the target vouches for its host alone. Any other host gets none of its headers
//! or certificates, and must have a public address.

use std::sync::{Arc, Mutex, PoisonError};

use http_client::HttpClient;
use http_client::proxy::Proxies;
use integration::target::Target;
use integration::url::Url;

use crate::{Connectors, Server};

pub(crate) struct Clients {
    own: Arc<HttpClient>,
    proxies: Proxies,
    allows_private: bool,
    /// The client of the last other origin. A target mostly redirects every request to the same.
    other: Mutex<Option<(String, Arc<HttpClient>)>>,
}

impl Clients {
    pub(crate) fn new(server: &Server, connectors: &Connectors) -> Self {
        Self {
            own: Arc::new(server.http_client(&connectors.proxies)),
            proxies: connectors.proxies.clone(),
            allows_private: connectors.allows_private,
            other: Mutex::default(),
        }
    }

    /// Returns the client for a URL of `server`, or for one to which that has led.
    pub(crate) fn of(&self, server: &Server, url: &Url) -> Result<Arc<HttpClient>, String> {
        if (url.is_tls, &url.authority) == (server.url.is_tls, &server.url.authority) {
            return Ok(Arc::clone(&self.own));
        }
        let origin = url.origin();
        let mut other = self.other.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, client)) = other.as_ref().filter(|(known, _)| *known == origin) {
            return Ok(Arc::clone(client));
        }
        let (target, is_guarded) = match is_same_host(&server.url, url) {
            true => (server.target.clone(), server.is_guarded),
            false => (Target::default(), !self.allows_private),
        };
        let there = Server::new(&Target { url: origin.clone(), ..target }, is_guarded)?;
        let client = Arc::new(there.http_client(&self.proxies));
        *other = Some((origin, Arc::clone(&client)));
        Ok(client)
    }
}

pub(crate) fn is_same_host(own: &Url, other: &Url) -> bool {
    own.host.eq_ignore_ascii_case(&other.host)
}
