//! The records that a node keeps on its own disk: used downlink frame counters, air time, and the
//! uplinks, joins and downlinks that the cluster has not committed yet.

use bytes::Bytes;
use clock::{Now, WallTime};
use lorawan::{DevEui, JoinNonce};
use mac::{
    AcceptUplink, AirtimeReport, BufferWrite, CounterKind, FCntWrite, FrameId, LocalQueue, NodeId,
    Overflow, PersistedFCnt, QueueKey, SessionEpoch,
};
use planted_bugs::Bug;
use store::Id;
use store::model::LocalJoin;

use super::airtime::{self, AIRTIME};
use super::inbox::{self, Content, INBOX};
use super::local_joins;
use super::local_sessions::{JoinId, id_of};
use crate::context::Context;
use crate::effect::Effect;
use crate::input::Token;
use crate::peers::PeerMessage;

/// Key prefix of the storage records that track which downlink frame counters have been used.
const USED: &[u8] = b"fcnt-down:";
/// The node buffers uplinks on disk until the cluster can commit them. The storage key of each
/// buffered uplink starts with this prefix. This prefix is followed by the cluster ID and the
/// uplink's `FrameId`. A node loads only the records with its current cluster ID. After a move to
/// another cluster, the node's old buffered uplinks stay on disk under the old cluster ID. The node
/// loads these uplinks again if it rejoins the old cluster.
pub const BUFFERED: &[u8] = b"held:";
/// Follows the cluster ID in the key of a local join. Such a key is shorter than an uplink's. It
/// has the same prefix, so that the join goes wherever the uplinks of its session go.
const JOIN: &[u8] = b"join";
/// Like [`JOIN`], for a local queue.
const QUEUE: &[u8] = b"down";
/// Like [`JOIN`], for a page of the inbox with verified frames.
const PAGE: &[u8] = b"page";
/// Key prefix of the highest JoinNonce that the node has used for a device in its own lane.
const JOIN_NONCE: &[u8] = b"join-nonce:";
/// Format version of the storage records that a node writes for itself.
pub(super) const FORMAT: u8 = 1;

/// Writes the records, and reads them at boot.
#[derive(Debug, Default)]
pub(crate) struct LocalRecords {
    /// The ID of this node's cluster, which is part of the storage key of each buffered uplink. A
    /// joining node might have to buffer uplinks before it has received the replicated state. The
    /// node therefore keeps its own copy of the cluster ID.
    cluster: Id,
    /// The sessions of local joins for which the disk had used frame counters at boot.
    counted: Vec<(JoinId, CounterKind)>,
}

impl LocalRecords {
    pub(crate) fn restore(
        &mut self,
        cx: &mut Context,
        now: Now,
        cluster: Id,
        records: impl IntoIterator<Item = (Bytes, Bytes)>,
    ) -> usize {
        self.cluster = cluster;
        cx.inbox.set_cluster(cluster);
        let (mut used, mut used_a) = (Vec::new(), Vec::new());
        let mut airtime = Vec::new();
        let mut unknown = 0;
        for (key, value) in records {
            match read(&key, &value) {
                LocalRecord::Used(dev_eui, f_cnts) => used.push((dev_eui, f_cnts)),
                LocalRecord::UsedA(..) if planted_bugs::planted(Bug::AFCntNotRestored) => {}
                LocalRecord::UsedA(dev_eui, f_cnts) => used_a.push((dev_eui, f_cnts)),
                LocalRecord::Queue(queue) => {
                    cx.local_sessions.queues.note_own(&queue);
                    cx.mac.put_local_queue(now.instant, *queue);
                }
                LocalRecord::Join(_) if planted_bugs::planted(Bug::LocalJoinNotRestored) => {}
                LocalRecord::Join(local) => cx.local_sessions.insert(&cx.state, *local),
                LocalRecord::JoinNonce(dev_eui, last) => {
                    cx.local_sessions.note_nonce(dev_eui, last);
                }
                LocalRecord::Frame(keeper, frame) => {
                    cx.mac.restore_buffered(now.instant, keeper, frame)
                }
                LocalRecord::Page => cx.inbox.restore(&key, &value),
                LocalRecord::Airtime(at, report) => airtime.push((at, report)),
                LocalRecord::Nothing => {}
                LocalRecord::Unknown => unknown += 1,
            }
        }
        for (all, kind) in [(&used, CounterKind::Network), (&used_a, CounterKind::Application)] {
            let local = all.iter().filter(|(_, one)| one.session_epoch.is_local());
            self.counted.extend(local.map(|(dev_eui, one)| ((*dev_eui, one.session_epoch), kind)));
        }
        cx.mac.restore_a_f_cnt(used_a);
        cx.mac.restore_f_cnt(used);
        airtime::restore(cx, now, airtime);
        unknown
    }

