//! Produces events to a Kafka topic, acknowledged by all replicas. The DevEUI chooses the
//! partition, so that all events of a device keep their order.
//!
//! Source: `chirpstack/src/integration/kafka.rs` of chirpstack/chirpstack, for key and header.

mod broker;

use std::collections::BTreeMap;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all, select_ok};
use host::integrations::{Batch, TargetClient};
use integration::delivery::{Cause, Outcome};
use integration::{event_json, topic};
use rskafka::protocol::record::{Record, RecordHeader};
use store::EventRecord;
use tokio::sync::OnceCell;

use self::broker::{Broker, Partitions};
use crate::{Server, unavailable};

pub(crate) struct Kafka {
    server: Server,
    cluster: OnceCell<Result<Cluster, String>>,
}

/// Where the topic is. After a failure the client is replaced, and asks anew.
struct Cluster {
    /// The id of each partition's leader.
    leaders: Vec<i32>,
    brokers: BTreeMap<i32, Broker>,
}

impl Kafka {
    pub(crate) fn new(server: Server) -> Self {
        Self { server, cluster: OnceCell::new() }
    }

    async fn discover(&self) -> Result<Cluster, String> {
        let name = self.server.url.name();
        let ask = |address: String| {
            let (host, port) = address.rsplit_once(':').unwrap_or_default();
            let broker = Broker::new(host.trim_matches(['[', ']']), port.parse().unwrap_or(0));
            async move { broker.metadata(&self.server).await }.boxed()
        };
        let (metadata, _) = select_ok(self.server.url.servers().into_iter().map(ask)).await?;
        let topic = metadata.topics.into_iter().find(|one| one.name.0 == name);
        let mut partitions = topic.map(|topic| topic.partitions).unwrap_or_default();
        if partitions.is_empty() {
            return Err(format!("Kafka shows this user no topic `{name}`: create it"));
        }
        partitions.sort_by_key(|one| one.partition_index.0);
        let brokers = metadata.brokers.into_iter().map(|one| {
            (one.node_id.0, Broker::new(&one.host.0, one.port.0.try_into().unwrap_or(0)))
        });
        let leaders = partitions.into_iter().map(|one| one.leader_id.0).collect();
        Ok(Cluster { leaders, brokers: brokers.collect() })
    }

    fn record(&self, event: &EventRecord) -> Result<Record, Outcome> {
        let headers =
            [("event", event_json::kind(&event.event).to_owned()), ("id", event.id.to_string())];
        let header =
            |(key, value): (&str, String)| RecordHeader { key: key.into(), value: value.into() };
        Ok(Record {
            key: Some(topic::of_event(&self.server.target, event).into()),
            value: Some(self.server.payload(event)?),
            headers: headers.map(header).into(),
            timestamp_delta: event.time.unix_micros() / 1_000,
            offset_delta: 0,
        })
    }

    async fn deliver(&self, events: &[EventRecord]) -> Vec<Outcome> {
        let Cluster { leaders, brokers } = match self.cluster.get_or_init(|| self.discover()).await
        {
            Ok(cluster) => cluster,
            Err(why) => return unavailable(why, events),
        };
        let place = |event: &EventRecord| {
            crc32c::crc32c(&event.device.dev_eui.to_be_bytes()) as usize % leaders.len()
        };
        let (mut requests, mut invalid) = (BTreeMap::<i32, Partitions>::new(), BTreeMap::new());
        for (at, event) in events.iter().enumerate() {
            match (place(event), self.record(event)) {
                (partition, Ok(record)) => {
                    let request = requests.entry(leaders[partition]).or_default();
                    request.entry(partition).or_default().push(record);
                }
                (_, Err(outcome)) => drop(invalid.insert(at, outcome)),
            }
        }
        let each = requests.into_iter().filter_map(|(leader, partitions)| {
            Some(brokers.get(&leader)?.produce(&self.server, partitions))
        });
        let outcomes: BTreeMap<_, _> = join_all(each).await.into_iter().flatten().collect();
        let outcome = |(at, event)| {
            let known = invalid.remove(&at).or_else(|| outcomes.get(&place(event)).cloned());
            known.unwrap_or_else(|| Cause::Unavailable.because("Kafka: a partition has no leader"))
        };
        events.iter().enumerate().map(outcome).collect()
    }
}

impl TargetClient for Kafka {
    fn send<'a>(&'a self, batch: Batch<'a>) -> BoxFuture<'a, Vec<Outcome>> {
        self.deliver(batch.events).boxed()
    }
}
