//! Writes snapshots of the replicated state in chunks, and restores the state from those chunks.
//! The state hash is computed over the bytes of the snapshot.
//!
//! Each snapshot chunk contains only whole records, and each record is a CBOR array
//! `[section, value]`. Sections, and the values within each section, are always written in the same
//! order. Equal states therefore produce identical snapshots. The last record holds the SHA-256
//! hash of all preceding records. A snapshot with missing or duplicated chunks fails this hash
//! check and is rejected. Snapshots do not contain the rows of the event log, which nodes copy
//! separately.

mod session_parts;

use core::ops::Bound;
use std::sync::Arc;

use imbl::OrdMap;
use lorawan::{DevAddr, DevEui, GatewayEui};
use mac::{NodeId, RequestId};
use minicbor::{Decode, Decoder, Encode, Encoder};
use sabotage::Bug;
use sha2::{Digest as _, Sha256};

use crate::client_session::{ClientSession, Retained, SessionRecord, StoredMessage};
use crate::event_log::EventLog;
use crate::index::{DeviceTraits, Index};
use crate::limits::ENTRY_BYTES_MAX;
use crate::member::Member;
use crate::model::{
    ApiKey, Application, Device, DeviceProfile, Gateway, MqttAccount, Tenant, TenantUser, User,
};
use crate::state::{Core, RetiredNumbers};
use crate::{Id, MqttWill, Reply, State, codec};

/// Minimum size in bytes of every snapshot chunk except the last one.
pub const PIECE_BYTES: usize = 256 << 10;

/// Version of the snapshot format. The first record of every snapshot contains this version.
const VERSION: u8 = 1;

/// The current write position in the snapshot: the section, and the last key written in that
/// section.
#[derive(Clone, Debug)]
enum Place {
    Header,
    Members(Option<NodeId>),
    Tenants(Option<Id>),
    TenantUsers(Option<(Id, Id)>),
    Users(Option<Id>),
    ApiKeys(Option<Id>),
    MqttAccounts(Option<String>),
    Applications(Option<Id>),
    DeviceProfiles(Option<Id>),
    Devices(Option<DevEui>),
    Gateways(Option<GatewayEui>),
    ClientSessions(Option<String>),
    Messages(Option<u64>),
    Retained(Option<String>),
    Replies(Option<u64>),
    Retired(Option<(DevEui, DevAddr)>),
    Wills(Option<String>),
    SessionParts(Option<session_parts::Position>),
    End,
    Done,
}

/// The numeric tags that identify the sections of a snapshot. If a section is ever removed from the
/// snapshot format, its tag is never reused.
mod section {
    pub(super) const HEADER: u8 = 0;
    pub(super) const MEMBER: u8 = 1;
    pub(super) const TENANT: u8 = 2;
    pub(super) const TENANT_USER: u8 = 3;
    pub(super) const USER: u8 = 4;
    pub(super) const API_KEY: u8 = 5;
    pub(super) const MQTT_ACCOUNT: u8 = 6;
    pub(super) const APPLICATION: u8 = 7;
    pub(super) const DEVICE_PROFILE: u8 = 8;
    pub(super) const DEVICE: u8 = 9;
    pub(super) const GATEWAY: u8 = 10;
    pub(super) const CLIENT_SESSION: u8 = 11;
    pub(super) const MESSAGE: u8 = 12;
    pub(super) const RETAINED: u8 = 13;
    pub(super) const REPLY: u8 = 14;
    pub(super) const RETIRED_NUMBERS: u8 = 15;
    pub(super) const WILL: u8 = 16;
    pub(super) const SESSION_PART: u8 = 20;
    pub(super) const END: u8 = 255;
}

/// An iterator over the chunks of a snapshot. The iterator holds its own cheap clone of the state,
/// so the node can keep applying log entries.
#[derive(Clone, Debug)]
pub struct SnapshotReader {
    state: State,
    place: Place,
    hasher: Sha256,
    piece_bytes: usize,
}

fn record<T: Encode<()>>(section: u8, value: &T, out: &mut Vec<u8>) {
    let head = Encoder::new(&mut *out).array(2).and_then(|encoder| encoder.u8(section)).is_ok();
    assert!(head, "a vector takes any bytes");
    codec::write(value, out);
}

