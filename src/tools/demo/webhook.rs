//! The farm's own system: an HTTP server on loopback that takes and counts the demo's readings.

use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::net::TcpListener;

use super::DemoError;
use super::processes::{Admin, io_at};

pub(super) struct Webhook(Arc<AtomicU64>);

impl Webhook {
    /// Listens, and gives the application an integration that posts its uplinks there.
    pub(super) async fn create(node: &Admin, application: &str) -> Result<Self, DemoError> {
        let listener = io_at("the webhook", TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await)?;
        let url = format!("http://{}/readings", io_at("the webhook", listener.local_addr())?);
        let integration = json!({
            "name": "farm office", "applicationId": application, "kind": "HTTP", "url": url,
            "events": ["up"],
        });
        node.create("/api/v1/integrations", &json!({"integration": integration}))?;
        let posted = Arc::new(AtomicU64::new(0));
        tokio::spawn(serve(listener, Arc::clone(&posted)));
        Ok(Self(posted))
    }

    pub(super) fn posted(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

async fn serve(listener: TcpListener, posted: Arc<AtomicU64>) {
    while let Ok((stream, _)) = listener.accept().await {
        let posted = Arc::clone(&posted);
        let take = service_fn(move |request: Request<Incoming>| {
            let posted = Arc::clone(&posted);
            async move {
                let is_whole = request.into_body().collect().await.is_ok();
                posted.fetch_add(is_whole.into(), Ordering::Relaxed);
                Ok::<_, Infallible>(Response::new(String::new()))
            }
        });
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), take));
    }
}