    /// Returns whether all uplinks among the records are on disk or in the log.
    pub(crate) fn keep_copies(
        &self,
        cx: &mut Context,
        now: Now,
        records: impl Iterator<Item = (Bytes, Bytes)>,
    ) -> bool {
        let mut are_stored = true;
        for (key, value) in records {
            if let LocalRecord::Join(local) = read(&key, &value) {
                local_joins::handle_shared(cx, self, now, *local);
            }
            for (keeper, frame) in frames_in(&key, &value) {
                are_stored &= accepted_name(cx, &frame).is_some()
                    || cx.mac.handle_replica(now, keeper.unwrap_or(cx.node), frame).is_some();
            }
        }
        are_stored
    }

    fn key_of(&self, name: &FrameId) -> Vec<u8> {
        [BUFFERED, &self.cluster.0, &name.to_bytes()].concat()
    }

    /// Writes an uncommitted uplink to disk. If `write.replica` is set, this method also sends a
    /// backup copy of the uplink to that node.
    pub(crate) fn buffer_uplink(&self, cx: &mut Context, write: &BufferWrite) {
        let BufferWrite { id: name, frame, primary: keeper, replica: second, token } = write;
        let value = [&[FORMAT][..], &keeper.0.to_be_bytes(), frame].concat();
        let key = self.key_of(name);
        let token = Token::Buffer(*token);
        cx.effects.push_back(Effect::PersistRecord { token, key, value });
        if let Some(second) = second {
            // The copy is of no use without the join, whose first message may have been lost.
            local_joins::share(cx, *second, (name.dev_eui, name.session_epoch));
            cx.peers.send(*second, PeerMessage::BufferUplink { frame: frame.to_vec() });
        }
    }

    fn join_key(&self, (dev_eui, epoch): JoinId) -> Vec<u8> {
        [BUFFERED, &self.cluster.0, JOIN, &dev_eui.to_be_bytes(), &epoch.0.to_be_bytes()].concat()
    }

    /// Writes a local join to disk, and its JoinNonce if this node has just chosen that.
    pub(crate) fn buffer_join(&self, cx: &mut Context, local: &LocalJoin) {
        let (dev_eui, epoch) = id_of(local);
        let nonce = local.join.expected_join_nonce;
        if local.join.owner == cx.node && cx.local_sessions.note_nonce(dev_eui, nonce) {
            let (key, value) = ([JOIN_NONCE, &dev_eui.to_be_bytes()].concat(), encode(&nonce));
            cx.effects.push_back(Effect::PersistRecord { token: Token::Unawaited, key, value });
        }
        let (token, key) = (Token::Join(dev_eui, epoch), self.join_key((dev_eui, epoch)));
        cx.effects.push_back(Effect::PersistRecord { token, key, value: encode(local) });
    }

    fn queue_key(&self, (dev_eui, number): QueueKey) -> Vec<u8> {
        [BUFFERED, &self.cluster.0, QUEUE, &dev_eui.to_be_bytes(), &number.to_be_bytes()].concat()
    }

    /// Writes a local queue as it is now, and tells the peers.
    pub(crate) fn persist_queue(&self, cx: &mut Context, key: QueueKey, token: Token) {
        if let Some(queue) = cx.mac.local_queues().get(key) {
            let (value, summary) = (encode(queue), cx.local_sessions.queues.note_own(queue));
            cx.peers.broadcast(&PeerMessage::LocalQueues(vec![summary]));
            cx.effects.push_back(Effect::PersistRecord { token, key: self.queue_key(key), value });
        }
    }

    pub(crate) fn forget_queue(&self, cx: &mut Context, key: QueueKey) {
        cx.effects.push_back(Effect::DeleteRecord { key: self.queue_key(key) });
    }

