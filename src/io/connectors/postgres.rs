//! Writes events into ChirpStack's tables, and creates those that are missing. Each row has a key
//! that follows from its event, so a repeat adds nothing.
//!
//! Source: `chirpstack/src/integration/postgresql/` of chirpstack/chirpstack, for the columns.

use std::error::Error as _;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use host::integrations::{Batch, TargetClient};
use http_client::{Stream, Transport, connect};
use integration::delivery::{Cause, Outcome};
use integration::event_json;
use serde_json::{Map, Value};
use store::{Event, EventRecord};
use tokio::sync::OnceCell;
use tokio_postgres::config::{ChannelBinding, SslMode};
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Config, NoTls};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::{OwnTask, Server, explain, unavailable};

const COMMON: &str = "time timestamptz, tenant_id uuid, tenant_name text, application_id uuid, \
                      application_name text, device_profile_id uuid, device_profile_name text, \
                      device_name text, dev_eui char(16), tags jsonb";

/// The kind of event, its table, the key, and the columns behind the common ones.
const TABLES: [[&str; 4]; 6] = [
    [
        "up",
        "event_up",
        "deduplication_id uuid",
        "dev_addr char(8), adr boolean, dr smallint, f_cnt bigint, f_port smallint, \
         confirmed boolean, data bytea, object jsonb, rx_info jsonb, tx_info jsonb",
    ],
    ["join", "event_join", "deduplication_id uuid", "dev_addr char(8)"],
    [
        "ack",
        "event_ack",
        "queue_item_id uuid",
        "deduplication_id uuid, acknowledged boolean, f_cnt_down bigint",
    ],
    [
        "txack",
        "event_tx_ack",
        "queue_item_id uuid",
        "downlink_id bigint, f_cnt_down bigint, gateway_id char(16), tx_info jsonb",
    ],
    ["log", "event_log", "id bigserial", "level text, code text, description text, context jsonb"],
    [
        "status",
        "event_status",
        "deduplication_id uuid",
        "margin smallint, external_power_source boolean, battery_level_unavailable boolean, \
         battery_level real",
    ],
];

/// Gives stored uplinks the objects that were decoded anew.
const REPLACE_OBJECTS: &str = "UPDATE event_up SET object = sent.object \
    FROM jsonb_populate_recordset(NULL::event_up, $1::jsonb) AS sent \
    WHERE event_up.deduplication_id = sent.deduplication_id AND event_up.object <> sent.object";

pub(crate) struct Postgres {
    server: Server,
    connection: OnceCell<Result<(Client, OwnTask), String>>,
}

impl Postgres {
    pub(crate) fn new(server: Server) -> Self {
        Self { server, connection: OnceCell::new() }
    }

    /// Like libpq with `sslmode=prefer`, it tries once more without TLS after a failure. It does
    /// not if the integration has certificates.
    async fn connect(&self) -> Result<(Client, OwnTask), String> {
        let Server { url, tls, target, .. } = &self.server;
        if tls.is_none() {
            return self.connect_with(SslMode::Disable).await;
        } else if url.is_tls || target.has_certificates() {
            return self.connect_with(SslMode::Require).await;
        }
        let first = match self.connect_with(SslMode::Prefer).await {
            Ok(connection) => return Ok(connection),
            Err(why) => why,
        };
        let both = |why| if why == first { why } else { format!("{why}; with TLS: {first}") };
        self.connect_with(SslMode::Disable).await.map_err(both)
    }

    async fn connect_with(&self, ssl_mode: SslMode) -> Result<(Client, OwnTask), String> {
        let Server { url, tls, .. } = &self.server;
        let mut config = Config::new();
        let name = url.query.get("application_name").map_or("tern", String::as_str);
        config.user(&url.user).password(&url.password).application_name(name);
        config.dbname(
            Some(url.name()).filter(|it| !it.is_empty()).unwrap_or_else(|| url.user.clone()),
        );
        config.ssl_mode(ssl_mode);
        match url.query.get("channel_binding").map(|it| it.to_lowercase()).as_deref() {
            Some("require") => config.channel_binding(ChannelBinding::Require),
            Some("disable") => config.channel_binding(ChannelBinding::Disable),
            _ => config.channel_binding(ChannelBinding::Prefer),
        };
        if let Some(options) = url.query.get("options") {
            config.options(options);
        }
        // PostgreSQL begins TLS after a request of its own.
        let plain = Transport::Tcp { host: url.host.clone(), port: url.port, tls: None };
        let stream = connect(plain, self.server.admits()).await.map_err(explain)?;
        let Some(tls) = tls else { return open(config, stream, NoTls).await };
        let mut maker = MakeRustlsConnect::new((**tls).clone());
        let Ok(tls) = MakeTlsConnect::<Box<dyn Stream>>::make_tls_connect(&mut maker, &url.host);
        open(config, stream, tls).await
    }

    /// Writes the events in one statement for each kind. If one fails, all count as failed, and
    /// their repeat adds no row.
    async fn deliver(&self, Batch { events, is_redecoded, .. }: Batch<'_>) -> Vec<Outcome> {
        let client = match self.connection.get_or_init(|| self.connect()).await {
            Ok((client, _)) => client,
            Err(why) => return unavailable(why, events),
        };
        let inserts = TABLES.map(|[kind, ..]| (kind, insert(kind)));
        let update = is_redecoded.then(|| ("up", REPLACE_OBJECTS.to_owned()));
        for (kind, statement) in inserts.into_iter().chain(update) {
            let own = events.iter().filter(|one| event_json::kind(&one.event) == kind);
            let rows: Vec<_> = own.map(row).collect();
            if rows.is_empty() {
                continue;
            }
            let rows = Value::from(rows).to_string();
            if let Err(error) = client.query_typed(&statement, &[(&rows, Type::TEXT)]).await {
                // A user who may only insert must go on getting new events.
                let may_not_update = statement == REPLACE_OBJECTS
                    && error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE);
                let cause = if may_not_update { Cause::Invalid } else { cause_of(&error) };
                return vec![cause.because(text(&error)); events.len()];
            }
        }
        vec![Outcome::Delivered; events.len()]
    }
}

