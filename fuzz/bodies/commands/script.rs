//! Decodes the fuzzer's input bytes into a sequence of test steps. Each step is encoded as an
//! opcode from [`op`], followed by one byte per argument. Doc comments in this module show the
//! layout of the input bytes in square brackets. For example, `[wall, elapsed]` means that a
//! function reads a byte called `wall` and then a byte called `elapsed`. Some steps have a `flags`
//! argument, whose bits are explained in the doc comment of the decoding function. If the input
//! ends in the middle of a step, the missing bytes are read as zero, so every input is valid.
//!
//! Object names are drawn from a small set, so that many commands affect the same object. A valid
//! command often depends on the current state, for example on a device's frame counter or its next
//! JoinNonce. Some commands also need a session number (`SessionEpoch`) or a fencing token. These
//! values are read from the reference model. A real node would read these values from its own copy
//! of the replicated state. Most generated commands are valid, and the rest are nearly valid. Frame
//! commands are generated in `frames.rs`, membership commands in `members.rs`, and registry
//! commands in `registry.rs`.

mod frames;
mod local_queues;
mod members;
mod registry;

use clock::WallTime;
use store::limits::FEATURE_LEVEL;
use store::{Command, MqttMessage, MqttSubscription};

use super::model::Model;
use super::names::{account, application, client, node, text};
pub(crate) use registry::bootstrap;

/// The fuzzer interprets its input as a sequence of steps, and this module defines their opcodes.
/// The first byte of each step is an opcode, which selects a command or a test action.
pub(crate) mod op {
    pub(crate) const CLOCK: u8 = 0;
    pub(crate) const CUT: u8 = 1;
    pub(crate) const RETRY: u8 = 2;
    pub(crate) const BATCH: u8 = 3;
    pub(crate) const BURST: u8 = 4;
    pub(crate) const UPLINK: u8 = 5;
    pub(crate) const JOIN: u8 = 6;
    pub(crate) const PLAN: u8 = 7;
    pub(crate) const TX_ACK: u8 = 8;
    pub(crate) const ENQUEUE: u8 = 9;
    pub(crate) const FLUSH_QUEUE: u8 = 10;
    pub(crate) const CANCEL_ITEM: u8 = 11;
    pub(crate) const ACTIVATE: u8 = 12;
    pub(crate) const DEACTIVATE: u8 = 13;
    pub(crate) const PUT_DEVICE: u8 = 14;
    pub(crate) const DELETE_DEVICE: u8 = 15;
    pub(crate) const SET_KEYS: u8 = 16;
    pub(crate) const DELETE_KEYS: u8 = 17;
    pub(crate) const FLUSH_NONCES: u8 = 18;
    pub(crate) const PUT_APPLICATION: u8 = 19;
    pub(crate) const DELETE_APPLICATION: u8 = 20;
    pub(crate) const PUT_PROFILE: u8 = 21;
    pub(crate) const DELETE_PROFILE: u8 = 22;
    pub(crate) const PUT_GATEWAY: u8 = 23;
    pub(crate) const DELETE_GATEWAY: u8 = 24;
    pub(crate) const PUT_TENANT: u8 = 25;
    pub(crate) const DELETE_TENANT: u8 = 26;
    pub(crate) const SET_RIGHTS: u8 = 27;
    pub(crate) const PUT_USER: u8 = 28;
    pub(crate) const SET_PASSWORD: u8 = 29;
    pub(crate) const DELETE_USER: u8 = 30;
    pub(crate) const CREATE_API_KEY: u8 = 31;
    pub(crate) const DELETE_API_KEY: u8 = 32;
    pub(crate) const PUT_ACCOUNT: u8 = 33;
    pub(crate) const DELETE_ACCOUNT: u8 = 34;
    pub(crate) const OPEN: u8 = 35;
    pub(crate) const CLOSE: u8 = 36;
    pub(crate) const SUBSCRIBE: u8 = 37;
    pub(crate) const TAKE: u8 = 38;
    pub(crate) const PUBLISH: u8 = 39;
    pub(crate) const BOOT: u8 = 40;
    pub(crate) const RAISE_LEVEL: u8 = 41;
    pub(crate) const FOUND: u8 = 42;
    pub(crate) const ADMIT: u8 = 43;
    pub(crate) const STATUS: u8 = 44;
    pub(crate) const LOCAL_QUEUE: u8 = 45;
    pub(crate) const RESERVE_RANGES: u8 = 46;
    pub(crate) const COUNT: u8 = 47;