    pub(crate) fn forget_join(&self, cx: &mut Context, id: JoinId) {
        cx.effects.push_back(Effect::DeleteRecord { key: self.join_key(id) });
    }

    /// Deletes the used frame counters of the local joins whose sessions are over. Call this when
    /// the node has caught up with the log after its boot.
    pub(crate) fn forget_ended_sessions(&mut self, cx: &mut Context) {
        for ((dev_eui, epoch), kind) in core::mem::take(&mut self.counted) {
            let is_over = cx.state.device(dev_eui).is_none_or(|device| {
                device.sessions.has_local_join(epoch)
                    && device.sessions.iter().all(|one| one.epoch != epoch)
            });
            if is_over {
                let key = used_key(dev_eui, epoch, kind);
                cx.effects.push_back(Effect::DeleteRecord { key });
            }
        }
    }

    /// Moves what the buffer has no room for into the inbox.
    pub(crate) fn move_overflow(&self, cx: &mut Context, now: Now) {
        if cx.disk_full || !cx.inbox.takes_overflow() {
            return;
        }
        for Overflow { id, primary, frame } in cx.mac.take_overflow() {
            planted_bugs::sometimes("buffer-made-room");
            if primary == cx.node && !planted_bugs::planted(Bug::OverflowDropped) {
                cx.inbox.put_overflow(now, frame, self.key_of(&id));
            } else {
                self.forget(cx, &id);
            }
        }
    }

    pub(crate) fn forget(&self, cx: &mut Context, name: &FrameId) {
        let key = self.key_of(name);
        cx.effects.push_back(Effect::DeleteRecord { key });
    }
}

pub(super) fn overflow_prefix(cluster: Id) -> Vec<u8> {
    [BUFFERED, &cluster.0, PAGE].concat()
}

pub(crate) fn prefixes(cluster: Id) -> [Vec<u8>; 5] {
    let buffered = [BUFFERED, &cluster.0].concat();
    [USED.to_vec(), JOIN_NONCE.to_vec(), AIRTIME.to_vec(), buffered, INBOX.to_vec()]
}

/// Writes a device's next unused downlink frame counter to disk. The counter comes from a range
/// that is reserved for this node. Each of a device's downlink frame counters is stored in a
/// separate record.
pub(crate) fn persist_f_cnt(cx: &mut Context, write: &FCntWrite) {
    let key = used_key(write.dev_eui, write.session_epoch, write.counter);
    let mut value = vec![FORMAT];
    for number in [write.session_epoch.0, write.owner_epoch, write.next_unused] {
        value.extend_from_slice(&number.to_le_bytes());
    }
    let token = Token::Mac(write.token);
    cx.effects.push_back(Effect::PersistRecord { token, key, value });
}

/// The sessions of a device share one record, but that of a local join has its own.
fn used_key(dev_eui: DevEui, epoch: SessionEpoch, counter: CounterKind) -> Vec<u8> {
    let mut key = [USED, &dev_eui.to_be_bytes()].concat();
    if epoch.is_local() {
        key.extend(epoch.0.to_be_bytes());
    }
    key.push(match counter {
        CounterKind::Network => b'n',
        CounterKind::Application => b'a',
    });
    key
}

pub(super) fn encode(record: &impl minicbor::Encode<()>) -> Vec<u8> {
    let mut value = vec![FORMAT];
    minicbor::encode(record, &mut value).expect("writing to a vector cannot fail");
    value
}

/// Called when an uncommitted uplink has been written to disk.
pub(crate) fn handle_buffered(cx: &mut Context, now: Now, token: u64) {
    if let Some((name, keeper)) = cx.mac.handle_buffered(now, token)
        && keeper != cx.node
    {
        cx.peers.send(keeper, PeerMessage::UplinkBuffered { name: name.to_bytes().to_vec() });
    }
}

/// Stores a backup copy of an uncommitted uplink at another node's request. The requesting node
/// might be behind on the Raft log, and unaware that the uplink is already committed. If the
/// uplink is already committed, this node reports success without storing a copy.
pub(crate) fn handle_buffer_request(cx: &mut Context, now: Now, from: NodeId, frame: Bytes) {
    if cx.state.is_in_memory(cx.node) {
        // The other node does not know yet that this one has no disk.
        return;
    }
    let accepted = accepted_name(cx, &frame);
    if let Some(name) = accepted.or_else(|| cx.mac.handle_replica(now, from, frame)) {
        cx.peers.send(from, PeerMessage::UplinkBuffered { name: name.to_bytes().to_vec() });
    }
}

