//! Publishes events to another MQTT broker at QoS 1, and takes downlinks from it.
//!
//! The session is persistent and has one client id on all nodes. So downlinks wait at the broker
//! during a failover, and the node that takes over ends the old one's connection. A downlink is
//! acknowledged when it is in the device's queue.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use clock::Instant;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use host::integrations::{Batch, Downlink, DownlinkSink, TargetClient};
use integration::delivery::{Cause, Outcome};
use integration::{home_assistant, topic};
use mqtt::{
    Client, ClientConfig, ClientEvent, Delivery, Publish, Qos, ReasonCode, TopicName, Version,
};
use store::integrations::Integration;
use store::{Event, EventRecord, State};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{mpsc, oneshot};

use crate::{OwnTask, Server, explain};

const RECONNECT_AFTER: Duration = Duration::from_secs(3);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
const SESSION_EXPIRY_S: u32 = 86_400;
/// With so many downlinks in wait, the socket is not read.
const DOWNLINKS_MAX: usize = 256;

type Publication = (Publish, oneshot::Sender<Outcome>);
/// By its topic, the hash of each discovery message that the broker has taken in this connection.
type Announced = Arc<Mutex<BTreeMap<String, u64>>>;

pub(crate) struct Mqtt {
    server: Server,
    /// The events of the requests that are under way.
    publications: mpsc::UnboundedSender<Publication>,
    error: Arc<Mutex<Option<String>>>,
    announced: Announced,
    _task: OwnTask,
}

/// The task that owns the connection.
struct Link {
    server: Server,
    config: ClientConfig,
    /// The filter of downlinks, and who takes them.
    commands: Option<(String, DownlinkSink)>,
    publications: mpsc::UnboundedReceiver<Publication>,
    unacknowledged: VecDeque<Publication>,
    error: Arc<Mutex<Option<String>>>,
    announced: Announced,
    began: tokio::time::Instant,
    /// What the broker's CONNACK allows.
    packet_bytes_max: usize,
    qos: Qos,
}

impl Mqtt {
    /// `id_suffix` keeps a test or a local delivery from taking over the owner's session.
    pub(crate) fn new(
        server: Server,
        one: &Integration,
        downlinks: Option<DownlinkSink>,
        id_suffix: &str,
    ) -> Self {
        let url = &server.url;
        let own = || format!("tern{}", hex::encode(&one.id.0[..7]));
        let id = url.query.get("client_id").cloned().unwrap_or_else(own) + id_suffix;
        let version = if url.query.get("version").is_some_and(|it| it != "5") {
            Version::V311
        } else {
            Version::V5
        };
        let mut config =
            ClientConfig { auto_acknowledge: false, ..ClientConfig::new(version, &id) };
        config.connect.keep_alive_secs = 20;
        if version == Version::V5 {
            config.connect.properties.maximum_packet_size = Some(config.max_packet_bytes);
        }
        if !url.user.is_empty() {
            config = config.account(&url.user, &url.password);
        }
        let commands = topic::command_filter(&server.target, one.application_id).zip(downlinks);
        let ((to, publications), error) = (mpsc::unbounded_channel(), Arc::default());
        let announced = Announced::default();
        let link = Link {
            server: server.clone(),
            config: if commands.is_some() { config.persistent(SESSION_EXPIRY_S) } else { config },
            commands,
            publications,
            unacknowledged: VecDeque::new(),
            error: Arc::clone(&error),
            announced: Arc::clone(&announced),
            began: tokio::time::Instant::now(),
            packet_bytes_max: usize::MAX,
            qos: Qos::AtLeastOnce,
        };
        Self {
            server,
            publications: to,
            error,
            announced,
            _task: OwnTask(tokio::spawn(link.run())),
        }
    }

