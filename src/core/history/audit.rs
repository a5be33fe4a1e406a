//! The records of the audit log, their rows, and the search among them.
//!
//! A row's key follows from its record, so any member may store it any number of times. All rows
//! have one subject, which keeps them in the order of their times.

use clock::WallTime;
use eventual_store::{Key, Row, Stamp, Subject, TableId};
use lorawan::DevEui;
use minicbor::{Decode, Encode};

use crate::resolution::seconds;
use crate::tables::{AUDIT, AUDIT_FREQUENT};

/// Longer texts are cut, so that a record fits a row. A name has up to 200 characters.
const TEXT_BYTES_MAX: usize = 400;
/// The bits of a key's detail below the microseconds of the record's time.
const ORDER_BITS: u32 = 44;
/// The stamp of a record that the Raft log has.
const LOGGED: Stamp = Stamp { count: 2, writer: 0 };
/// The stamp of a record that waits for a quorum at its node. It is lower, so the row is replaced.
const WAITING: Stamp = Stamp { count: 1, writer: 1 };

/// What kind of caller has acted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum ActorKind {
    /// The cluster itself.
    #[default]
    #[n(0)]
    Server,
    /// A user.
    #[n(1)]
    User,
    /// An API key.
    #[n(2)]
    ApiKey,
    /// Whoever may open the socket in a node's data folder.
    #[n(3)]
    Local,
    /// An account of the broker.
    #[n(4)]
    MqttAccount,
    /// An integration that brings downlinks from another broker.
    #[n(5)]
    Integration,
    /// A caller who has not proved who it is. Its name is the one that it has claimed.
    #[n(6)]
    Anonymous,
}

/// How a caller has reached the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Channel {
    /// There was no caller.
    #[default]
    #[n(0)]
    Internal,
    /// The REST API, with a token.
    #[n(1)]
    Rest,
    /// The REST API, with the cookie of the web page.
    #[n(2)]
    Page,
    /// gRPC.
    #[n(3)]
    Grpc,
    /// The socket in the data folder.
    #[n(4)]
    Socket,
    /// MQTT.
    #[n(5)]
    Mqtt,
}

/// Who has acted, and from where.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Origin {
    /// What kind of caller it is.
    #[n(0)]
    pub kind: ActorKind,
    /// The id of the user, key or integration; otherwise empty.
    #[n(1)]
    pub id: String,
    /// Its name at that time.
    #[n(2)]
    pub name: String,
    /// How it has reached the cluster.
    #[n(3)]
    pub channel: Channel,
    /// Its IP address, if it has one.
    #[n(4)]
    pub address: String,
    /// The name of the node that has served it.
    #[n(5)]
    pub node: String,
}

/// What an action was done to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Object {
    /// Its kind, like `device`.
    #[n(0)]
    pub kind: String,
    /// Its id or EUI, or its name if it has neither. It is empty for several devices.
    #[n(1)]
    pub id: String,
    /// Its name at that time.
    #[n(2)]
    pub name: String,
    /// The tenant that had it.
    #[n(3)]
    #[cbor(with = "minicbor::bytes")]
    pub tenant: Option<[u8; 16]>,
    /// The devices of an action on several, or those that a group has gained or lost.
    #[n(4)]
    pub devices: Vec<DevEui>,
}

/// How an action has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Outcome {
    /// It was done.
    #[default]
    #[n(0)]
    Done,
    /// The caller was unknown, or lacked the right.
    #[n(1)]
    Refused,
    /// It was begun. Nothing says whether it has ended.
    #[n(2)]
    Begun,
}

/// One record. It has the names of fields, and never their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Record {
    /// Its identifier. For a change it is that of the proposal.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub id: [u8; 16],
    /// When it happened.
    #[n(1)]
    pub time: WallTime,
    /// Orders the records of one microsecond, and tells their rows apart.
    #[n(2)]
    pub order: u64,
    /// Who has acted.
    #[n(3)]
    pub origin: Origin,
    /// What was done, like `delete_device`.
    #[n(4)]
    pub action: String,
    /// What it was done to.
    #[n(5)]
    pub object: Object,
    /// The fields that have changed, by their names in the API.
    #[n(6)]
    pub fields: Vec<String>,
    /// How it has ended.
    #[n(7)]
    pub outcome: Outcome,
    /// What else a reader should know, such as why it was refused.
    #[n(8)]
    pub detail: String,
}

