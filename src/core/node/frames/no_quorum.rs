//! Lets a node continue to operate when the cluster has no quorum. The node buffers uplinks on disk
//! while the cluster cannot commit them. A node that boots during a network partition starts
//! serving without a leader.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use lorawan::DevEui;
use mac::{
    AcceptUplink, AirtimeReport, BufferWrite, CounterKind, FCntWrite, FrameId, NodeId,
    PersistedFCnt, SessionEpoch,
};
use reports::{BufferedUplinks, ClusterInfo};
use store::{Feature, Id};

use super::airtime::AIRTIME;
use crate::effect::Effect;
use crate::input::Token;
use crate::machine::{Node, Phase};
use crate::membership::proposals::Housekeeping;
use crate::peers::PeerMessage;

/// How long a booting node waits for a Raft leader before it starts serving without one.
const ALONE_AFTER: Duration = Duration::from_secs(4);
/// How long a node goes without a leader before it logs the loss of its majority. An election after
/// a leader's failure takes up to 1.5 s.
const WARN_AFTER: Duration = Duration::from_secs(2);
/// Interval between a node's reports to the cluster. Each report says that the node has no uplinks
/// left waiting to be committed. A node skips the report if the cluster has committed no uplinks
/// since the previous report.
const SETTLE_EVERY: Duration = Duration::from_secs(60);
/// Key prefix of the storage records that track which downlink frame counters have been used.
const USED: &[u8] = b"fcnt-down:";
/// The node buffers uplinks on disk until the cluster can commit them. The storage key of each
/// buffered uplink starts with this prefix. This prefix is followed by the cluster ID and the
/// uplink's `FrameId`. A node loads only the records with its current cluster ID. After a move to
/// another cluster, the node's old buffered uplinks stay on disk under the old cluster ID. The node
/// loads these uplinks again if it rejoins the old cluster.
pub const BUFFERED: &[u8] = b"held:";
/// Format version of the storage records that a node writes for itself.
pub(super) const FORMAT: u8 = 1;

/// The state that a node needs to boot and run without a quorum. This struct also tracks when the
/// node should next tell the cluster that all its uplinks are committed.
#[derive(Debug, Default)]
pub(crate) struct QuorumLoss {
    /// Whether the cluster has committed the log entry that records this node's current boot.
    pub(crate) has_reported: bool,
    /// The time at which a booting node stops waiting for a Raft leader and starts serving anyway.
    alone_at: Option<Instant>,
    /// The time at which a serving node without a leader logs the loss of its majority.
    warn_at: Option<Instant>,
    /// Whether the node has logged the loss of its majority, and not yet its return.
    has_warned: bool,
    /// The time of the next check for uncommitted uplinks. If the check finds none, the node
    /// notifies the cluster.
    settle_at: Option<Instant>,
    /// Index of the last Raft log entry that contained an uplink.
    last_uplink: u64,
    /// The time at which this node was left without a Raft leader, or `None` while there is a
    /// leader.
    since: Option<WallTime>,
    /// The ID of this node's cluster, which is part of the storage key of each buffered uplink. A
    /// joining node might have to buffer uplinks before it has received the replicated state. The
    /// node therefore keeps its own copy of the cluster ID.
    cluster: Id,
}

impl QuorumLoss {
    pub(crate) fn handle_leader(&mut self, now: Now, has_leader: bool) {
        let waits = !has_leader && !self.has_reported;
        self.alone_at = waits.then(|| self.alone_at.unwrap_or(now.instant + ALONE_AFTER));
        let is_new = !has_leader && self.has_reported && !self.has_warned;
        self.warn_at = is_new.then(|| self.warn_at.unwrap_or(now.instant + WARN_AFTER));
        if has_leader && core::mem::take(&mut self.has_warned) {
            tracing::info!("the majority of the cluster is back");
        }
        self.since = (!has_leader).then(|| self.since.unwrap_or(now.wall));
    }

    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        let alone = self.alone_at.map(|at| (at, "start without a leader"));
        let settle = self.settle_at.map(|at| (at, "report about frames"));
        let warn = self.warn_at.map(|at| (at, "loss of the majority"));
        alone.into_iter().chain(settle).chain(warn).min()
    }

    /// Records that the Raft log entry at `index` contained an uplink.
    pub(crate) fn note_frame(&mut self, now: Instant, index: u64) {
        self.last_uplink = index;
        self.settle_at.get_or_insert(now + SETTLE_EVERY);
    }
}

