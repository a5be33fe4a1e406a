//! The clients with which integrations reach their targets. Each connects when it is first used,
//! and is replaced after an outage. A tenant's target gets no connection to a private address,
//! whatever its name resolves to.

mod amqp;
mod backend_post;
mod http;
mod kafka;
mod mqtt;
mod postgres;
mod redirects;

use std::net::IpAddr;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use host::integrations::{Batch, Connector, DownlinkSink, TargetClient};
use http_client::proxy::Proxies;
use http_client::{HttpClient, HttpError, Transport};
use integration::delivery::{Cause, Outcome};
use integration::event_json;
use integration::target::{Kind, Target};
use integration::url::{Url, is_public};
use store::EventRecord;
use store::integrations::Integration;
use tokio::task::JoinHandle;
use tokio_rustls::rustls::ClientConfig;

pub use self::backend_post::SharedClients;

const ADMINISTRATOR: &str =
    "a global administrator must name it, or switch on integrations.private_targets";

/// Makes the client for each kind of target.
#[derive(Clone, Debug, Default)]
pub struct Connectors {
    /// The setting `integrations.private_targets`.
    pub allows_private: bool,
    /// The way to the targets that speak HTTP.
    pub proxies: Proxies,
    /// The open connections to roaming partners.
    pub shared_clients: SharedClients,
}

impl Connector for Connectors {
    fn client(
        &self,
        one: &Integration,
        target: &Target,
        downlinks: Option<DownlinkSink>,
    ) -> Box<dyn TargetClient> {
        let id_suffix = if downlinks.is_some() { "" } else { "test" };
        self.client_with(one, target, downlinks, id_suffix)
    }

    fn local_client(
        &self,
        one: &Integration,
        target: &Target,
        node: store::NodeId,
    ) -> Box<dyn TargetClient> {
        // An MQTT broker may refuse a client id of more than 23 bytes.
        self.client_with(one, target, None, &format!("n{:x}", node.0 & 0xFFFF))
    }

    fn post_audit_records<'a>(
        &'a self,
        target: &'a Target,
        (id, now): (store::Id, clock::WallTime),
        json: Vec<u8>,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            // Only a global administrator names this target.
            let server = Server::new(target, false)?;
            http::Http::new(server, self).post_audit_records(id, now, json).await
        })
    }
}

impl Connectors {
    fn client_with(
        &self,
        one: &Integration,
        target: &Target,
        downlinks: Option<DownlinkSink>,
        id_suffix: &str,
    ) -> Box<dyn TargetClient> {
        let server = match Server::new(target, !one.is_trusted && !self.allows_private) {
            Ok(server) => server,
            Err(why) => return Box::new(Unusable(why)),
        };
        match target.kind {
            Kind::Http | Kind::InfluxDb | Kind::ThingsBoard => {
                Box::new(http::Http::new(server, self))
            }
            Kind::PostgreSql => Box::new(postgres::Postgres::new(server)),
            Kind::Mqtt => Box::new(mqtt::Mqtt::new(server, one, downlinks, id_suffix)),
            Kind::Amqp => Box::new(amqp::Amqp::new(server)),
            Kind::Kafka => Box::new(kafka::Kafka::new(server)),
        }
    }
}

/// A target, ready to connect to.
#[derive(Clone)]
struct Server {
    target: Target,
    url: Url,
    tls: Option<Arc<ClientConfig>>,
    is_guarded: bool,
}

impl Server {
    fn new(target: &Target, is_guarded: bool) -> Result<Self, String> {
        let url = target.url()?;
        let identity = (!target.client_key.is_empty())
            .then_some((&*target.client_certificate, &*target.client_key));
        let config = || tls::client_config_of_pem(&target.ca_certificate, identity);
        let mut tls = if url.is_tls || target.has_certificates() {
            Some(config()?)
        } else {
            // A machine without authorities still reaches a database without TLS.
            url.prefers_tls.then(config).and_then(Result::ok)
        };
        if let (Some(tls), Kind::Mqtt, Some(name)) = (&mut tls, target.kind, url.query.get("alpn"))
        {
            Arc::make_mut(tls).alpn_protocols = vec![name.clone().into()];
        }
        Ok(Self { target: target.clone(), url, tls, is_guarded })
    }

    fn admits(&self) -> fn(IpAddr) -> bool {
        if self.is_guarded { is_public } else { |_| true }
    }

    fn transport(&self) -> Transport {
        Transport::Tcp { host: self.url.host.clone(), port: self.url.port, tls: self.tls.clone() }
    }

    fn http_client(&self, proxies: &Proxies) -> HttpClient {
        let way = (self.is_guarded.then(|| self.admits()), proxies.of(&self.url.authority));
        HttpClient::pooled(self.transport(), self.url.authority.clone(), way)
    }

    fn content_type(&self) -> &'static str {
        if self.target.is_protobuf { "application/octet-stream" } else { "application/json" }
    }

    fn payload(&self, record: &EventRecord) -> Result<Vec<u8>, Outcome> {
        match proto::event(event_json::kind(&record.event)).filter(|_| self.target.is_protobuf) {
            Some(message) => proto::encode(&message, &event_json::body(record))
                .map_err(|why| Cause::Invalid.because(why)),
            None => Ok(event_json::topic_and_json(record).1),
        }
    }
}

fn explain(error: HttpError) -> String {
    if let HttpError::NotAdmitted(_) = error {
        return format!("the target has only private addresses: {ADMINISTRATOR}");
    }
    error.into_reason()
}

/// Returns the outcomes of events for which there is no connection.
fn unavailable(why: &str, events: &[EventRecord]) -> Vec<Outcome> {
    vec![Cause::Unavailable.because(why); events.len()]
}

/// A target whose settings cannot work on this node.
struct Unusable(String);

impl TargetClient for Unusable {
    fn send<'a>(&'a self, batch: Batch<'a>) -> BoxFuture<'a, Vec<Outcome>> {
        async move { unavailable(&self.0, batch.events) }.boxed()
    }
}

/// A task that ends with its client.
struct OwnTask(JoinHandle<()>);

impl Drop for OwnTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}
