//! Publishes events by AMQP 0-9-1: persistent, mandatory, and done only when the broker confirms.
//!
//! Source: RabbitMQ's guide "Consumer Acknowledgements and Publisher Confirms".

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use amqprs::callbacks::ChannelCallback;
use amqprs::channel::{BasicPublishArguments, Channel, ConfirmSelectArguments};
use amqprs::connection::{Connection, OpenConnectionArguments};
use amqprs::error::Error;
use amqprs::tls::TlsAdaptor;
use amqprs::{Ack, BasicProperties, Cancel, CloseChannel, Nack, Return};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use host::integrations::{Batch, TargetClient};
use integration::delivery::{Cause, Outcome};
use integration::{event_json, topic};
use store::EventRecord;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::{OnceCell, oneshot};

use crate::{OwnTask, Server, explain, unavailable};

const LOST: &str = "the connection to the broker has ended";
/// The time that a broker gets to confirm the end of a connection.
const CLOSES_WITHIN: Duration = Duration::from_secs(1);

pub(crate) struct Amqp {
    server: Server,
    open: OnceCell<Result<Open, String>>,
    tasks: OnceLock<Option<LibraryTasks>>,
}

/// Runs the tasks of the client library. They would wait for a broker that hangs for ever, each
/// with its socket.
struct LibraryTasks(Option<Runtime>);

impl LibraryTasks {
    fn start() -> Option<Self> {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).thread_name("amqp").enable_all().build();
        Some(Self(Some(runtime.ok()?)))
    }
}

impl Drop for LibraryTasks {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

impl Drop for Amqp {
    fn drop(&mut self) {
        if let (Some(tasks), Ok(runtime)) = (self.tasks.take(), Handle::try_current()) {
            runtime.spawn(tokio::time::sleep(CLOSES_WITHIN).map(move |()| drop(tasks)));
        }
    }
}

struct Open {
    /// With the delivery tag of the last message. Tags count in the order of publishing.
    channel: tokio::sync::Mutex<(Channel, u64)>,
    confirms: Confirms,
    _connection: OwnTask,
}

/// The messages that wait for the broker.
#[derive(Clone, Default)]
struct Confirms(Arc<Mutex<Unconfirmed>>);

#[derive(Default)]
struct Unconfirmed {
    /// The message id and who waits, by delivery tag.
    waiting: BTreeMap<u64, (String, oneshot::Sender<Outcome>)>,
    closed: Option<String>,
}

impl Amqp {
    pub(crate) fn new(server: Server) -> Self {
        Self { server, open: OnceCell::new(), tasks: OnceLock::new() }
    }

    fn arguments(&self, address: SocketAddr) -> OpenConnectionArguments {
        let Server { url, tls, .. } = &self.server;
        let host = if address.is_ipv6() {
            format!("[{}]", address.ip())
        } else {
            address.ip().to_string()
        };
        let (user, password) =
            if url.user.is_empty() { ("guest", "guest") } else { (&*url.user, &*url.password) };
        let mut arguments = OpenConnectionArguments::new(&host, url.port, user, password);
        arguments.connection_name("tern");
        if !url.name().is_empty() {
            arguments.virtual_host(&url.name());
        }
        if let Some(tls) = tls {
            arguments.tls_adaptor(TlsAdaptor::new(Arc::clone(tls).into(), url.host.clone()));
        }
        arguments
    }

    async fn connect(&self) -> Result<Open, String> {
        let url = &self.server.url;
        let addresses = http_client::resolve(&url.host, url.port, self.server.admits()).await;
        let mut why = String::new();
        let tasks = self.tasks.get_or_init(LibraryTasks::start).as_ref();
        let runtime = tasks.and_then(|tasks| tasks.0.as_ref()).ok_or("no thread for AMQP")?;
        for address in addresses.map_err(explain)? {
            let arguments = self.arguments(address);
            let open = async move { Open::new(Connection::open(&arguments).await?).await };
            match runtime.spawn(open).await.map_err(|it| it.to_string())? {
                Ok(open) => return Ok(open),
                Err(error) if why.is_empty() || why.contains("os error") => why = error.to_string(),
                Err(_) => {}
            }
        }
        // RabbitMQ resets the connection at a wrong password. Of a refusal, the client library
        // tells only the debug form of the whole frame.
        let is_unreached = why.contains("os error") && !why.contains("reset");
        let refusal = why.split('"').find(|part| part.starts_with("NOT_ALLOWED"));
        let hint = if is_unreached { "" } else { "; check user, password, virtual host and TLS" };
        Err(format!("{}{hint}", refusal.unwrap_or(&why)))
    }

