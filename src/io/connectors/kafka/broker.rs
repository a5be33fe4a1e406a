//! The connection to one broker of Kafka.
//!
//! A broker over its quota stores the records, names a pause in its answer, and reads nothing until
//! that is over. A request in that time would time out, be repeated, and be stored twice. So one
//! request goes at a time, and none during a pause.
//!
//! Source: Kafka's protocol guide, and KIP-219.

use std::collections::BTreeMap;
use std::time::Duration;

use http_client::{Stream, Transport, connect};
use integration::delivery::{Cause, Outcome};
use rskafka::client::{Credentials, SaslConfig};
use rskafka::messenger::Messenger;
use rskafka::protocol::error::Error as ErrorCode;
use rskafka::protocol::messages::{
    MetadataRequest, MetadataResponse, ProduceRequest, ProduceRequestPartitionData,
    ProduceRequestTopicData,
};
use rskafka::protocol::primitives::{Int16, Int32, NullableString, Records, String_};
use rskafka::protocol::record::{
    ControlBatchOrRecords, Record, RecordBatch, RecordBatchCompression, RecordBatchTimestampType,
};
use tokio::sync::{Mutex, OnceCell};
use tokio::time::Instant;

use crate::{Server, explain};

/// The metadata of a large cluster has some megabytes.
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// A pause up to this length is waited for within the request.
const SHORT_PAUSE: Duration = Duration::from_millis(500);
const ACKS_ALL: Int16 = Int16(-1);

/// The records for each partition. Their `timestamp_delta` counts from 1970.
pub(super) type Partitions = BTreeMap<usize, Vec<Record>>;

type Connection = Messenger<Box<dyn Stream>>;

pub(super) struct Broker {
    host: String,
    port: u16,
    connection: OnceCell<Result<Connection, String>>,
    /// Locked during a request.
    paused_until: Mutex<Instant>,
}

impl Broker {
    pub(super) fn new(host: &str, port: u16) -> Self {
        let (connection, paused_until) = (OnceCell::new(), Instant::now().into());
        Self { host: host.to_owned(), port, connection, paused_until }
    }

    async fn connect(&self, server: &Server) -> Result<Connection, String> {
        let (host, port, url) = (self.host.clone(), self.port, &server.url);
        let transport = Transport::Tcp { host, port, tls: server.tls.clone() };
        let unreached = |error| format!("Kafka at {}:{port}: {}", self.host, explain(error));
        let stream = connect(transport, server.admits()).await.map_err(unreached)?;
        let mut connection = Messenger::new(stream, ANSWER_BYTES_MAX, "tern".into());
        connection.sync_versions().await.map_err(|it| text(&it))?;
        if !url.user.is_empty() {
            let login = Credentials::new(url.user.clone(), url.password.clone());
            let login = match url.query.get("mechanism").map(|it| it.to_lowercase()).as_deref() {
                Some("scram-sha-256") => SaslConfig::ScramSha256(login),
                Some("scram-sha-512") => SaslConfig::ScramSha512(login),
                _ => SaslConfig::Plain(login),
            };
            connection.do_sasl(login).await.map_err(|it| text(&it))?;
        }
        Ok(connection)
    }

    pub(super) async fn metadata(&self, server: &Server) -> Result<MetadataResponse, String> {
        // To name the topic would make many brokers create it.
        let request = MetadataRequest { topics: None, allow_auto_topic_creation: None };
        self.connect(server).await?.request(&request).await.map_err(|it| text(&it))
    }

    /// Returns what has become of the records of each partition.
    pub(super) async fn produce(
        &self,
        server: &Server,
        partitions: Partitions,
    ) -> Vec<(usize, Outcome)> {
        let numbers: Vec<_> = partitions.keys().copied().collect();
        let failed = |outcome: Outcome| numbers.iter().map(|at| (*at, outcome.clone())).collect();
        self.try_produce(server, partitions).await.unwrap_or_else(failed)
    }

    async fn try_produce(
        &self,
        server: &Server,
        partitions: Partitions,
    ) -> Result<Vec<(usize, Outcome)>, Outcome> {
        let connection = self.connection.get_or_init(|| self.connect(server)).await;
        let connection = connection.as_ref().map_err(|why| Cause::Unavailable.because(why))?;
        let mut paused_until = self.paused_until.lock().await;
        let pause = paused_until.saturating_duration_since(Instant::now());
        if pause > SHORT_PAUSE {
            return Err(Cause::RetryAfter(pause).because("Kafka: the producer is over its quota"));
        }
        tokio::time::sleep(pause).await;
        let partition_data = partitions.into_iter().map(partition_data).collect();
        let request = ProduceRequest {
            transactional_id: NullableString(None),
            acks: ACKS_ALL,
            timeout_ms: Int32(server.target.timeout().as_millis().try_into().unwrap_or(i32::MAX)),
            topic_data: vec![ProduceRequestTopicData {
                name: String_(server.url.name()),
                partition_data,
            }],
        };
        let response = connection.request(&request).await;
        let response = response.map_err(|error| Cause::Unavailable.because(text(&error)))?;
        let pause_ms = response.throttle_time_ms.and_then(|it| it.0.try_into().ok());
        *paused_until = Instant::now() + Duration::from_millis(pause_ms.unwrap_or(0));
        let answers = response.responses.into_iter().flat_map(|topic| topic.partition_responses);
        Ok(answers
            .filter_map(|it| Some((it.index.0.try_into().ok()?, outcome_of(it.error))))
            .collect())
    }
}

fn partition_data((index, mut records): (usize, Vec<Record>)) -> ProduceRequestPartitionData {
    let first_timestamp = records.first().map_or(0, |first| first.timestamp_delta);
    let max_timestamp =
        records.iter().map(|one| one.timestamp_delta).fold(first_timestamp, i64::max);
    for (offset, record) in (0..).zip(&mut records) {
        record.offset_delta = offset;
        record.timestamp_delta -= first_timestamp;
    }
    let batch = RecordBatch {
        base_offset: 0,
        partition_leader_epoch: 0,
        last_offset_delta: records.last().map_or(0, |last| last.offset_delta),
        first_timestamp,
        max_timestamp,
        // These three say that the producer is not idempotent.
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        records: ControlBatchOrRecords::Records(records),
        compression: RecordBatchCompression::NoCompression,
        is_transactional: false,
        timestamp_type: RecordBatchTimestampType::CreateTime,
    };
    let index = Int32(index.try_into().unwrap_or(i32::MAX));
    ProduceRequestPartitionData { index, records: Records(vec![batch]) }
}

fn outcome_of(error: Option<ErrorCode>) -> Outcome {
    let Some(error) = error else { return Outcome::Delivered };
    let blames_record = matches!(
        error,
        ErrorCode::MessageTooLarge
            | ErrorCode::RecordListTooLarge
            | ErrorCode::InvalidRecord
            | ErrorCode::InvalidTimestamp
    );
    if blames_record { Cause::Refused } else { Cause::Unavailable }
        .because(format!("Kafka: {error}"))
}

/// The innermost cause says most.
fn text(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |it| it.source());
    format!("Kafka: {}", causes.last().unwrap_or(error))
}