impl Node {
    /// Returns the key prefixes to load from storage at boot. The caller must load every record
    /// under these key prefixes, and pass the records to [`Self::restore_local_records`].
    pub fn local_record_prefixes(cluster: Id) -> [Vec<u8>; 3] {
        [USED.to_vec(), AIRTIME.to_vec(), [BUFFERED, &cluster.0].concat()]
    }

    /// Restores the state that the node saved to disk before this boot. The saved state contains
    /// the uncommitted uplinks, the downlink frame counters that the node has used, and the air
    /// time of gateways.
    ///
    /// * `cluster`: the cluster to which this node belongs.
    /// * Returns the number of records that only a newer version of Tern can read. Records from a
    ///   newer version are left untouched on disk.
    pub fn restore_local_records(
        &mut self,
        now: Now,
        cluster: Id,
        records: impl IntoIterator<Item = (Bytes, Bytes)>,
    ) -> usize {
        self.quorum_loss.cluster = cluster;
        let mut used = BTreeMap::new();
        let mut airtime = Vec::new();
        let mut unknown = 0;
        for (key, value) in records {
            match read(&key, &value) {
                LocalRecord::Used(dev_eui, f_cnts) => drop(used.insert(dev_eui, f_cnts)),
                LocalRecord::Frame(keeper, frame) => {
                    self.mac.restore_buffered(now.instant, keeper, frame)
                }
                LocalRecord::Airtime(at, report) => airtime.push((at, report)),
                LocalRecord::Nothing => {}
                LocalRecord::Unknown => unknown += 1,
            }
        }
        self.mac.restore_f_cnt(used);
        self.restore_airtime(now, airtime);
        unknown
    }

    /// Writes a device's next unused downlink frame counter to disk. The counter comes from a range
    /// that is reserved for this node. Each of a device's downlink frame counters is stored in a
    /// separate record.
    pub(crate) fn persist(&mut self, write: &FCntWrite) {
        let mut key = [USED, &write.dev_eui.to_be_bytes()].concat();
        key.push(match write.counter {
            CounterKind::Network => b'n',
            CounterKind::Application => b'a',
        });
        let mut value = vec![FORMAT];
        for number in [write.session_epoch.0, write.owner_epoch, write.next_unused] {
            value.extend_from_slice(&number.to_le_bytes());
        }
        let token = Token::Mac(write.token);
        self.effects.push_back(Effect::PersistRecord { token, key, value });
    }

    fn key_of(&self, name: &FrameId) -> Vec<u8> {
        [BUFFERED, &self.quorum_loss.cluster.0, &name.to_bytes()].concat()
    }

    /// Writes an uncommitted uplink to disk. If `write.second` is set, this method also sends a
    /// backup copy of the uplink to that node.
    pub(crate) fn buffer_uplink(&mut self, write: &BufferWrite) {
        let BufferWrite { id: name, frame, primary: keeper, replica: second, token } = write;
        let value = [&[FORMAT][..], &keeper.0.to_be_bytes(), frame].concat();
        let (key, token) = (self.key_of(name), Token::Buffer(*token));
        self.effects.push_back(Effect::PersistRecord { token, key, value });
        if let Some(second) = second {
            self.peers.send(*second, PeerMessage::BufferUplink { frame: frame.to_vec() });
        }
    }

    pub(crate) fn forget(&mut self, name: &FrameId) {
        let key = self.key_of(name);
        self.effects.push_back(Effect::DeleteRecord { key });
    }