    async fn publish(
        &self,
        open: &Open,
        record: &EventRecord,
    ) -> Result<oneshot::Receiver<Outcome>, Outcome> {
        let (server, id) = (&self.server, record.id.to_string());
        let payload = server.payload(record)?;
        let exchange = server.url.query.get("exchange").map_or("amq.topic", String::as_str);
        let mut arguments =
            BasicPublishArguments::new(exchange, &topic::of_event(&server.target, record));
        arguments.mandatory = true;
        let mut properties = BasicProperties::default();
        properties.with_content_type(server.content_type()).with_persistence(true);
        properties.with_message_id(&id).with_message_type(event_json::kind(&record.event));
        let mut guard = open.channel.lock().await;
        let (channel, tag) = &mut *guard;
        *tag += 1;
        let confirmed = open.confirms.expect(*tag, id)?;
        if channel.basic_publish(properties, payload, arguments).await.is_err() {
            open.confirms.fail_all(LOST);
        }
        Ok(confirmed)
    }

    async fn deliver(&self, events: &[EventRecord]) -> Vec<Outcome> {
        let open = match self.open.get_or_init(|| self.connect()).await {
            Ok(open) => open,
            Err(why) => return unavailable(why, events),
        };
        let mut all = Vec::new();
        for record in events {
            all.push(self.publish(open, record).await);
        }
        let outcome = async |one: Result<oneshot::Receiver<_>, _>| match one {
            Ok(confirmed) => confirmed.await.unwrap_or_else(|_| Cause::Unavailable.because(LOST)),
            Err(outcome) => outcome,
        };
        join_all(all.into_iter().map(outcome)).await
    }
}

impl TargetClient for Amqp {
    fn send<'a>(&'a self, batch: Batch<'a>) -> BoxFuture<'a, Vec<Outcome>> {
        self.deliver(batch.events).boxed()
    }
}

impl Open {
    async fn new(connection: Connection) -> Result<Self, Error> {
        let (channel, confirms) = (connection.open_channel(None).await?, Confirms::default());
        channel.register_callback(confirms.clone()).await?;
        channel.confirm_select(ConfirmSelectArguments::default()).await?;
        let waiting = confirms.clone();
        let watch = tokio::spawn(async move {
            connection.listen_network_io_failure().await;
            waiting.fail_all(LOST);
        });
        Ok(Self { channel: (channel, 0).into(), confirms, _connection: OwnTask(watch) })
    }
}

impl Confirms {
    fn lock(&self) -> MutexGuard<'_, Unconfirmed> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn expect(&self, tag: u64, id: String) -> Result<oneshot::Receiver<Outcome>, Outcome> {
        let ((to, confirmed), mut all) = (oneshot::channel(), self.lock());
        all.closed.clone().map_or(Ok(()), |why| Err(Cause::Unavailable.because(why)))?;
        all.waiting.insert(tag, (id, to));
        Ok(confirmed)
    }

    fn settle(&self, outcome: &Outcome, is_meant: impl Fn(u64, &str) -> bool) {
        let mut all = self.lock();
        for (_, (_, to)) in all.waiting.extract_if(.., |tag, (id, _)| is_meant(*tag, id)) {
            to.send(outcome.clone()).ok();
        }
    }

    fn fail_all(&self, why: &str) {
        let why = self.lock().closed.get_or_insert_with(|| why.to_owned()).clone();
        self.settle(&Cause::Unavailable.because(why), |_, _| true);
    }
}

#[async_trait::async_trait]
impl ChannelCallback for Confirms {
    async fn close(&mut self, _: &Channel, close: CloseChannel) -> Result<(), Error> {
        self.fail_all(close.reply_text());
        Ok(())
    }

    async fn cancel(&mut self, _: &Channel, _: Cancel) -> Result<(), Error> {
        Ok(())
    }

    async fn flow(&mut self, _: &Channel, active: bool) -> Result<bool, Error> {
        Ok(active)
    }

    async fn publish_ack(&mut self, _: &Channel, ack: Ack) {
        let last = ack.delivery_tag();
        self.settle(&Outcome::Delivered, |tag, _| tag == last || ack.mutiple() && tag < last);
    }

    async fn publish_nack(&mut self, _: &Channel, nack: Nack) {
        let (last, failed) = (nack.delivery_tag(), Cause::Error.because("a queue is full or down"));
        self.settle(&failed, |tag, _| tag == last || nack.multiple() && tag < last);
    }

    async fn publish_return(&mut self, _: &Channel, back: Return, of: BasicProperties, _: Vec<u8>) {
        let refused =
            Cause::Refused.because(format!("no queue is bound for {}", back.routing_key()));
        self.settle(&refused, |_, id| of.message_id().is_some_and(|own| own == id));
    }
}