    /// Queues the message at once, so that messages keep the order of the calls.
    ///
    /// * `id`: tells its acknowledgement from those of other messages.
    fn publish(
        &self,
        (topic, payload): (&str, Result<Vec<u8>, Outcome>),
        id: String,
        retain: bool,
    ) -> BoxFuture<'static, Outcome> {
        let (to, acknowledged) = oneshot::channel();
        let name = TopicName::parse(topic).map_err(|why| Cause::Refused.because(why.to_string()));
        match name.and_then(|name| Ok(Publish { retain, ..Publish::new(name, payload?) })) {
            Ok(mut publish) => {
                publish.properties.user.push(("id".to_owned(), id));
                self.publications.send((publish, to)).ok();
            }
            Err(outcome) => _ = to.send(outcome),
        }
        let ended = |_| Cause::Unavailable.because("the connection has ended");
        acknowledged.map(move |outcome| outcome.unwrap_or_else(ended)).boxed()
    }

    fn publish_event(&self, state: &State, record: &EventRecord) -> BoxFuture<'static, Outcome> {
        let target = &self.server.target;
        let topic = match (target.is_home_assistant, &record.event) {
            (true, Event::Up(_)) => return self.publish_values(state, record),
            (true, _) => home_assistant::test_topic(target, record),
            (false, _) => topic::of_event(target, record),
        };
        let payload = self.server.payload(record);
        self.publish((&topic, payload), record.id.to_string(), false)
    }

    /// The event is delivered when the broker has taken all its messages.
    fn publish_values(&self, state: &State, record: &EventRecord) -> BoxFuture<'static, Outcome> {
        let update = home_assistant::update(&self.server.target, state, record);
        let described = update.discovery.as_ref().map(|message| {
            let mut hasher = DefaultHasher::new();
            message.payload.hash(&mut hasher);
            (message.topic.clone(), hasher.finish())
        });
        let announced = Arc::clone(&self.announced);
        let is_new = described.as_ref().is_some_and(|(topic, hash)| {
            let mut known = announced.lock().unwrap_or_else(PoisonError::into_inner);
            // Until the broker has taken the new one, it is not known which one it retains.
            let is_new = known.get(topic) != Some(hash);
            if is_new {
                known.remove(topic);
            }
            is_new
        });
        let messages = update.discovery.filter(|_| is_new).into_iter().chain(update.states);
        let sent = messages.enumerate().map(|(number, message)| {
            let id = format!("{}.{number}", record.id);
            self.publish((&message.topic, Ok(message.payload.into_bytes())), id, true)
        });
        let finish = move |outcomes: Vec<Outcome>| {
            let failure = outcomes.into_iter().find(|one| *one != Outcome::Delivered);
            let taken = described.filter(|_| is_new && failure.is_none());
            announced.lock().unwrap_or_else(PoisonError::into_inner).extend(taken);
            failure.unwrap_or(Outcome::Delivered)
        };
        join_all(sent).map(finish).boxed()
    }
}

impl TargetClient for Mqtt {
    fn send<'a>(&'a self, batch: Batch<'a>) -> BoxFuture<'a, Vec<Outcome>> {
        join_all(batch.events.iter().map(|record| self.publish_event(batch.state, record))).boxed()
    }