    /// Called when an uncommitted uplink has been written to disk.
    pub(crate) fn handle_buffered(&mut self, now: Now, token: u64) {
        if let Some((name, keeper)) = self.mac.handle_buffered(now, token)
            && keeper != self.node
        {
            self.peers.send(keeper, PeerMessage::UplinkBuffered { name: name.to_bytes().to_vec() });
        }
    }

    /// Stores a backup copy of an uncommitted uplink at another node's request. The requesting node
    /// might be behind on the Raft log, and unaware that the uplink is already committed. If the
    /// uplink is already committed, this node reports success without storing a copy.
    pub(crate) fn handle_buffer_request(&mut self, now: Now, from: NodeId, frame: Bytes) {
        if self.state.is_in_memory(self.node) {
            // The other node does not know yet that this one has no disk.
            return;
        }
        let accepted = self.accepted_name(&frame);
        if let Some(name) = accepted.or_else(|| self.mac.handle_replica(now, from, frame)) {
            self.peers.send(from, PeerMessage::UplinkBuffered { name: name.to_bytes().to_vec() });
        }
    }

    /// Decodes an uplink, and checks whether it is the latest uplink that the cluster has committed
    /// for its device session. Returns the uplink's identifier if the check succeeds, and `None`
    /// otherwise.
    fn accepted_name(&self, frame: &[u8]) -> Option<FrameId> {
        let accept: AcceptUplink = minicbor::decode(frame).ok()?;
        let device = self.state.device(accept.dev_eui)?;
        let session = device.sessions().find(|session| session.epoch == accept.session_epoch)?;
        let last = (session.uplink.last, session.uplink.digest);
        (last == (Some(accept.f_cnt), Some(accept.digest))).then(|| FrameId::of(&accept))
    }

    /// Handles this module's expired timers.
    pub(crate) fn handle_quorum_timeout(&mut self, now: Now) {
        if self.quorum_loss.alone_at.take_if(|at| *at <= now.instant).is_some() {
            self.start_alone(now);
        }
        if self.quorum_loss.warn_at.take_if(|at| *at <= now.instant).is_some() {
            self.warn_of_lost_majority();
        }
        if self.quorum_loss.settle_at.take_if(|at| *at <= now.instant).is_some() {
            self.report_settled(now);
        }
    }

    /// Completes a cluster status response with this node's local information. The method adds
    /// statistics on buffered uplinks, and the time at which the node lost the quorum.
    pub fn complete_cluster_info(&self, mut info: ClusterInfo) -> ClusterInfo {
        let stats = self.mac.buffer_stats();
        let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        info.kept = BufferedUplinks {
            frames: number(stats.frames),
            acknowledged: number(stats.acked),
            since: stats.since,
            dropped: stats.dropped,
        };
        if stats.dropped > 0 {
            info.advice.push(format!(
                "{} frames were lost since the start of this node, because storage.hold \
                         was full: raise it",
                stats.dropped
            ));
        }
        info.no_quorum_since = self.quorum_loss.since.filter(|_| !info.quorum);
        if !info.quorum {
            let waits = match stats.frames {
                0 => "no frame waits yet".to_owned(),
                1 => "1 frame waits".to_owned(),
                many => format!("{many} frames wait"),
            };
            info.advice.push(format!(
                "this node still takes frames, acknowledges them with its reserved frame \
                         counters and buffers them: {waits}; they become events when the majority \
                         is back"
            ));
        }
        info
    }

    /// Ends the wait for a Raft leader at boot, and starts serving without a leader.
    fn start_alone(&mut self, now: Now) {
        if self.phase != Phase::Starting {
            return;
        }
        if !self.state.member(self.node).is_some_and(store::Member::is_live) {
            // The node might still be replaying its Raft log, so check again later.
            self.quorum_loss.alone_at = Some(now.instant + ALONE_AFTER);
            return;
        }
        self.warn_of_lost_majority();
        self.serve();
    }

