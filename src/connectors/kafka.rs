//! Produces events to a Kafka topic, acknowledged by all replicas. The DevEUI chooses the
//! partition, so that all events of a device keep their order.
//!
//! Source: `chirpstack/src/integration/kafka.rs` of chirpstack/chirpstack, for key and header.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all, try_join_all};
use host::integrations::{Batch, TargetClient};
use integration::delivery::{Cause, Outcome};
use integration::{event_json, topic};
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::error::{Error, ProtocolError};
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{ClientBuilder, Credentials, SaslConfig};
use rskafka::record::Record;
use store::EventRecord;
use tokio::sync::OnceCell;

use crate::{Server, unavailable};

/// The client's own retries end after this, so that the reason shows.
const RETRIES_FOR: Duration = Duration::from_secs(2);

pub(crate) struct Kafka {
    server: Server,
    partitions: OnceCell<Result<Vec<PartitionClient>, String>>,
}

impl Kafka {
    pub(crate) fn new(server: Server) -> Self {
        Self { server, partitions: OnceCell::new() }
    }

    async fn connect(&self) -> Result<Vec<PartitionClient>, String> {
        let Server { url, tls, .. } = &self.server;
        let back_off = BackoffConfig { deadline: Some(RETRIES_FOR), ..BackoffConfig::default() };
        let mut builder =
            ClientBuilder::new(url.servers()).client_id("tern").backoff_config(back_off);
        if let Some(tls) = tls {
            builder = builder.tls_config(Arc::clone(tls));
        }
        if !url.user.is_empty() {
            let login = Credentials::new(url.user.clone(), url.password.clone());
            builder = builder.sasl_config(
                match url.query.get("mechanism").map(|it| it.to_lowercase()).as_deref() {
                    Some("scram-sha-256") => SaslConfig::ScramSha256(login),
                    Some("scram-sha-512") => SaslConfig::ScramSha512(login),
                    _ => SaslConfig::Plain(login),
                },
            );
        }
        let (client, name) = (builder.build().await.map_err(|it| text(&it))?, url.name());
        let topics = client.list_topics().await.map_err(|it| text(&it))?;
        let topic = topics.into_iter().find(|one| one.name == name && !one.partitions.is_empty());
        let topic =
            topic.ok_or_else(|| format!("Kafka shows this user no topic `{name}`: create it"))?;
        let one = |number| client.partition_client(&name, number, UnknownTopicHandling::Error);
        try_join_all(topic.partitions.into_iter().map(one)).await.map_err(|it| text(&it))
    }

    fn record(&self, event: &EventRecord) -> Result<Record, Outcome> {
        let headers =
            [("event", event_json::kind(&event.event).to_owned()), ("id", event.id.to_string())];
        Ok(Record {
            key: Some(topic::of_event(&self.server.target, event).into()),
            value: Some(self.server.payload(event)?),
            headers: headers.map(|(name, value)| (name.to_owned(), value.into())).into(),
            timestamp: DateTime::from_timestamp_micros(event.time.unix_micros())
                .unwrap_or_default(),
        })
    }

    async fn produce(&self, to: &PartitionClient, events: &[&EventRecord]) -> Outcome {
        let records = match events.iter().map(|event| self.record(event)).collect() {
            Ok(records) => records,
            Err(Outcome::Failed(_, why)) if events.len() > 1 => return Cause::Refused.because(why),
            Err(invalid) => return invalid,
        };
        match to.produce(records, Compression::NoCompression).await {
            Ok(_) => Outcome::Delivered,
            Err(
                error @ Error::ServerError {
                    protocol_error: ProtocolError::MessageTooLarge | ProtocolError::InvalidRecord,
                    ..
                },
            ) => Cause::Refused.because(text(&error)),
            Err(error) => Cause::Unavailable.because(text(&error)),
        }
    }

    async fn deliver(&self, events: &[EventRecord]) -> Vec<Outcome> {
        let partitions = match self.partitions.get_or_init(|| self.connect()).await {
            Ok(partitions) => partitions,
            Err(why) => return unavailable(why, events),
        };
        let place = |event: &EventRecord| {
            crc32c::crc32c(&event.device.dev_eui.to_be_bytes()) as usize % partitions.len()
        };
        let each = partitions.iter().enumerate().map(async |(at, partition)| {
            let own: Vec<_> = events.iter().filter(|event| place(event) == at).collect();
            self.produce(partition, &own).await
        });
        let outcomes = join_all(each).await;
        events.iter().map(|event| outcomes[place(event)].clone()).collect()
    }
}

impl TargetClient for Kafka {
    fn send<'a>(&'a self, batch: Batch<'a>) -> BoxFuture<'a, Vec<Outcome>> {
        self.deliver(batch.events).boxed()
    }
}

/// The innermost cause says most.
fn text(error: &Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |it| it.source());
    format!("Kafka: {}", causes.last().unwrap_or(error))
}