/// A buffer for one snapshot chunk. The chunk is considered full when it reaches a given size in
/// bytes.
struct Piece {
    bytes: Vec<u8>,
    full: usize,
}

impl Piece {
    fn is_full(&self) -> bool {
        self.bytes.len() >= self.full
    }
}

/// Writes the entries of `map` to the snapshot chunk `piece` in key order, until the chunk is full.
/// Starts with the first key that is greater than `after`.
///
/// * If the chunk fills up, returns the last key that was written. If the end of the map is reached
///   before the chunk is full, returns `None`.
fn fill<K: Ord + Clone, V>(
    map: &OrdMap<K, V>,
    after: Option<K>,
    piece: &mut Piece,
    mut write: impl FnMut(&K, &V, &mut Vec<u8>),
) -> Option<K> {
    let from = after.map_or(Bound::Unbounded, Bound::Excluded);
    for (key, value) in map.range((from, Bound::Unbounded)) {
        write(key, value, &mut piece.bytes);
        if piece.is_full() {
            return Some(key.clone());
        }
    }
    None
}

/// Appends the map's values to the snapshot chunk in key order, until the chunk is full. The map
/// keys are not written, because each value contains its own key.
fn fill_values<K: Ord + Clone, V: Encode<()>>(
    map: &OrdMap<K, Arc<V>>,
    after: Option<K>,
    section: u8,
    piece: &mut Piece,
) -> Option<K> {
    fill(map, after, piece, |_, value, out| record(section, value.as_ref(), out))
}

/// Writes the key-value pairs of `map` to the snapshot chunk `piece` in key order, until the chunk
/// is full.
fn fill_pairs<K: Ord + Clone + Encode<()>, V: Encode<()>>(
    map: &OrdMap<K, V>,
    after: Option<K>,
    section: u8,
    piece: &mut Piece,
) -> Option<K> {
    fill(map, after, piece, |key, value, out| record(section, &(key, value), out))
}

impl SnapshotReader {
    /// Returns the next snapshot chunk, or `None` if all chunks have been returned.
    pub fn next_piece(&mut self) -> Option<Vec<u8>> {
        let mut piece = Piece { bytes: Vec::new(), full: self.piece_bytes };
        while !piece.is_full() {
            if matches!(self.place, Place::End) {
                self.hasher.update(&piece.bytes);
                let hash: [u8; 32] = self.hasher.clone().finalize().into();
                record(section::END, &minicbor::bytes::ByteArray::from(hash), &mut piece.bytes);
                self.place = Place::Done;
                return Some(piece.bytes);
            }
            if matches!(self.place, Place::Done) {
                return None;
            }
            self.place = self.write_some(&mut piece);
        }
        self.hasher.update(&piece.bytes);
        Some(piece.bytes)
    }

    /// Sets the minimum size of a snapshot chunk. The default is [`PIECE_BYTES`].
    ///
    /// * `bytes`: the chunk size, from 1 to [`PIECE_BYTES`]. Values outside this range are clamped.
    #[must_use]
    pub fn in_pieces_of(self, bytes: usize) -> Self {
        Self { piece_bytes: bytes.clamp(1, PIECE_BYTES), ..self }
    }