    /// The most common opcodes. The decoder replaces any invalid opcode in the fuzz input with an
    /// opcode from this list. As in production traffic, commands that handle frames outnumber
    /// commands that register devices.
    pub(crate) const FREQUENT: [u8; 12] = [
        UPLINK, UPLINK, UPLINK, JOIN, PLAN, PLAN, TX_ACK, ENQUEUE, RETRY, TAKE, PUBLISH, PUT_DEVICE,
    ];
}

/// The maximum number of proposals that the `BATCH` opcode combines into one log entry.
const BATCH_MAX: u8 = 8;

/// The fuzzer picks one of these values as the time between two log entries. The values are
/// microseconds on the leader's monotonic clock. The last value is an absurdly long interval
/// (`u64::MAX`), which the state machine is expected to cap.
const ELAPSED: [u64; 8] =
    [1_000_000, 0, 2_000_000, 4_000_000, 59_000_000, 60_000_000, 61_000_000, u64::MAX];

/// One test step, decoded from the fuzzer's input.
pub(crate) enum Step {
    /// Sets the leader's wall-clock and monotonic-clock readings for the next log entry.
    Clock {
        /// The time on the leader's wall clock.
        wall: WallTime,
        /// Microseconds elapsed on the leader's monotonic clock since the previous log entry.
        elapsed_micros: u64,
    },
    /// Restarts one replica from a snapshot.
    Cut,
    /// Appends one entry with the given proposals to the log.
    Entry(Vec<Submission>),
}

/// One proposal in a log entry.
#[expect(clippy::large_enum_variant, reason = "a handful at a time; a box would only blur it")]
pub(crate) enum Submission {
    /// A command that is proposed for the first time.
    New(Command),
    /// A retry of an earlier proposal. The value says how far back to go: `Again(0)` retries the
    /// latest proposal, and `Again(1)` retries the proposal before that.
    Again(usize),
}

/// Decodes test steps from the fuzzer's input bytes.
pub(crate) struct Script<'a> {
    rest: &'a [u8],
    /// How many of the commands so far could have put a queue item in flight.
    flights: u32,
}

