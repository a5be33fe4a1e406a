//! Writes snapshots of the replicated state in chunks, and restores the state from those chunks.
//! The state hash is computed over the bytes of the snapshot.
//!
//! Each snapshot chunk contains only whole records, and each record is a CBOR array
//! `[section, value]`. Sections, and the values within each section, are always written in the same
//! order. Equal states therefore produce identical snapshots. The last record holds the SHA-256
//! hash of all preceding records. A snapshot with missing or duplicated chunks fails this hash
//! check and is rejected. Snapshots do not contain the records of the event log, which nodes copy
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
use crate::index::{Index, IndexedFields};
use crate::limits::ENTRY_BYTES_MAX;
use crate::member::Member;
use crate::model::{
    ApiKey, Application, Device, DeviceProfile, Gateway, MqttAccount, Tenant, TenantUser, User,
};
use crate::state::{Core, RetiredFCnts};
use crate::{Id, MqttWill, Reply, State, codec};

/// Minimum size in bytes of every snapshot chunk except the last one.
pub const CHUNK_BYTES: usize = 256 << 10;

/// Version of the snapshot format. The first record of every snapshot contains this version.
const VERSION: u8 = 1;

/// The current write position in the snapshot: the section, and the last key written in that
/// section.
#[derive(Clone, Debug)]
enum SnapshotPosition {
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
    pub(super) const RETIRED_F_CNTS: u8 = 15;
    pub(super) const WILL: u8 = 16;
    pub(super) const SESSION_PART: u8 = 20;
    pub(super) const END: u8 = 255;
}

/// An iterator over the chunks of a snapshot. The iterator holds its own cheap clone of the state,
/// so the node can keep applying log entries.
#[derive(Clone, Debug)]
pub struct SnapshotReader {
    state: State,
    place: SnapshotPosition,
    hasher: Sha256,
    chunk_bytes: usize,
}

fn record<T: Encode<()>>(section: u8, value: &T, out: &mut Vec<u8>) {
    let head = Encoder::new(&mut *out).array(2).and_then(|encoder| encoder.u8(section)).is_ok();
    assert!(head, "a vector takes any bytes");
    codec::write(value, out);
}

/// A buffer for one snapshot chunk. The chunk is considered full when it reaches a given size in
/// bytes.
struct Chunk {
    bytes: Vec<u8>,
    full: usize,
}

impl Chunk {
    fn is_full(&self) -> bool {
        self.bytes.len() >= self.full
    }
}