/// Decodes an uplink, and checks whether it is the latest uplink that the cluster has committed
/// for its device session. Returns the uplink's identifier if the check succeeds, and `None`
/// otherwise.
fn accepted_name(cx: &Context, frame: &[u8]) -> Option<FrameId> {
    let accept: AcceptUplink = minicbor::decode(frame).ok()?;
    is_last_committed(cx, &accept).then(|| FrameId::of(&accept))
}

pub(crate) fn is_last_committed(cx: &Context, accept: &AcceptUplink) -> bool {
    let Some(device) = cx.state.device(accept.dev_eui) else { return false };
    let session = device.sessions.get(accept.session_epoch);
    let last = session.map(|session| (session.uplink.last, session.uplink.digest));
    last == Some((Some(accept.f_cnt), Some(accept.digest)))
}

/// The decoded form of one record that the node reads from its disk at boot.
#[derive(Debug, PartialEq, Eq)]
enum LocalRecord {
    /// Records which of a device's downlink frame counters have been used.
    Used(DevEui, PersistedFCnt),
    /// The same for AFCntDown.
    UsedA(DevEui, PersistedFCnt),
    /// Downlinks that were taken without a quorum.
    Queue(Box<LocalQueue>),
    /// An uplink that was buffered on disk. Two nodes can each hold a copy of the same uplink. The
    /// `NodeId` identifies the node that is primarily responsible for proposing the uplink.
    Frame(NodeId, Bytes),
    /// A page of the inbox.
    Page,
    /// A join that was answered without a quorum.
    Join(Box<LocalJoin>),
    /// The highest JoinNonce that this node has chosen for a device.
    JoinNonce(DevEui, JoinNonce),
    /// The air time of a gateway in a sub-band, and when it was written.
    Airtime(WallTime, AirtimeReport),
    /// The record is unusable, for example because it is truncated, so the node ignores it.
    Nothing,
    /// A record that was written by a newer version of Tern.
    Unknown,
}

fn read(key: &[u8], value: &Bytes) -> LocalRecord {
    if value.first() != Some(&FORMAT) {
        return LocalRecord::Unknown;
    }
    if let Some(device) = key.strip_prefix(USED) {
        return match (used_of(device, value), device.last()) {
            (Some((id, used)), Some(b'n')) => LocalRecord::Used(id, used),
            (Some((id, used)), Some(b'a')) => LocalRecord::UsedA(id, used),
            _ => LocalRecord::Nothing,
        };
    }
    let is_beside_uplinks = |kind| {
        after_cluster(key).is_some_and(|rest| rest.starts_with(kind) && rest.len() < FrameId::LEN)
    };
    if key.starts_with(INBOX) || is_beside_uplinks(PAGE) {
        return LocalRecord::Page;
    }
    if key.starts_with(AIRTIME) {
        let record = minicbor::decode(&value[1..]);
        return record
            .map_or(LocalRecord::Nothing, |(at, report)| LocalRecord::Airtime(at, report));
    }
    if let Some(dev_eui) = key.strip_prefix(JOIN_NONCE).and_then(<[u8]>::first_chunk) {
        let record = |last| LocalRecord::JoinNonce(DevEui::from_be_bytes(*dev_eui), last);
        return minicbor::decode(&value[1..]).map_or(LocalRecord::Nothing, record);
    }
    if is_beside_uplinks(JOIN) {
        return minicbor::decode(&value[1..]).map_or(LocalRecord::Nothing, LocalRecord::Join);
    }
    if is_beside_uplinks(QUEUE) {
        return minicbor::decode(&value[1..]).map_or(LocalRecord::Nothing, LocalRecord::Queue);
    }
    match value.get(1..9) {
        Some(keeper) if key.starts_with(BUFFERED) && value.len() > 9 => {
            let keeper = keeper.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
            LocalRecord::Frame(NodeId(keeper), value.slice(9..))
        }
        Some(_) | None => LocalRecord::Nothing,
    }
}