impl<'a> Script<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, flights: 0 }
    }

    /// Reads the next step, or returns `None` if the input is exhausted. The caller must already
    /// have applied all earlier steps to the reference model.
    pub(crate) fn step(&mut self, model: &Model) -> Option<Step> {
        self.rest.first()?;
        Some(match self.opcode() {
            op::CLOCK => self.clock(model),
            op::CUT => Step::Cut,
            op::BATCH => {
                let count = 2 + self.pick(BATCH_MAX - 1);
                Step::Entry((0..count).map(|_| self.submission(model)).collect())
            }
            op::BURST => {
                let count = self.byte();
                let submission = self.submission(model);
                Step::Entry((0..count).map(|number| repeat(&submission, number)).collect())
            }
            opcode => Step::Entry(vec![self.submission_as(opcode, model)]),
        })
    }

    fn opcode(&mut self) -> u8 {
        let byte = self.byte();
        let frequent = op::FREQUENT[usize::from(byte) % op::FREQUENT.len()];
        if byte < op::COUNT { byte } else { frequent }
    }

    fn submission(&mut self, model: &Model) -> Submission {
        let opcode = self.opcode();
        self.submission_as(opcode, model)
    }

    fn submission_as(&mut self, opcode: u8, model: &Model) -> Submission {
        if opcode == op::RETRY {
            // The next byte selects the proposal to retry, counting backwards from the most recent
            // one. Byte values from 240 up select much older proposals: 240 goes back 300
            // proposals, 241 goes back 600, and so on. The purpose is to test a retry that arrives
            // after the original reply was evicted from the cache.
            let back = usize::from(self.byte());
            return Submission::Again(if back < 240 { back } else { (back - 239) * 300 });
        }
        let flies = matches!(opcode, op::PLAN | op::UPLINK | op::ENQUEUE | op::PUT_DEVICE);
        self.flights += u32::from(flies);
        Submission::New(self.command(opcode, model))
    }

    /// Decodes the input bytes `[wall, elapsed]` into a `Step::Clock`. The `wall` byte selects how
    /// far the leader's wall clock moves, and in which direction. The `elapsed` byte selects how
    /// far the leader's monotonic clock advances.
    fn clock(&mut self, model: &Model) -> Step {
        let now = model.now.unix_micros();
        let seconds =
            |count: i64| WallTime::from_unix_micros(now.saturating_add(count * 1_000_000));
        let wall = match self.byte() % 16 {
            0..3 => seconds(1),
            3 => seconds(0),
            4 => seconds(10),
            5 => seconds(-10),
            6 => seconds(59 * 60),
            7 => seconds(3_600),
            8 => seconds(86_400),
            9 => seconds(7 * 86_400),
            10 => seconds(8 * 86_400),
            11 => seconds(-400 * 86_400),
            12 => WallTime::UNIX_EPOCH,
            13 => WallTime::from_unix_micros(i64::MIN),
            14 => seconds(30),
            _ => seconds(50 * 365 * 86_400),
        };
        let elapsed_micros = ELAPSED[usize::from(self.pick(8))];
        Step::Clock { wall, elapsed_micros }
    }

    /// Reads the arguments for an opcode and builds the corresponding command. Some opcodes, such
    /// as [`op::CUT`], control the test run and have no corresponding command. If an opcode has no
    /// command of its own, this function returns `RaiseFeatureLevel` as a fallback.
    fn command(&mut self, opcode: u8, model: &Model) -> Command {
        match opcode {
            op::UPLINK => self.uplink(model),
            op::JOIN => self.join(model),
            op::PLAN => self.plan(model),
            op::TX_ACK => self.tx_ack(model),
            op::ENQUEUE => self.enqueue(model),
            op::FLUSH_QUEUE..=op::FLUSH_NONCES => self.device_command(opcode),
            op::PUT_APPLICATION..=op::DELETE_ACCOUNT | op::FOUND => self.registry_command(opcode),
            op::OPEN => self.open(),
            op::CLOSE => self.close(model),
            op::SUBSCRIBE => self.subscribe(model),
            op::TAKE => self.take(model),
            op::PUBLISH => self.publish(),
            op::BOOT => self.boot(model),
            op::ADMIT => self.admit(model),
            op::STATUS => self.status(model),
            op::LOCAL_QUEUE => self.local_queue(model),
            op::RESERVE_RANGES => self.reserve_ranges(),
            _ => self.raise_level(),
        }
    }

    /// Decodes the input byte `[level]` into a `RaiseFeatureLevel` command.
    fn raise_level(&mut self) -> Command {
        Command::RaiseFeatureLevel(match self.byte() {
            0..128 => FEATURE_LEVEL,
            128..248 => 0,
            248.. => FEATURE_LEVEL + 1,
        })
    }

    /// Returns the next input byte, or 0 if the input is exhausted.
    fn byte(&mut self) -> u8 {
        let Some((first, rest)) = self.rest.split_first() else { return 0 };
        self.rest = rest;
        *first
    }

    /// Reads one byte, and converts it to a number below `count`.
    fn pick(&mut self, count: u8) -> u8 {
        self.byte() % count
    }
}

