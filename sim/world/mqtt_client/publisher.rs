//! Creates the random messages that an MQTT client publishes.
//!
//! Each simulated publisher has some topics to itself, and shares other topics with all publishers.
//! Retained and non-retained messages are published on separate topics. Some messages are commands
//! that queue a downlink for a device.
//!
//! Each payload is unique, so that the checkers can trace every received message back to its
//! publisher. A node might have executed a downlink command even if the client never received the
//! PUBACK. To avoid executing a command twice, the client does not resend unacknowledged commands
//! after it reconnects.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use lorawan::DevEui;
use mqtt::{Publish, Qos, ReasonCode, TopicName};
use scenario::Scenario;
use store::Id;

use crate::clocks::virtual_now;
use crate::oracle::{CallOutcome, Fact, Message};
use crate::rng::{Rng, Seed};
use crate::world::fleet::device;
use crate::world::record::Record;

/// Share of messages that are published at QoS 1 instead of QoS 0.
const SURELY: f64 = 0.7;
/// Probability that a client asks for a confirmed downlink when it queues a downlink over MQTT.
const CONFIRMED: f64 = 0.3;
/// Topic prefix used by clients that have access to all topics. Topics under `plant/` do not belong
/// to any application.
const WIDE: &str = "plant/";
/// When an MQTT client queues a downlink, the payload starts with this byte. The simulator uses
/// this first byte to tell whether a downlink was queued by an MQTT client or by the simulated
/// operator.
const MARK: u8 = 0xFE;

/// Returns the topic filters with which a publisher subscribes to its own messages and to those of
/// other publishers. The filters match every topic that the client publishes to.
///
/// * `scope`: the prefix of all topics that the account is allowed to read.
/// * `wide`: whether the account has access to all topics.
pub(super) fn filters(scope: &str, wide: bool) -> Vec<(String, Qos)> {
    let ends: &[&str] =
        if wide { &["#"] } else { &["board/#", "state/#", "device/+/command/down"] };
    let begin = if wide { WIDE } else { scope };
    ends.iter().map(|end| (format!("{begin}{end}"), Qos::AtLeastOnce)).collect()
}

/// A downlink command, published over MQTT, that the node has not acknowledged yet.
struct Command {
    device: DevEui,
    data: Bytes,
    confirmed: bool,
    since: Duration,
}

/// Creates the messages of one MQTT client, and tracks their acknowledgements.
pub(super) struct Publisher {
    wide: bool,
    place: u32,
    devices: Vec<DevEui>,
    every: Range<Duration>,
    rng: Rng,
    next: Option<Duration>,
    numbers: u32,
    /// Messages that the node has not acknowledged yet, in the order of their first transmission.
    unanswered: Vec<Message>,
    /// Unacknowledged downlink commands, keyed by MQTT payload.
    commands: BTreeMap<Bytes, Command>,
}

/// The random choices for one MQTT message, such as its kind, QoS and target device. Every field is
/// generated for every message, even if the message does not use that field.
struct Draw {
    kind: u64,
    surely: bool,
    device: Option<DevEui>,
    confirmed: bool,
    id: Id,
}

impl Publisher {
    /// Creates the message generator for one client. `place` is the client's index among all
    /// clients.
    ///
    /// * `wide`: whether the client has access to all topics.
    /// * `devices`: the devices for which the client can queue downlinks.
    pub(super) fn new(
        scenario: &Scenario,
        seed: Seed,
        place: u32,
        wide: bool,
        devices: &[DevEui],
    ) -> Self {
        Self {
            wide,
            place,
            devices: devices.to_vec(),
            every: scenario.clients.publish_every.0.clone(),
            rng: seed.stream(&format!("publisher app{}", place + 1)),
            next: None,
            numbers: 0,
            unanswered: Vec::new(),
            commands: BTreeMap::new(),
        }
    }

    /// Schedules the client's first message, unless a message is already scheduled.
    pub(super) fn begin(&mut self, now: Duration) {
        if self.next.is_none() {
            self.next = Some(now + self.rng.between(&self.every));
        }
    }

    /// Returns the time at which the client publishes its next message.
    pub(super) fn next(&self) -> Option<Duration> {
        self.next
    }

    /// Returns whether the node has acknowledged all messages with QoS 1.
    pub(super) fn is_settled(&self) -> bool {
        self.unanswered.is_empty()
    }