    fn warn_of_lost_majority(&mut self) {
        self.quorum_loss.has_warned = true;
        let others = self.state.live_members().filter(|(id, _)| *id != self.node);
        let missing = others.filter(|(id, _)| !self.peers.is_connected(*id));
        let missing: Vec<&str> = missing.map(|(_, member)| &*member.identity.name).collect();
        tracing::warn!(
            unreachable = missing.join(","),
            "no majority of the cluster answers: this node takes frames, acknowledges them with \
             its reserved frame counters, and buffers them until the others are back"
        );
    }

    /// Reports to the cluster that this node has no uncommitted uplinks left. The replicated state
    /// remembers gaps in each device's uplink frame counters, so that it can accept late uplinks.
    /// After every node has reported that all its uplinks are committed, no late uplink can arrive.
    /// The cluster can then forget the gaps in the frame counters.
    fn report_settled(&mut self, now: Now) {
        let index = self.state.applied_index();
        let reported = self.state.member(self.node).and_then(|member| member.settled);
        if !self.state.supports(Feature::LateUplinks)
            || reported >= Some(self.quorum_loss.last_uplink)
        {
            return;
        }
        if self.quorum && self.mac.is_settled() {
            self.start_housekeeping(Housekeeping::Settled(index));
        } else {
            self.quorum_loss.settle_at = Some(now.instant + SETTLE_EVERY / 10);
        }
    }
}

/// The decoded form of one record that the node reads from its disk at boot.
#[derive(Debug, PartialEq, Eq)]
enum LocalRecord {
    /// Records which of a device's downlink frame counters have been used.
    Used(DevEui, PersistedFCnt),
    /// An uplink that was buffered on disk. Two nodes can each hold a copy of the same uplink. The
    /// `NodeId` identifies the node that is primarily responsible for proposing the uplink.
    Frame(NodeId, Bytes),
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
        return used_of(device, value)
            .map_or(LocalRecord::Nothing, |(id, used)| LocalRecord::Used(id, used));
    }
    if key.starts_with(AIRTIME) {
        let record = minicbor::decode(&value[1..]);
        return record
            .map_or(LocalRecord::Nothing, |(at, report)| LocalRecord::Airtime(at, report));
    }
    match value.get(1..9) {
        Some(keeper) if key.starts_with(BUFFERED) && value.len() > 9 => {
            let keeper = keeper.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
            LocalRecord::Frame(NodeId(keeper), value.slice(9..))
        }
        Some(_) | None => LocalRecord::Nothing,
    }
}

/// Decodes an uncommitted uplink that was buffered on disk.
///
/// * `key` and `value`: a key-value record from the node's local storage.
/// * Returns the uplink, and the ID of the node that should propose it to the cluster. Any other
///   node holds only a backup copy of the uplink, and proposes the uplink only if the responsible
///   node fails to do so. Returns `None` if the record is not a buffered uplink.
#[must_use]
pub fn buffered_uplink(key: &[u8], value: &Bytes) -> Option<(NodeId, AcceptUplink)> {
    let LocalRecord::Frame(keeper, frame) = read(key, value) else { return None };
    Some((keeper, minicbor::decode(&frame).ok()?))
}

/// Extracts the identifier of a buffered uplink from its storage key. Returns `None` if the key
/// belongs to another kind of record.
#[must_use]
pub fn buffered_name(key: &[u8]) -> Option<FrameId> {
    FrameId::from_bytes(key.strip_prefix(BUFFERED)?.get(size_of::<Id>()..)?)
}

/// Decodes a storage record that holds a device's next unused downlink frame counter. This function
/// restores only the network downlink counter. The function returns `None` if the storage record is
/// for AFCntDown, the LoRaWAN 1.1 application downlink counter.
///
/// * `device`: the storage key without its prefix. The `device` bytes are the DevEUI followed by
///   one letter: `n` for NFCntDown or `a` for AFCntDown.
fn used_of(device: &[u8], value: &[u8]) -> Option<(DevEui, PersistedFCnt)> {
    let dev_eui = device.strip_suffix(b"n")?.try_into().ok().map(DevEui::from_be_bytes)?;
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