    /// Appends records to the snapshot chunk `piece`. Stops when the chunk is full, or at the end
    /// of the current snapshot section (such as users or devices).
    #[expect(clippy::too_many_lines, reason = "one arm a section")]
    fn write_some(&self, piece: &mut Piece) -> Place {
        let state = &self.state;
        macro_rules! section {
            ($fill:ident, $map:ident, $number:ident, $after:ident, $here:ident, $next:expr) => {
                match $fill(&state.$map, $after.clone(), section::$number, piece) {
                    Some(key) => Place::$here(Some(key)),
                    None => $next,
                }
            };
        }
        match &self.place {
            Place::Header => {
                record(section::HEADER, &(VERSION, &state.core, &state.events), &mut piece.bytes);
                Place::Members(None)
            }
            Place::Members(after) => {
                section!(fill_pairs, members, MEMBER, after, Members, Place::Tenants(None))
            }
            Place::Tenants(after) => {
                section!(fill_values, tenants, TENANT, after, Tenants, Place::TenantUsers(None))
            }
            Place::TenantUsers(after) => {
                let next = Place::Users(None);
                section!(fill_pairs, tenant_users, TENANT_USER, after, TenantUsers, next)
            }
            Place::Users(after) => {
                section!(fill_values, users, USER, after, Users, Place::ApiKeys(None))
            }
            Place::ApiKeys(after) => {
                section!(fill_values, api_keys, API_KEY, after, ApiKeys, Place::MqttAccounts(None))
            }
            Place::MqttAccounts(after) => {
                let next = Place::Applications(None);
                section!(fill_values, mqtt_accounts, MQTT_ACCOUNT, after, MqttAccounts, next)
            }
            Place::Applications(after) => {
                let next = Place::DeviceProfiles(None);
                section!(fill_values, applications, APPLICATION, after, Applications, next)
            }
            Place::DeviceProfiles(after) => {
                let next = Place::Devices(None);
                section!(fill_values, device_profiles, DEVICE_PROFILE, after, DeviceProfiles, next)
            }
            Place::Devices(after) => {
                section!(fill_values, devices, DEVICE, after, Devices, Place::Gateways(None))
            }
            Place::Gateways(after) => {
                let next = Place::ClientSessions(None);
                section!(fill_values, gateways, GATEWAY, after, Gateways, next)
            }
            Place::ClientSessions(after) => {
                let key = fill(&state.client_sessions, after.clone(), piece, |_, session, out| {
                    let session = session_parts::head(state, session);
                    record(section::CLIENT_SESSION, &session, out);
                });
                key.map_or(Place::Messages(None), |key| Place::ClientSessions(Some(key)))
            }
            Place::Messages(after) => {
                let key = fill(&state.messages, *after, piece, |number, message, out| {
                    record(section::MESSAGE, &(number, message.as_ref()), out);
                });
                key.map_or(Place::Retained(None), |key| Place::Messages(Some(key)))
            }
            Place::Retained(after) => {
                section!(fill_values, retained, RETAINED, after, Retained, Place::Replies(None))
            }
            Place::Replies(after) => {
                let key = fill(&state.replies, *after, piece, |number, (request, reply), out| {
                    record(section::REPLY, &(number, request, reply.as_ref()), out);
                });
                key.map_or(Place::Retired(None), |key| Place::Replies(Some(key)))
            }
            Place::Retired(after) => {
                section!(fill_pairs, retired, RETIRED_NUMBERS, after, Retired, Place::Wills(None))
            }
            Place::Wills(after) => {
                section!(fill_values, wills, WILL, after, Wills, Place::SessionParts(None))
            }
            Place::SessionParts(after) => {
                let at = session_parts::fill(state, after.clone(), piece);
                at.map_or(Place::End, |at| Place::SessionParts(Some(at)))
            }
            Place::End => Place::End,
            Place::Done => Place::Done,
        }
    }
}

impl Iterator for SnapshotReader {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        self.next_piece()
    }
}

/// The error for a snapshot that cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// A snapshot chunk is longer than any valid chunk can be.
    #[error("a piece of {bytes} bytes is too long")]
    TooLong {
        /// Length of the chunk in bytes.
        bytes: usize,
    },
    /// The snapshot is damaged, or was written by a newer version of Tern.
    #[error("the snapshot holds what this binary does not know ({0}): upgrade this node")]
    Unknown(String),
    /// A record in the snapshot violates the fixed order of the snapshot's sections.
    #[error("section {section} of the snapshot is out of place")]
    OutOfPlace {
        /// The numeric tag of the snapshot section that appeared out of order.
        section: u8,
    },
    /// Some snapshot chunks are missing, duplicated or damaged.
    #[error("the snapshot is not whole")]
    NotWhole,
}

fn unknown(error: impl core::fmt::Display) -> SnapshotError {
    SnapshotError::Unknown(error.to_string())
}

/// Restores a state from the chunks of a snapshot. The chunks must be supplied in their original
/// order.
#[derive(Clone, Debug, Default)]
pub struct SnapshotBuilder {
    state: State,
    hasher: Sha256,
    /// The snapshot section that is currently being read; `None` until the first record has been
    /// read.
    section: Option<u8>,
    /// The session whose parts are being read.
    session: String,
}