/// Writes the entries of `map` to the snapshot chunk `chunk` in key order, until the chunk is full.
/// Starts with the first key that is greater than `after`.
///
/// * If the chunk fills up, returns the last key that was written. If the end of the map is reached
///   before the chunk is full, returns `None`.
fn fill<K: Ord + Clone, V>(
    map: &OrdMap<K, V>,
    after: Option<K>,
    chunk: &mut Chunk,
    mut write: impl FnMut(&K, &V, &mut Vec<u8>),
) -> Option<K> {
    let from = after.map_or(Bound::Unbounded, Bound::Excluded);
    for (key, value) in map.range((from, Bound::Unbounded)) {
        write(key, value, &mut chunk.bytes);
        if chunk.is_full() {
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
    chunk: &mut Chunk,
) -> Option<K> {
    fill(map, after, chunk, |_, value, out| record(section, value.as_ref(), out))
}

/// Writes the key-value pairs of `map` to the snapshot chunk `chunk` in key order, until the chunk
/// is full.
fn fill_pairs<K: Ord + Clone + Encode<()>, V: Encode<()>>(
    map: &OrdMap<K, V>,
    after: Option<K>,
    section: u8,
    chunk: &mut Chunk,
) -> Option<K> {
    fill(map, after, chunk, |key, value, out| record(section, &(key, value), out))
}

impl SnapshotReader {
    /// Returns the next snapshot chunk, or `None` if all chunks have been returned.
    pub fn next_chunk(&mut self) -> Option<Vec<u8>> {
        let mut chunk = Chunk { bytes: Vec::new(), full: self.chunk_bytes };
        while !chunk.is_full() {
            if matches!(self.place, SnapshotPosition::End) {
                self.hasher.update(&chunk.bytes);
                let hash: [u8; 32] = self.hasher.clone().finalize().into();
                record(section::END, &minicbor::bytes::ByteArray::from(hash), &mut chunk.bytes);
                self.place = SnapshotPosition::Done;
                return Some(chunk.bytes);
            }
            if matches!(self.place, SnapshotPosition::Done) {
                return None;
            }
            self.place = self.write_some(&mut chunk);
        }
        self.hasher.update(&chunk.bytes);
        Some(chunk.bytes)
    }

    /// Sets the minimum size of a snapshot chunk. The default is [`CHUNK_BYTES`].
    ///
    /// * `bytes`: the chunk size, from 1 to [`CHUNK_BYTES`]. Values outside this range are clamped.
    #[must_use]
    pub fn in_chunks_of(self, bytes: usize) -> Self {
        Self { chunk_bytes: bytes.clamp(1, CHUNK_BYTES), ..self }
    }

    /// Appends records to the snapshot chunk `chunk`. Stops when the chunk is full, or at the end
    /// of the current snapshot section (such as users or devices).
    #[expect(clippy::too_many_lines, reason = "one arm a section")]
    fn write_some(&self, chunk: &mut Chunk) -> SnapshotPosition {
        let state = &self.state;
        macro_rules! section {
            ($fill:ident, $map:ident, $number:ident, $after:ident, $here:ident, $next:expr) => {
                match $fill(&state.$map, $after.clone(), section::$number, chunk) {
                    Some(key) => SnapshotPosition::$here(Some(key)),
                    None => $next,
                }
            };
        }
        match &self.place {
            SnapshotPosition::Header => {
                record(section::HEADER, &(VERSION, &state.core, &state.events), &mut chunk.bytes);
                SnapshotPosition::Members(None)
            }
            SnapshotPosition::Members(after) => {
                section!(
                    fill_pairs,
                    members,
                    MEMBER,
                    after,
                    Members,
                    SnapshotPosition::Tenants(None)
                )
            }
            SnapshotPosition::Tenants(after) => {
                section!(
                    fill_values,
                    tenants,
                    TENANT,
                    after,
                    Tenants,
                    SnapshotPosition::TenantUsers(None)
                )
            }
            SnapshotPosition::TenantUsers(after) => {
                let next = SnapshotPosition::Users(None);
                section!(fill_pairs, tenant_users, TENANT_USER, after, TenantUsers, next)
            }
            SnapshotPosition::Users(after) => {
                section!(fill_values, users, USER, after, Users, SnapshotPosition::ApiKeys(None))
            }
            SnapshotPosition::ApiKeys(after) => {
                section!(
                    fill_values,
                    api_keys,
                    API_KEY,
                    after,
                    ApiKeys,
                    SnapshotPosition::MqttAccounts(None)
                )
            }
            SnapshotPosition::MqttAccounts(after) => {
                let next = SnapshotPosition::Applications(None);
                section!(fill_values, mqtt_accounts, MQTT_ACCOUNT, after, MqttAccounts, next)
            }
            SnapshotPosition::Applications(after) => {
                let next = SnapshotPosition::DeviceProfiles(None);
                section!(fill_values, applications, APPLICATION, after, Applications, next)
            }
            SnapshotPosition::DeviceProfiles(after) => {
                let next = SnapshotPosition::Devices(None);
                section!(fill_values, device_profiles, DEVICE_PROFILE, after, DeviceProfiles, next)
            }
            SnapshotPosition::Devices(after) => {
                section!(
                    fill_values,
                    devices,
                    DEVICE,
                    after,
                    Devices,
                    SnapshotPosition::Gateways(None)
                )
            }
            SnapshotPosition::Gateways(after) => {
                let next = SnapshotPosition::ClientSessions(None);
                section!(fill_values, gateways, GATEWAY, after, Gateways, next)
            }
            SnapshotPosition::ClientSessions(after) => {
                let key = fill(&state.client_sessions, after.clone(), chunk, |_, session, out| {
                    let session = session_parts::head(state, session);
                    record(section::CLIENT_SESSION, &session, out);
                });
                key.map_or(SnapshotPosition::Messages(None), |key| {
                    SnapshotPosition::ClientSessions(Some(key))
                })
            }
            SnapshotPosition::Messages(after) => {
                let key = fill(&state.messages, *after, chunk, |number, message, out| {
                    record(section::MESSAGE, &(number, message.as_ref()), out);
                });
                key.map_or(SnapshotPosition::Retained(None), |key| {
                    SnapshotPosition::Messages(Some(key))
                })
            }
            SnapshotPosition::Retained(after) => {
                section!(
                    fill_values,
                    retained,
                    RETAINED,
                    after,
                    Retained,
                    SnapshotPosition::Replies(None)
                )
            }
            SnapshotPosition::Replies(after) => {
                let key = fill(&state.replies, *after, chunk, |number, (request, reply), out| {
                    record(section::REPLY, &(number, request, reply.as_ref()), out);
                });
                key.map_or(SnapshotPosition::Retired(None), |key| {
                    SnapshotPosition::Replies(Some(key))
                })
            }
            SnapshotPosition::Retired(after) => {
                section!(
                    fill_pairs,
                    retired,
                    RETIRED_F_CNTS,
                    after,
                    Retired,
                    SnapshotPosition::Wills(None)
                )
            }
            SnapshotPosition::Wills(after) => {
                section!(
                    fill_values,
                    wills,
                    WILL,
                    after,
                    Wills,
                    SnapshotPosition::SessionParts(None)
                )
            }
            SnapshotPosition::SessionParts(after) => {
                let at = session_parts::fill(state, after.clone(), chunk);
                at.map_or(SnapshotPosition::End, |at| SnapshotPosition::SessionParts(Some(at)))
            }
            SnapshotPosition::End => SnapshotPosition::End,
            SnapshotPosition::Done => SnapshotPosition::Done,
        }
    }
}

impl Iterator for SnapshotReader {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        self.next_chunk()
    }
}

/// The error for a snapshot that cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// A snapshot chunk is longer than any valid chunk can be.
    #[error("a chunk of {bytes} bytes is too long")]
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
    pub fn feed(&mut self, chunk: &[u8]) -> Result<(), SnapshotError> {
        if chunk.len() > CHUNK_BYTES + 2 * ENTRY_BYTES_MAX {
            return Err(SnapshotError::TooLong { bytes: chunk.len() });
        }
        let mut decoder = Decoder::new(chunk);
        while decoder.position() < chunk.len() {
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
                if !whole || decoder.position() != chunk.len() {
                    return Err(SnapshotError::NotWhole);
                }
                return Ok(());
            }
            self.take(section, &mut decoder).map_err(unknown)?;
            let read = chunk.get(start..decoder.position()).unwrap_or_default();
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
            section::RETIRED_F_CNTS => {
                let (key, f_cnts): ((DevEui, DevAddr), RetiredFCnts) = decoder.decode()?;
                state.retired.insert(key, f_cnts);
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
            index.device_changed(device.dev_eui, None, Some(IndexedFields::of(device)));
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
            place: SnapshotPosition::Header,
            hasher: Sha256::new(),
            chunk_bytes: CHUNK_BYTES,
        }
    }

    /// The SHA-256 hash of the encoded state. Two nodes that have applied the same log entries
    /// compute the same hash. This method encodes the whole state, which takes about 0.1 s for
    /// 100,000 devices. Hash a clone of the state, so that the node can keep applying log entries
    /// in the meantime.
    #[must_use]
    pub fn state_hash(&self) -> [u8; 32] {
        let mut reader = self.snapshot();
        while reader.next_chunk().is_some() {}
        reader.hasher.finalize().into()
    }
}