/// Builds one of the proposals in a `BURST` step. A `BURST` step repeats the same proposal many
/// times in a single log entry. The repetitions are numbered from 0, and `number` says which one to
/// build. When an `Enqueue` command is repeated, each repetition gets its own queue item ID.
fn repeat(submission: &Submission, number: u8) -> Submission {
    match submission {
        Submission::Again(back) => Submission::Again(*back),
        Submission::New(Command::Enqueue { dev_eui, item }) => {
            let mut item = item.clone();
            item.id.0[15] = number;
            Submission::New(Command::Enqueue { dev_eui: *dev_eui, item })
        }
        Submission::New(command) => Submission::New(command.clone()),
    }
}

/// Tests one bit of `flags`. The `number` argument is the index of the bit.
const fn bit(flags: u8, number: u8) -> bool {
    flags >> number & 1 == 1
}

/// Extracts a two-bit field from `flags`, starting at bit position `from`.
const fn two(flags: u8, from: u8) -> u8 {
    flags >> from & 3
}

/// Decodes the commands that the MQTT broker proposes.
impl Script<'_> {
    /// Decodes the input bytes `[client, flags]` into a command that opens an MQTT session. `flags`
    /// selects the client's MQTT account, the Clean Start flag, the session expiry interval, and
    /// the node that the client connects to.
    fn open(&mut self) -> Command {
        let (number, flags) = (self.pick(3), self.byte());
        // Normally each client uses its own account.
        let whose = if bit(flags, 7) { number + 1 } else { number };
        Command::OpenClientSession {
            client_id: client(number),
            account: account(whose % 3),
            clean_start: bit(flags, 0),
            expiry_s: [u32::MAX, 3, 0, 100][usize::from(two(flags, 1))],
            node: node(two(flags, 3)),
        }
    }

    /// Returns the fencing token to put in a command. The token identifies the connection that
    /// currently owns the MQTT session. To test that wrong tokens are rejected, the fuzzer
    /// sometimes returns a fencing token that is off by one. If `flags >> 4` is 14, this function
    /// deliberately returns the correct token minus 1. If `flags >> 4` is 15, it returns the
    /// correct token plus 1.
    fn fence(model: &Model, client_id: &str, flags: u8) -> u64 {
        let fence = model.sessions.get(client_id).map_or(1, |session| session.fence);
        match flags >> 4 {
            14 => fence.saturating_sub(1),
            15 => fence + 1,
            _ => fence,
        }
    }

    /// Decodes the input bytes `[client, flags]` into a command that closes an MQTT client's
    /// connection. Bit 0 of `flags` makes the command delete the MQTT session too. `flags` is also
    /// passed to `Self::fence`, which deliberately returns a wrong fencing token if `flags >> 4` is
    /// 14 or 15.
    fn close(&mut self, model: &Model) -> Command {
        let (client_id, flags) = (client(self.pick(3)), self.byte());
        let fence = Self::fence(model, &client_id, flags);
        Command::CloseClientSession { client_id, fence, end: bit(flags, 0), expiry_s: None }
    }

    /// Decodes the input bytes `[client, flags, first, second]` into a command that changes a
    /// session's subscriptions. The command is built from two topic filters, which are chosen by
    /// the `first` and `second` bytes. The top two bits of the last input byte choose one of four
    /// combinations of subscribing and unsubscribing. With the bits `0b00`, the command subscribes
    /// to filter `first`. With `0b10`, the command subscribes to both filters. With `0b01`, the
    /// command subscribes to filter `first` and unsubscribes from filter `second`. With `0b11`, the
    /// command only unsubscribes from filter `second`.
    fn subscribe(&mut self, model: &Model) -> Command {
        let (client_id, flags) = (client(self.pick(3)), self.byte());
        let fence = Self::fence(model, &client_id, flags);
        let wish = |filter: String| MqttSubscription {
            filter,
            qos: (two(flags, 0) + 1) % 3,
            no_local: bit(flags, 2),
            retain_as_published: false,
            retain_handling: 0,
            identifier: None,
        };
        let (first, second) = (self.byte(), self.byte());
        let mut add = vec![wish(filter(first))];
        if first == u8::MAX {
            add = (0..101).map(|number| wish(text("many/", number))).collect();
        }
        let mut remove = Vec::new();
        match two(second, 6) {
            0 => {}
            1 => remove.push(filter(second)),
            2 => add.push(wish(filter(second))),
            _ => {
                add.clear();
                remove.push(filter(second));
            }
        }
        Command::Subscribe { client_id, fence, add, remove }
    }

    /// Builds a command that acknowledges queued MQTT messages. Consumes three input bytes:
    /// `[client, flags, count]`. The command acknowledges up to `count` consecutive messages in the
    /// session's queue. Bits 0-1 of `flags` say how many messages at the front of the queue to skip
    /// (0 to 3). If bit 2 of `flags` is set, the command also acknowledges a message that was never
    /// queued, to test invalid acknowledgements.
    fn take(&mut self, model: &Model) -> Command {
        let (client_id, flags, count) = (client(self.pick(3)), self.byte(), self.byte());
        let fence = Self::fence(model, &client_id, flags);
        let waiting = model.sessions.get(&client_id).map(|session| &session.queue);
        let waiting = waiting.into_iter().flat_map(|queue| queue.keys().copied());
        let skip = usize::from(two(flags, 0));
        let mut taken: Vec<u64> = waiting.skip(skip).take(usize::from(count)).collect();
        if bit(flags, 2) {
            taken.push(7_777);
        }
        Command::AckMessages { client_id, fence, taken }
    }

    /// Decodes the input bytes `[topic, flags, publisher]` into a command that publishes an MQTT
    /// message. The `flags` byte sets the message's QoS and retain flag. If bit 3 of `flags` is
    /// set, the message is not queued for persistent sessions. If bit 4 is set, the payload is
    /// empty.
    fn publish(&mut self) -> Command {
        let (topic, flags) = (self.byte(), self.byte());
        let payload: &'static [u8] = if bit(flags, 4) { b"" } else { b"value" };
        Command::PublishMessage(MqttMessage {
            topic: topic_name(topic),
            payload: bytes::Bytes::from_static(payload),
            qos: (two(flags, 0) + 1) % 3,
            retain: bit(flags, 2),
            queue: !bit(flags, 3),
            expires_at: None,
            content_type: bit(flags, 5).then(|| text("type", topic)),
            response_topic: None,
            correlation_data: bit(flags, 6).then(|| vec![topic]),
            user_properties: vec![(text("key", flags), String::new())],
            is_utf8: bit(flags, 7),
            lifetime: None,
            publisher: client(self.pick(3)),
            fence: None,
        })
    }
}