impl SnapshotBuilder {
    /// Creates an empty builder.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Reads the next chunk of the snapshot.
    ///
    /// * Errors: [`SnapshotError`]. The builder must not be used after an error.
    pub fn feed(&mut self, piece: &[u8]) -> Result<(), SnapshotError> {
        if piece.len() > PIECE_BYTES + 2 * ENTRY_BYTES_MAX {
            return Err(SnapshotError::TooLong { bytes: piece.len() });
        }
        let mut decoder = Decoder::new(piece);
        while decoder.position() < piece.len() {
            let start = decoder.position();
            let head = decoder.array().map_err(unknown)?;
            let section = decoder.u8().map_err(unknown)?;
            let header_first = self.section.is_some() || section == section::HEADER;
            let again = section == section::HEADER && self.section.is_some();
            let in_order = self.section.is_none_or(|last| last <= section && last != section::END);
            if head != Some(2) || !header_first || again || !in_order {
                return Err(SnapshotError::OutOfPlace { section });
            }
            self.section = Some(section);
            if section == section::END {
                let hash = decoder.bytes().map_err(unknown)?;
                let whole = hash == self.hasher.clone().finalize().as_slice();
                if !whole || decoder.position() != piece.len() {
                    return Err(SnapshotError::NotWhole);
                }
                return Ok(());
            }
            self.take(section, &mut decoder).map_err(unknown)?;
            let read = piece.get(start..decoder.position()).unwrap_or_default();
            self.hasher.update(read);
        }
        Ok(())
    }

    #[expect(clippy::too_many_lines, reason = "one arm a section")]
    fn take(
        &mut self,
        section: u8,
        decoder: &mut Decoder<'_>,
    ) -> Result<(), minicbor::decode::Error> {
        fn shared<'b, T: Decode<'b, ()>>(
            decoder: &mut Decoder<'b>,
        ) -> Result<Arc<T>, minicbor::decode::Error> {
            decoder.decode().map(Arc::new)
        }
        let state = &mut self.state;
        match section {
            section::HEADER => {
                let (version, core, events): (u8, Core, EventLog) = decoder.decode()?;
                if version != VERSION {
                    return Err(minicbor::decode::Error::message("version of the snapshot"));
                }
                (state.core, state.events) = (core, events);
            }
            section::MEMBER => {
                let (node, member): (NodeId, Member) = decoder.decode()?;
                state.members.insert(node, member);
            }
            section::TENANT => {
                let tenant: Arc<Tenant> = shared(decoder)?;
                state.tenants.insert(tenant.id, tenant);
            }
            section::TENANT_USER => {
                let (key, rights): ((Id, Id), TenantUser) = decoder.decode()?;
                state.tenant_users.insert(key, rights);
            }
            section::USER => {
                let user: Arc<User> = shared(decoder)?;
                state.users.insert(user.id, user);
            }
            section::API_KEY => {
                let key: Arc<ApiKey> = shared(decoder)?;
                state.api_keys.insert(key.id, key);
            }
            section::MQTT_ACCOUNT => {
                let account: Arc<MqttAccount> = shared(decoder)?;
                state.mqtt_accounts.insert(account.name.clone(), account);
            }
            section::APPLICATION => {
                let application: Arc<Application> = shared(decoder)?;
                state.applications.insert(application.id, application);
            }
            section::DEVICE_PROFILE => {
                let profile: Arc<DeviceProfile> = shared(decoder)?;
                state.device_profiles.insert(profile.id, profile);
            }
            section::DEVICE => {
                let device: Arc<Device> = shared(decoder)?;
                state.devices.insert(device.dev_eui, device);
            }
            section::GATEWAY => {
                let gateway: Arc<Gateway> = shared(decoder)?;
                state.gateways.insert(gateway.gateway_id, gateway);
            }
            section::CLIENT_SESSION => {
                let session: SessionRecord = decoder.decode()?;
                let session = ClientSession::from(session);
                state.client_sessions.insert(session.client_id.clone(), Arc::new(session));
            }
            section::MESSAGE => {
                let (number, message): (u64, StoredMessage) = decoder.decode()?;
                state.messages.insert(number, Arc::new(message));
            }
            section::RETAINED => {
                let retained: Arc<Retained> = shared(decoder)?;
                state.retained.insert(retained.message.topic.clone(), retained);
            }
            section::REPLY => {
                let (number, request, reply): (u64, RequestId, Reply) = decoder.decode()?;
                state.replies.insert(number, (request, Arc::new(reply)));
            }
            section::RETIRED_NUMBERS => {
                let (key, numbers): ((DevEui, DevAddr), RetiredNumbers) = decoder.decode()?;
                state.retired.insert(key, numbers);
            }
            section::WILL => {
                let will: Arc<MqttWill> = shared(decoder)?;
                state.wills.insert(will.message.publisher.clone(), will);
            }
            section::SESSION_PART => {
                let part: session_parts::Part = decoder.decode()?;
                let orphan = || minicbor::decode::Error::message("part of no session");
                part.restore(state, &mut self.session).ok_or_else(orphan)?;
            }
            _ => return Err(minicbor::decode::Error::message("section of the snapshot")),
        }
        Ok(())
    }