impl Record {
    /// Cuts the texts that a caller has chosen.
    #[must_use]
    pub fn shortened(mut self) -> Self {
        let Self { origin, object, detail, .. } = &mut self;
        for text in [&mut origin.name, &mut object.id, &mut object.name, detail] {
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        }
        self
    }

    /// Returns the table of its row. Downlinks and refusals have one of their own, so that a flood
    /// of them pushes out no other record.
    pub fn table(&self) -> TableId {
        let is_frequent = self.outcome == Outcome::Refused || self.action.ends_with("_downlink");
        if is_frequent { AUDIT_FREQUENT } else { AUDIT }
    }

    /// Returns the key of its row.
    pub fn key(&self) -> Key {
        let micros = self.time.unix_micros().rem_euclid(1_000_000).unsigned_abs();
        let detail = (micros << ORDER_BITS) | (self.order % (1 << ORDER_BITS));
        Key { time: seconds(self.time), subject: Subject::default(), detail }
    }

    /// Returns its row.
    pub fn to_row(&self) -> Row {
        let value = minicbor::to_vec(self).expect("writing to a vector cannot fail");
        Row { key: self.key(), stamp: LOGGED, value: Some(value.into()) }
    }

    /// Returns its row for as long as the Raft log lacks it.
    pub fn to_waiting_row(&self) -> Row {
        Row { stamp: WAITING, ..self.to_row() }
    }

    /// Reads a row of either table.
    pub fn from_row(row: &Row) -> Option<Self> {
        minicbor::decode(row.value.as_ref()?).ok()
    }
}

/// Selects records. `None` and empty texts match everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Filter {
    /// The tenants of the objects.
    #[n(0)]
    pub tenants: Option<Vec<[u8; 16]>>,
    /// The id or the name of the actor.
    #[n(1)]
    pub actor: String,
    /// The id or the name of the object.
    #[n(2)]
    pub object: String,
    /// The same as an EUI, however it was spelt. It also finds the actions on several devices.
    #[n(3)]
    pub device: Option<DevEui>,
    /// A part of the action, like `delete`.
    #[n(4)]
    pub action: String,
    /// The outcome.
    #[n(5)]
    pub outcome: Option<Outcome>,
    /// Whether the row is one that waits for the Raft log.
    #[n(6)]
    pub is_waiting: Option<bool>,
}

impl Filter {
    /// Returns whether a record is selected.
    pub fn matches(&self, record: &Record) -> bool {
        let Record { origin, object, .. } = record;
        let names = |wanted: &str, id: &str, name: &str| {
            wanted.is_empty()
                || wanted.eq_ignore_ascii_case(id)
                || wanted.eq_ignore_ascii_case(name)
        };
        let is_among = |ids: &Vec<[u8; 16]>| object.tenant.is_some_and(|id| ids.contains(&id));
        let is_device = |eui: DevEui| object.devices.contains(&eui) || object.id.parse() == Ok(eui);
        self.tenants.as_ref().is_none_or(is_among)
            && names(&self.actor, &origin.id, &origin.name)
            && (names(&self.object, &object.id, &object.name) || self.device.is_some_and(is_device))
            && record.action.contains(&self.action)
            && self.outcome.is_none_or(|outcome| outcome == record.outcome)
    }

    /// Returns it as the filter of a query.
    pub fn to_bytes(&self) -> Vec<u8> {
        minicbor::to_vec(self).expect("writing to a vector cannot fail")
    }
}

/// Implements [`eventual_store::Rules::matches`] for both tables.
pub(crate) fn matches(filter: &[u8], row: &Row) -> bool {
    let filter = minicbor::decode::<Filter>(filter).ok();
    let fits = |filter: &Filter| filter.is_waiting.is_none_or(|is| is == (row.stamp == WAITING));
    filter
        .filter(fits)
        .is_some_and(|filter| Record::from_row(row).is_some_and(|one| filter.matches(&one)))
}