fn filter(number: u8) -> String {
    let app = application(number / 16 % 3);
    match number % 16 {
        0 => "#".into(),
        1 => format!("application/{app}/#"),
        2 => "application/+/device/+/event/up".into(),
        3 => "application/+/device/+/event/+".into(),
        4 => format!("application/{app}/+/+/event/join"),
        5 => "x/y".into(),
        6 => "+/y".into(),
        7 => "x/#".into(),
        8 => "$SYS/#".into(),
        // The fuzzer must never create a shared subscription, because the reference model does not
        // support them. This `$share` filter has an empty group name, so it is always rejected.
        9 => "$share//x/y".into(),
        10 => "x/#/y".into(),
        11 => String::new(),
        12 => format!("application/{app}/own"),
        _ => text("many/", number % 4),
    }
}

fn topic_name(number: u8) -> String {
    let app = application(number / 16 % 3);
    match number % 16 {
        0 | 1 => "x/y".into(),
        2 => "x".into(),
        3 | 4 => format!("application/{app}/own"),
        5 => format!("application/{app}/"),
        6 => format!("application/{app}"),
        7 => format!("application/{app}/device/0/event/up").to_uppercase(),
        8 => "x/+".into(),
        9 => String::new(),
        10 => "$SYS/x".into(),
        11 => "z/y".into(),
        _ => text("many/", number % 4),
    }
}