/// Returns the encoded uplinks in a record. Those of the buffer come with the node that proposes
/// them; the others have overflowed into the inbox.
fn frames_in(key: &[u8], value: &Bytes) -> Vec<(Option<NodeId>, Bytes)> {
    let verified = |entry: inbox::Entry| {
        if let Content::Verified(frame) = entry.content { Some((None, frame)) } else { None }
    };
    let record = read(key, value);
    if let LocalRecord::Frame(keeper, frame) = record {
        return vec![(Some(keeper), frame)];
    }
    let page = (record == LocalRecord::Page).then(|| inbox::entries(value));
    page.into_iter().flatten().filter_map(verified).collect()
}

/// Decodes the verified uplinks in a record of the node's storage. Those of the buffer come with
/// the node that proposes them.
pub fn buffered_uplinks(
    key: &[u8],
    value: &Bytes,
) -> impl Iterator<Item = (Option<NodeId>, AcceptUplink)> + use<> {
    let frames = frames_in(key, value).into_iter();
    frames.filter_map(|(keeper, frame)| Some((keeper, minicbor::decode(&frame).ok()?)))
}

/// Decodes a record of the node's storage, if it is a join that was answered without a quorum.
#[must_use]
pub fn buffered_join(key: &[u8], value: &Bytes) -> Option<Box<LocalJoin>> {
    let LocalRecord::Join(local) = read(key, value) else { return None };
    Some(local)
}

/// Decodes a record of the node's storage, if it has downlinks that were taken without a quorum.
#[must_use]
pub fn buffered_queue(key: &[u8], value: &Bytes) -> Option<Box<LocalQueue>> {
    let LocalRecord::Queue(queue) = read(key, value) else { return None };
    Some(queue)
}

/// Extracts the identifier of a buffered uplink from its storage key. Returns `None` if the key
/// belongs to another kind of record.
#[must_use]
pub fn buffered_name(key: &[u8]) -> Option<FrameId> {
    FrameId::from_bytes(after_cluster(key)?)
}

fn after_cluster(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(BUFFERED)?.get(size_of::<Id>()..)
}

/// Decodes a storage record that holds a device's next unused downlink frame counter.
///
/// * `device`: the storage key without its prefix. See [`used_key`].
fn used_of(device: &[u8], value: &[u8]) -> Option<(DevEui, PersistedFCnt)> {
    let dev_eui = DevEui::from_be_bytes(*device.first_chunk()?);
    let number = |at: usize| {
        let bytes = value.get(at..at + 4)?.try_into().ok()?;
        Some(u32::from_le_bytes(bytes))
    };
    let (session_epoch, owner_epoch) = (SessionEpoch(number(1)?), number(5)?);
    Some((dev_eui, PersistedFCnt { session_epoch, owner_epoch, next_unused: number(9)? }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disk_gives_back_used_f_cnts_and_uplinks_and_says_what_is_newer() {
        let device = [[7; 8].to_vec(), b"n".to_vec()].concat();
        let used_key = [USED, &device].concat();
        let value = |bytes: &[u8]| Bytes::copy_from_slice(bytes);
        let f_cnts = [&[FORMAT][..], &[3, 0, 0, 0], &[2, 0, 0, 0], &[9, 1, 0, 0]].concat();
        let used =
            PersistedFCnt { session_epoch: SessionEpoch(3), owner_epoch: 2, next_unused: 265 };
        let wanted = LocalRecord::Used(DevEui::from_be_bytes([7; 8]), used);
        assert_eq!(read(&used_key, &value(&f_cnts)), wanted);
        let buffered = [&[FORMAT][..], &[0, 0, 0, 0, 0, 0, 4, 1], b"frame"].concat();
        let frame = LocalRecord::Frame(NodeId(1_025), Bytes::from_static(b"frame"));
        assert_eq!(read(BUFFERED, &value(&buffered)), frame);
        for short in [&f_cnts[..12], &f_cnts[..1]] {
            assert_eq!(read(&used_key, &value(short)), LocalRecord::Nothing);
        }
        assert_eq!(read(BUFFERED, &value(&buffered[..9])), LocalRecord::Nothing);
        for key in [&used_key[..], BUFFERED] {
            assert_eq!(read(key, &value(&[FORMAT + 1, 0])), LocalRecord::Unknown);
            assert_eq!(read(key, &value(&[])), LocalRecord::Unknown);
        }
    }
}