    /// Creates the next message, and records that the client publishes it.
    pub(super) fn speak(
        &mut self,
        scope: &str,
        (name, node): (&str, &str),
        record: &Record,
    ) -> (Publish, Qos) {
        let now = virtual_now();
        self.next = Some(now + self.rng.between(&self.every));
        self.numbers += 1;
        let draw = self.draw();
        let qos = if draw.surely { Qos::AtLeastOnce } else { Qos::AtMostOnce };
        let begin = if self.wide { WIDE } else { scope };
        let plain = || Bytes::from(format!("{name}/{}", self.numbers));
        let (topic, payload, retain) = match (draw.kind, draw.device) {
            (0..15, Some(device)) => {
                let payload = self.command(device, &draw, record);
                (format!("{begin}device/{device}/command/down"), payload, false)
            }
            (0..45, _) => (format!("{begin}board/{name}"), plain(), false),
            (45..65, _) => (format!("{begin}board/shared"), plain(), false),
            (65..80, _) => (format!("{begin}state/{name}"), plain(), true),
            (80.., _) => (format!("{begin}state/shared"), plain(), true),
        };
        let (dup, topic_name) = (false, TopicName::parse(&topic));
        let message = Message { topic, payload, qos: qos.as_u8(), retain, dup };
        report_sent(name, &message, record);
        if draw.surely {
            self.unanswered.push(message.clone());
        } else if let Some(command) = self.commands.remove(&message.payload) {
            report_outcome((name, node), &command, CallOutcome::Unknown, record);
        }
        let topic = topic_name.expect("made of names without wildcards");
        (Publish { retain, ..Publish::new(topic, message.payload) }, qos)
    }

    fn draw(&mut self) -> Draw {
        let rng = &mut self.rng;
        let (kind, surely) = (rng.below(100), rng.chance(SURELY));
        let place = rng.index(self.devices.len().max(1));
        let device = self.devices.get(place).copied().filter(|_| !self.wide);
        let confirmed = rng.chance(CONFIRMED);
        let mut id = [0; 16];
        rng.fill(&mut id);
        Draw { kind, surely, device, confirmed, id: Id::from_random(id) }
    }

    /// Returns the payload of a command that queues a downlink. The payload is JSON, in the format
    /// defined by `integration.proto` in the ChirpStack API.
    fn command(&mut self, device: DevEui, draw: &Draw, record: &Record) -> Bytes {
        let [.., place] = self.place.to_be_bytes();
        let data = Bytes::from([&[MARK, place][..], &self.numbers.to_be_bytes()].concat());
        let json = serde_json::json!({
            "id": draw.id.to_string(),
            "devEui": device.to_string(),
            "confirmed": draw.confirmed,
            "fPort": device::PORT,
            "data": STANDARD.encode(&data),
        });
        let (confirmed, since) = (draw.confirmed, virtual_now());
        record.queues(device, &data, confirmed);
        let payload = Bytes::from(json.to_string());
        self.commands.insert(payload.clone(), Command { device, data, confirmed, since });
        payload
    }

    /// Records that the node has acknowledged or rejected a message.
    pub(super) fn answered(
        &mut self,
        publish: &Publish,
        reason: ReasonCode,
        (name, node): (&str, &str),
        record: &Record,
    ) {
        let mine = |message: &Message| message.payload == publish.payload;
        let Some(place) = self.unanswered.iter().position(mine) else { return };
        let message = self.unanswered.remove(place);
        let done = !reason.is_error();
        let command = self.commands.remove(&message.payload);
        if done {
            let text = format!("{} acknowledged", message.topic);
            let client = name.to_owned();
            record.fact(name, &text, Fact::Published { client, message, acknowledged: true });
        } else {
            record.note(name, &format!("{} refused: {reason:?}", message.topic));
        }
        if let Some(command) = command {
            let answer = if done { CallOutcome::Done } else { CallOutcome::Refused };
            report_outcome((name, node), &command, answer, record);
        }
    }

    /// Records a retransmission for each unacknowledged message. The client resends these messages
    /// when it reconnects.
    pub(super) fn repeats(&self, name: &str, record: &Record) {
        for message in &self.unanswered {
            report_sent(name, &Message { dup: true, ..message.clone() }, record);
        }
    }

    /// Records that a connection has ended. Returns `true` if a downlink command is still
    /// unacknowledged. Resuming the MQTT session would resend the unacknowledged command, which
    /// might queue the same downlink twice. The client must therefore start a new session.
    pub(super) fn interrupted(&mut self, (name, node): (&str, &str), record: &Record) -> bool {
        if self.commands.is_empty() {
            return false;
        }
        for command in std::mem::take(&mut self.commands).into_values() {
            report_outcome((name, node), &command, CallOutcome::Unknown, record);
        }
        self.unanswered.clear();
        true
    }

    /// Discards the unacknowledged messages. Called when the client switches to another account.
    pub(super) fn forget(&mut self) {
        self.unanswered.clear();
    }
}

fn report_sent(name: &str, message: &Message, record: &Record) {
    let again = if message.dup { " again" } else { "" };
    let retain = if message.retain { ", to be retained" } else { "" };
    let text = format!(
        "publishes{again} on {} at QoS {}{retain}: {}",
        message.topic,
        message.qos,
        String::from_utf8_lossy(&message.payload)
    );
    let (client, message) = (name.to_owned(), message.clone());
    record.fact(name, &text, Fact::Published { client, message, acknowledged: false });
}

fn report_outcome(
    (name, node): (&str, &str),
    command: &Command,
    answer: CallOutcome,
    record: &Record,
) {
    let Command { device, data, confirmed, since } = command;
    let text = format!("command for {device}: {answer:?}");
    let fact = Fact::Queued {
        node: node.to_owned(),
        device: *device,
        payload: data.clone(),
        confirmed: *confirmed,
        since: *since,
        outcome: answer,
    };
    record.fact(name, &text, fact);
}
