//! Reaches HTTP servers through a proxy (RFC 9110 §9.3.6, RFC 9112 §3.2.2).

use std::future::{Ready, ready};
use std::io::ErrorKind;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper::Uri;
use hyper::header::HeaderValue;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tower_service::Service;

use crate::{Admits, HttpError, Stream, Transport, connect, resolve};

/// A proxy, and the hosts that are reached without it.
#[derive(Clone, Debug, Default)]
pub struct Proxies(Option<Arc<Matcher>>);

/// The proxy for one server.
#[derive(Clone, Debug)]
pub struct Proxy(Intercept);

impl Proxies {
    /// * `url`: like `http://USER:PASSWORD@HOST:3128`; empty for none.
    /// * `exceptions`: names, addresses and networks with commas between them, as in `NO_PROXY`.
    pub fn new(url: &str, exceptions: &str) -> Result<Self, String> {
        if url.is_empty() {
            return Ok(Self(None));
        }
        let found =
            Matcher::builder().all(url).build_lossy().intercept(&Uri::from_static("http://any"));
        if found.is_none_or(|proxy| proxy.uri().scheme_str() != Some("http")) {
            return Err("a URL like http://HOST:3128 is needed".to_owned());
        }
        Ok(Self(Some(Arc::new(Matcher::builder().all(url).no(exceptions).build_lossy()))))
    }

    /// Returns the proxy for a host with or without a port.
    pub fn of(&self, authority: &str) -> Option<Proxy> {
        self.0.as_ref()?.intercept(&format!("http://{authority}").parse().ok()?).map(Proxy)
    }
}

impl Proxy {
    pub(crate) fn authorization(&self) -> Option<HeaderValue> {
        self.0.basic_auth().cloned()
    }

    pub(crate) async fn connect(&self) -> Result<Box<dyn Stream>, HttpError> {
        let uri = self.0.uri();
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        let transport = Transport::Tcp { host, port: uri.port_u16().unwrap_or(80), tls: None };
        connect(transport, |_| true).await.map_err(|error| failed(&error))
    }

    /// With `admits`, the name is resolved here, and the proxy gets an address that is allowed.
    pub(crate) async fn tunnel(
        &self,
        (host, port): (&str, u16),
        admits: Option<Admits>,
    ) -> Result<Box<dyn Stream>, HttpError> {
        let authority = match admits {
            Some(admits) => resolve(host, port, admits).await?[0].to_string(),
            None if host.contains(':') => format!("[{host}]:{port}"),
            None => format!("{host}:{port}"),
        };
        let target = format!("http://{authority}").parse().map_err(|error| failed(&error))?;
        let tunnel = Tunnel::new(self.0.uri().clone(), Opened(Some(self.connect().await?)));
        let opening = self.authorization().into_iter().fold(tunnel, Tunnel::with_auth).call(target);
        opening.await.map(TokioIo::into_inner).map_err(|error| failed(&error))
    }
}

fn failed(why: &impl std::fmt::Display) -> HttpError {
    HttpError::Connect(ErrorKind::Other, format!("proxy: {why}"))
}

/// Gives [`Tunnel`] the one connection that it asks for.
struct Opened(Option<Box<dyn Stream>>);

impl Service<Uri> for Opened {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = &'static str;
    type Future = Ready<Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        ready(self.0.take().map(TokioIo::new).ok_or("the connection is used up"))
    }
}