    /// Returns the restored state. Call this after the last chunk has been read. Re-encodes the
    /// restored state and checks that the result matches the original snapshot. If re-encoding
    /// gives different bytes, the snapshot contained an unknown field, which was lost during
    /// decoding.
    ///
    /// * Errors: [`SnapshotError::NotWhole`], [`SnapshotError::Unknown`].
    pub fn finish(mut self) -> Result<State, SnapshotError> {
        if self.section != Some(section::END) {
            return Err(SnapshotError::NotWhole);
        }
        let hash: [u8; 32] = self.hasher.finalize().into();
        if self.state.state_hash() != hash {
            return Err(unknown("a field"));
        }
        self.state.index = Index::of(&self.state);
        Ok(self.state)
    }
}

impl Index {
    /// Builds the lookup indexes for a state that was restored from a snapshot.
    fn of(state: &State) -> Self {
        let mut index = Self::default();
        state.tenants.values().for_each(|tenant| index.tenant_added(tenant));
        state.users.values().for_each(|user| index.user_added(user));
        state.applications.values().for_each(|application| index.application_added(application));
        state.device_profiles.values().for_each(|profile| index.profile_added(profile));
        state.gateways.values().for_each(|gateway| index.gateway_added(gateway));
        for device in state.devices.values() {
            index.device_changed(device.dev_eui, None, Some(DeviceTraits::of(device)));
            index.device_named(None, Some(device));
        }
        for (number, (request, _)) in &state.replies {
            index.replies.insert(*request, *number);
        }
        for session in state.client_sessions.values() {
            index.session_changed(None, Some(session));
            for subscription in session.subscriptions.values() {
                index.subscribed(&session.client_id, subscription);
            }
            for place in session.queue.values() {
                index.queue_bytes.add(&session.client_id, state.weight_of(place.pointer));
            }
        }
        index.queued_bytes = state.messages.values().map(|stored| stored.message.weight()).sum();
        index.will_bytes = state.wills().map(|will| will.message.weight()).sum();
        index.retained_bytes = state.retained.values().map(|kept| kept.message.weight()).sum();
        index
    }
}

impl State {
    /// Returns a snapshot of the current state, as an iterator over its chunks. This call is cheap,
    /// and later changes to the state do not affect the snapshot.
    #[must_use]
    pub fn snapshot(&self) -> SnapshotReader {
        let mut state = Self { index: Index::default(), ..self.clone() };
        if sabotage::planted(Bug::SessionNotInSnapshot) {
            state.client_sessions.clear();
        }
        SnapshotReader {
            state,
            place: Place::Header,
            hasher: Sha256::new(),
            piece_bytes: PIECE_BYTES,
        }
    }

    /// The SHA-256 hash of the encoded state. Two nodes that have applied the same log entries
    /// compute the same hash. This method encodes the whole state, which takes about 0.1 s for
    /// 100,000 devices. Hash a clone of the state, so that the node can keep applying log entries
    /// in the meantime.
    #[must_use]
    pub fn state_hash(&self) -> [u8; 32] {
        let mut reader = self.snapshot();
        while reader.next_piece().is_some() {}
        reader.hasher.finalize().into()
    }
}