impl TargetClient for Postgres {
    fn send<'a>(&'a self, batch: Batch<'a>) -> BoxFuture<'a, Vec<Outcome>> {
        self.deliver(batch).boxed()
    }
}

/// Boxed, because the compiler cannot show that it is `Send` within its caller.
fn open<S, T>(
    config: Config,
    stream: S,
    tls: T,
) -> BoxFuture<'static, Result<(Client, OwnTask), String>>
where
    S: Stream + 'static,
    T: TlsConnect<S, Stream: Send, Future: Send> + Send + 'static,
{
    Box::pin(async move {
        let (client, connection) = config.connect_raw(stream, tls).await.map_err(|it| text(&it))?;
        let task = OwnTask(tokio::spawn(connection.map(drop)));
        create_tables(&client).await?;
        Ok((client, task))
    })
}

async fn create_tables(client: &Client) -> Result<(), String> {
    // A user who may only insert is refused even `CREATE TABLE IF NOT EXISTS`.
    for [_, table, key, own] in TABLES {
        let columns = format!("{COMMON}, {own}").replace(", ", " NOT NULL, ");
        let create = format!(
            "DO $$ BEGIN IF to_regclass('{table}') IS NULL THEN \
             CREATE TABLE {table} ({key} PRIMARY KEY, {columns} NOT NULL); END IF; END $$"
        );
        client.batch_execute(&create).await.map_err(|it| text(&it))?;
    }
    Ok(())
}

fn insert(kind: &str) -> String {
    let [_, table, key, own] = TABLES.into_iter().find(|one| one[0] == kind).unwrap_or(TABLES[0]);
    let all = [key, COMMON, own].into_iter().flat_map(|columns| columns.split(", "));
    let names = all.filter_map(|column| column.split(' ').next()).collect::<Vec<_>>().join(", ");
    let values = names.replace("object", "coalesce(object, 'null')");
    format!(
        "INSERT INTO {table} ({names}) SELECT {values} \
         FROM jsonb_populate_recordset(NULL::{table}, $1::jsonb) ON CONFLICT DO NOTHING"
    )
}

/// Returns the columns of an event. Those that its table lacks are ignored.
fn row(record: &EventRecord) -> Value {
    let event = event_json::body(record);
    let fields = [&event["deviceInfo"], &event].into_iter().filter_map(Value::as_object).flatten();
    let mut row: Value =
        fields.map(|(name, value)| (snake_case(name), without_nul(value))).collect();
    if let Event::Up(up) = &record.event {
        row["data"] = format!("\\x{}", hex::encode(&up.data)).into();
    } else if let Event::Log { .. } = record.event {
        // It rises with time like the serial number that ChirpStack uses, and stays above it.
        let low = i64::try_from(record.sequence % (1 << 20)).unwrap_or(0);
        row["id"] = ((record.time.unix_micros() / 1_000) << 20 | low).into();
        for (column, of) in [("level", "integration.LogLevel"), ("code", "integration.LogCode")] {
            let number = row[column].as_str().and_then(|name| proto::enum_number(of, name));
            row[column] = number.unwrap_or(0).to_string().into();
        }
    } else if event["queueItemId"] == "" {
        row["queue_item_id"] = record.id.to_string().into();
    }
    row
}

fn snake_case(name: &str) -> String {
    let letters = |letter: char| {
        letter.is_uppercase().then_some('_').into_iter().chain(letter.to_lowercase())
    };
    name.chars().flat_map(letters).collect()
}

/// Neither `text` nor `jsonb` can hold NUL.
fn without_nul(value: &Value) -> Value {
    let clean = |text: &str| text.replace('\0', "\u{fffd}");
    match value {
        Value::String(text) => clean(text).into(),
        Value::Array(items) => items.iter().map(without_nul).collect(),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, it)| (clean(name), without_nul(it)))
            .collect::<Map<_, _>>()
            .into(),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}

/// Data exceptions, limits, constraints and triggers blame a row. Other faults of a statement, like
/// a missing right, may concern one table. See PostgreSQL's manual, appendix A.
fn cause_of(error: &tokio_postgres::Error) -> Cause {
    let Some(code) = error.as_db_error().map(|error| error.code().code()) else {
        return Cause::Unavailable;
    };
    if ["22", "23", "54", "P0001"].iter().any(|class| code.starts_with(class)) {
        Cause::Refused
    } else if code.starts_with("42") && code != "42P01" {
        Cause::Error
    } else {
        // A new connection finds the new primary, and creates a table that is missing.
        Cause::Unavailable
    }
}

fn text(error: &tokio_postgres::Error) -> String {
    let cause = error.source();
    match (error.as_db_error(), cause.and_then(|it| it.downcast_ref())) {
        (Some(error), _) => format!("PostgreSQL: {}", error.message()),
        (None, Some(io)) => format!("{error}: {}", tls::explain(io)),
        (None, None) => {
            cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
        }
    }
}