    fn connection_error(&self) -> Option<String> {
        self.error.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Link {
    fn now(&self) -> Instant {
        Instant::ZERO + self.began.elapsed()
    }

    fn report(&self, error: Option<String>) {
        *self.error.lock().unwrap_or_else(PoisonError::into_inner) = error;
    }

    async fn run(mut self) {
        loop {
            let Err(why) = self.serve().await;
            let queued = std::iter::from_fn(|| self.publications.try_recv().ok());
            for (_, to) in self.unacknowledged.drain(..).chain(queued) {
                to.send(Cause::Unavailable.because(&why)).ok();
            }
            self.report(Some(why));
            let next = tokio::time::timeout(RECONNECT_AFTER, self.publications.recv()).await;
            self.unacknowledged.extend(next.ok().flatten());
        }
    }

    /// Returns why the connection has ended.
    async fn serve(&mut self) -> Result<Infallible, String> {
        let stream = http_client::connect(self.server.transport(), self.server.admits());
        let stream = tokio::time::timeout(CONNECT_TIMEOUT, stream).await;
        let mut stream = stream.map_err(|_| "the broker does not answer")?.map_err(explain)?;
        let mut client = Client::new(self.now(), self.config.clone());
        let (mut buffer, mut downlinks) =
            (vec![0; 16 << 10], VecDeque::<(Delivery, BoxFuture<'_, ()>)>::new());
        let broken = |error| format!("MQTT: {}", tls::explain(&error));
        loop {
            while let Some(event) = client.poll_event() {
                let message = self.handle_event(&mut client, event)?;
                downlinks.extend(message.map(|it| (it.delivery, self.queue(it))));
            }
            while let Some(bytes) = client.poll_transmit() {
                stream.write_all(&bytes).await.map_err(broken)?;
                stream.flush().await.map_err(broken)?;
            }
            let due = client.poll_timeout().map_or(RECONNECT_AFTER, |(at, _)| at.since(self.now()));
            let (has_room, has_downlink) = (downlinks.len() < DOWNLINKS_MAX, !downlinks.is_empty());
            tokio::select! {
                read = stream.read(&mut buffer), if has_room => match read.map_err(broken)? {
                    0 => client.handle_end(),
                    length => client.handle_bytes(self.now(), &buffer[..length]),
                },
                Some(publication) = self.publications.recv(), if client.is_connected() => {
                    self.publish(&mut client, publication)?;
                }
                () = async { downlinks[0].1.as_mut().await }, if has_downlink => {
                    let done = downlinks.pop_front();
                    if let Some((Delivery::AtLeastOnce { packet_id, .. }, _)) = done {
                        client.acknowledge(self.now(), packet_id).map_err(text)?;
                    }
                }
                () = tokio::time::sleep(due) => client.handle_timeout(self.now()),
            }
        }
    }

    /// A broker ends the connection at a packet that is too large (MQTT 5 §3.2.2.3.6).
    fn publish(&mut self, client: &mut Client, (publish, to): Publication) -> Result<(), String> {
        let (bytes, max) = (packet_bytes(&publish), self.packet_bytes_max);
        if bytes > max {
            let why = format!("the event needs {bytes} bytes, and the broker takes {max}");
            to.send(Cause::Refused.because(why)).ok();
            return Ok(());
        }
        client.publish(self.now(), publish.clone(), self.qos).map_err(text)?;
        if self.qos == Qos::AtMostOnce {
            to.send(Outcome::Delivered).ok();
        } else {
            self.unacknowledged.push_back((publish, to));
        }
        Ok(())
    }

    /// Returns a message that has come.
    fn handle_event(
        &mut self,
        client: &mut Client,
        event: ClientEvent,
    ) -> Result<Option<Publish>, String> {
        match event {
            ClientEvent::Connected(connack) => {
                self.report(None);
                // A broker that has restarted may have lost its retained messages.
                self.announced.lock().unwrap_or_else(PoisonError::into_inner).clear();
                let limit = connack.properties.maximum_packet_size;
                self.packet_bytes_max = limit.map_or(usize::MAX, |bytes| bytes as usize);
                let has_qos_1 = connack.properties.maximum_qos != Some(0);
                self.qos = if has_qos_1 { Qos::AtLeastOnce } else { Qos::AtMostOnce };
                if let Some((filter, _)) = &self.commands {
                    client.subscribe(self.now(), &[(filter, Qos::AtLeastOnce)]).map_err(text)?;
                }
                for publication in core::mem::take(&mut self.unacknowledged) {
                    self.publish(client, publication)?;
                }
            }
            ClientEvent::Subscribed(suback) if suback.reasons.iter().any(|it| it.is_error()) => {
                let why = "the broker refuses the topic of downlinks: allow it, or switch it off";
                self.report(Some(why.to_owned()));
            }
            ClientEvent::Published(publish, reason) => {
                let at = self
                    .unacknowledged
                    .iter()
                    .position(|(own, _)| own.properties.user == publish.properties.user);
                if let Some((_, to)) = at.and_then(|at| self.unacknowledged.remove(at)) {
                    to.send(outcome_of(reason)).ok();
                }
            }
            ClientEvent::Message(publish) => return Ok(Some(publish)),
            ClientEvent::Closed(why) => return Err(text(why)),
            ClientEvent::Subscribed(_) | ClientEvent::Unsubscribed(_) => {}
        }
        Ok(None)
    }

    /// Tries until the cluster has decided about a downlink.
    fn queue(&self, Publish { topic, payload, retain, .. }: Publish) -> BoxFuture<'static, ()> {
        let commands = self.commands.clone();
        async move {
            let Some((filter, sink)) = commands else { return };
            let dev_eui = topic::device_in(&filter, topic.as_str())
                .filter(|_| mqtt::filter_matches(&filter, topic.as_str()));
            let downlink = Downlink { dev_eui, payload, is_retained: retain };
            while !sink(downlink.clone()).await {
                tokio::time::sleep(RECONNECT_AFTER).await;
            }
        }
        .boxed()
    }
}

/// Returns the size of the PUBLISH at QoS 1, whose only properties are short user properties.
fn packet_bytes(publish: &Publish) -> usize {
    let user = publish.properties.user.iter().map(|(name, value)| 5 + name.len() + value.len());
    let rest =
        2 + publish.topic.as_str().len() + 2 + 1 + user.sum::<usize>() + publish.payload.len();
    let length_bytes = rest.ilog2() as usize / 7 + 1;
    1 + length_bytes + rest
}

fn outcome_of(reason: ReasonCode) -> Outcome {
    let why = || format!("the broker has answered with {reason:?}");
    if !reason.is_error() {
        Outcome::Delivered
    } else if matches!(reason, ReasonCode::PayloadFormatInvalid | ReasonCode::PacketTooLarge) {
        Cause::Refused.because(why())
    } else {
        Cause::Error.because(why())
    }
}

fn text(error: impl std::fmt::Display) -> String {
    format!("MQTT: {error}")
}
