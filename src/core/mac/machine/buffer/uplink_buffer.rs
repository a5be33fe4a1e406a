//! A buffer for uplinks that the cluster could not commit in time. The node also writes each
//! buffered uplink to disk. When the cluster regains a quorum, the node submits the uplink to the
//! Raft log again.
//!
//! This module only stores and indexes the buffered uplinks. The logic that buffers, acknowledges
//! and retries these uplinks is in the `buffering` module.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use clock::{Duration, Instant, WallTime};
use lorawan::DevEui;

use crate::{AcceptUplink, Digest, NodeId, ProposalWindow, RequestId, SessionEpoch};

/// Default of [`crate::MacConfig::buffer_bytes`].
pub const BUFFER_BYTES_DEFAULT: usize = 256 << 20;
/// Approximate memory overhead of each buffered uplink, in bytes, on top of its encoded proposal.
const FRAME_OVERHEAD: usize = 400;
/// The bounds on the number of buffered uplinks that have a Raft proposal in flight. The limit
/// keeps a large backlog from delaying the proposals for newly received uplinks.
const PROPOSED_MIN: usize = 8;
const PROPOSED_MAX: usize = 128;
/// Maximum number of buffered uplinks to scan when choosing the next one to submit to Raft. The
/// scan skips devices that already have a proposal in flight.
const SCANNED_MAX: usize = 256;
/// Upper limit on the reported number of overdue uplinks. An uplink is overdue if it has waited too
/// long for a Raft commit. The node reports the number of overdue uplinks as its backlog.
const BACKLOG_MAX: usize = 1_000;
/// A full buffer frees one in so many parts of its room at once, so that the overflow is written
/// in few records.
const OVERFLOW_PARTS: usize = 4_096;

/// A cluster-wide identifier for a buffered uplink.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FrameId {
    /// The device that sent the frame.
    pub dev_eui: DevEui,
    /// Identifies the device session whose keys verified the frame.
    pub session_epoch: SessionEpoch,
    /// The full 32-bit uplink frame counter.
    pub f_cnt: u32,
    /// Digest that distinguishes the frame from others with the same frame counter.
    pub digest: Digest,
}

impl FrameId {
    /// Length of an encoded `FrameId`, in bytes.
    pub const LEN: usize = 32;

    /// Returns the identifier of the uplink contained in the proposal `accept`.
    #[must_use]
    pub const fn of(accept: &AcceptUplink) -> Self {
        let AcceptUplink { dev_eui, session_epoch, f_cnt, digest, .. } = *accept;
        Self { dev_eui, session_epoch, f_cnt, digest }
    }

    /// Encodes the identifier as bytes. The encoded identifiers sort in the same order as the
    /// `FrameId` values.
    #[must_use]
    pub fn to_bytes(&self) -> [u8; Self::LEN] {
        let mut bytes = [0; Self::LEN];
        bytes[..8].copy_from_slice(&self.dev_eui.to_be_bytes());
        bytes[8..12].copy_from_slice(&self.session_epoch.0.to_be_bytes());
        bytes[12..16].copy_from_slice(&self.f_cnt.to_be_bytes());
        bytes[16..].copy_from_slice(&self.digest.0);
        bytes
    }

    /// Decodes an identifier from bytes. Returns `None` if `bytes` has the wrong length.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let bytes: &[u8; Self::LEN] = bytes.try_into().ok()?;
        let number =
            |at: usize| bytes[at..at + 4].iter().fold(0, |sum, byte| sum << 8 | u32::from(*byte));
        Some(Self {
            dev_eui: DevEui::from_be_bytes(*bytes.first_chunk()?),
            session_epoch: SessionEpoch(number(8)),
            f_cnt: number(12),
            digest: Digest(*bytes.last_chunk()?),
        })
    }
}

/// Whether another node has stored a backup copy of a buffered uplink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaState {
    /// There is no backup copy, because no other node is reachable.
    Unavailable,
    /// Another node has been asked to store a backup copy, but has not confirmed it yet.
    Requested,
    /// Another node has confirmed that it wrote a backup copy of the uplink to disk.
    Stored,
}

/// An uplink that is buffered until the cluster can commit it.
#[derive(Clone, Debug)]
pub(crate) struct BufferedUplink {
    /// The encoded [`AcceptUplink`].
    pub(crate) frame: Bytes,
    pub(crate) received_at: WallTime,
    /// The node with primary responsibility for proposing the uplink to the Raft log. If `primary`
    /// is a peer, this node holds only a backup copy of the uplink.
    pub(crate) primary: NodeId,
    /// This node must not propose the uplink before this time. If this node holds only a backup
    /// copy, the delay gives the primary node time to propose the uplink first.
    pub(crate) due: Instant,
    pub(crate) on_disk: bool,
    pub(crate) replica: ReplicaState,
    /// Whether the device might have received an acknowledgement for this uplink. Such an uplink
    /// never overflows, because the answers to newer ones depend on it.
    pub(crate) acked: bool,
    /// Whether the node has told operators and applications that this uplink is waiting to be
    /// committed.
    pub(crate) announced: bool,
    /// Whether the node marks this uplink as a late arrival (`late`) when it proposes the uplink.
    /// The `late` flag allows the cluster to accept an uplink even after it has accepted newer
    /// ones. If the cluster rejects the uplink because its frame counter is too low, the node
    /// proposes the uplink again, marked as a late arrival. The node also sets the flag after an
    /// outage of several seconds.
    pub(crate) late: bool,
    /// The request ID used to propose this uplink to the Raft log; `None` until the first attempt.
    /// Every retry for this uplink reuses the same request ID, so the cluster processes the
    /// proposal only once.
    pub(crate) request: Option<RequestId>,
    /// Whether a proposal for this uplink is in flight.
    pub(crate) in_flight: bool,
    /// When that proposal was made, unless it was made before the uplink was buffered.
    pub(crate) proposed_at: Option<Instant>,
    /// This node's next unused downlink frame counter at the time when it last proposed this
    /// uplink. The proposal carried this counter in `AcceptUplink::next_f_cnt`.
    pub(crate) next_f_cnt: Option<u32>,
    /// Counts the uplinks as they enter the buffer. It is 0 for those found on disk at boot.
    pub(crate) arrival: u64,
}

impl BufferedUplink {
    /// Creates the buffer entry for an uplink that has not yet been written to disk, acknowledged
    /// or proposed.
    ///
    /// * `frame`: the uplink, encoded as an `AcceptUplink`.
    pub(crate) const fn new(
        received_at: WallTime,
        frame: Bytes,
        primary: NodeId,
        due: Instant,
    ) -> Self {
        Self {
            frame,
            received_at,
            primary,
            due,
            on_disk: false,
            replica: ReplicaState::Unavailable,
            acked: false,
            announced: false,
            late: false,
            request: None,
            in_flight: false,
            proposed_at: None,
            next_f_cnt: None,
            arrival: 0,
        }
    }
}

/// An uplink that has made room in a full buffer. Its record is still on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overflow {
    /// Names that record.
    pub id: FrameId,
    /// The node that proposes it. Any other has only a second copy.
    pub primary: NodeId,
    /// The encoded [`AcceptUplink`].
    pub frame: Bytes,
}

/// The place of an uplink in the buffer. A new uplink goes last, whatever its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BufferPosition(u64, WallTime, FrameId);

/// Statistics about a node's buffered uplinks, for display to operators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BufferStats {
    /// Number of uplinks that are buffered until the cluster can commit them.
    pub frames: usize,
    /// Number of buffered uplinks that might already have been acknowledged to the device.
    pub acked: usize,
    /// Memory used by the buffered uplinks, in bytes.
    pub bytes: usize,
    /// Time at which the oldest buffered uplink was received.
    pub since: Option<WallTime>,
}

/// The buffer of uplinks that this node is holding until the cluster can commit them.
#[derive(Debug)]
pub(crate) struct UplinkBuffer {
    frames: BTreeMap<FrameId, BufferedUplink>,
    /// The buffered uplinks that still need to be proposed or retried, oldest first.
    waiting: BTreeSet<(WallTime, FrameId)>,
    /// The uplinks that can overflow, oldest first: those that are on disk, and not acknowledged.
    movable: BTreeSet<(WallTime, FrameId)>,
    acked: usize,
    /// When the uplinks of each device were received.
    times: BTreeSet<(DevEui, WallTime)>,
    positions: BTreeSet<BufferPosition>,
    last_arrival: u64,
    by_request: BTreeMap<RequestId, FrameId>,
    by_token: BTreeMap<u64, FrameId>,
    /// The devices whose buffered uplink is currently being proposed to Raft.
    busy: BTreeSet<DevEui>,
    pub(crate) window: ProposalWindow<PROPOSED_MIN, PROPOSED_MAX>,
    bytes: usize,
    limit: usize,
    last_token: u64,
    /// Time at which the cluster last became able to commit proposals; `None` while the cluster has
    /// no quorum.
    pub(crate) quorum_since: Option<Instant>,
    /// Time of the node's next attempt to propose buffered uplinks to the Raft log.
    pub(crate) next_scan: Option<Instant>,
}

impl UplinkBuffer {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            frames: BTreeMap::new(),
            waiting: BTreeSet::new(),
            movable: BTreeSet::new(),
            acked: 0,
            times: BTreeSet::new(),
            positions: BTreeSet::new(),
            last_arrival: 0,
            by_request: BTreeMap::new(),
            by_token: BTreeMap::new(),
            busy: BTreeSet::new(),
            window: ProposalWindow::default(),
            bytes: 0,
            limit,
            last_token: 0,
            quorum_since: None,
            next_scan: None,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.bytes > self.limit
    }

    /// Returns whether it is less than half full, and the log keeps up with it if there is one.
    pub(crate) fn has_room(&self) -> bool {
        let keeps_up = self.quorum_since.is_none() || self.frames.len() < BACKLOG_MAX;
        keeps_up && self.bytes <= self.limit / 2
    }

    pub(crate) fn get(&self, id: &FrameId) -> Option<&BufferedUplink> {
        self.frames.get(id)
    }

    pub(crate) fn get_mut(&mut self, id: &FrameId) -> Option<&mut BufferedUplink> {
        self.frames.get_mut(id)
    }

    pub(super) fn after(
        &self,
        position: Option<BufferPosition>,
    ) -> impl Iterator<Item = (BufferPosition, &BufferedUplink)> {
        let from = position.map_or(Bound::Unbounded, Bound::Excluded);
        let later = self.positions.range((from, Bound::Unbounded));
        later.filter_map(|position| Some((*position, self.frames.get(&position.2)?)))
    }

    pub(crate) fn stats(&self) -> BufferStats {
        let in_flight = self.by_request.values().filter_map(|id| self.frames.get(id));
        let in_flight = in_flight.map(|uplink| uplink.received_at);
        BufferStats {
            frames: self.frames.len(),
            acked: self.acked,
            bytes: self.bytes,
            since: self.waiting.first().map(|(at, _)| *at).into_iter().chain(in_flight).min(),
        }
    }

    /// Counts this node's buffered uplinks whose `due` time is at or before `until`. The count is
    /// capped at [`BACKLOG_MAX`]. Backup copies of other nodes' uplinks are not counted.
    pub(crate) fn backlog(&self, own: NodeId, until: Instant) -> usize {
        let old =
            self.frames.values().filter(|uplink| uplink.primary == own && uplink.due <= until);
        old.take(BACKLOG_MAX).count()
    }

    /// Returns false if the buffer contains an uplink from the same device with a higher frame
    /// counter.
    pub(crate) fn is_newest(&self, id: &FrameId) -> bool {
        let above = FrameId { f_cnt: id.f_cnt.saturating_add(1), digest: Digest([0; 16]), ..*id };
        self.frames.range(above..).next().is_none_or(|(other, _)| {
            let is_unordered =
                other.session_epoch.is_local() && other.session_epoch != id.session_epoch;
            other.dev_eui != id.dev_eui || is_unordered
        })
    }

    pub(crate) fn has_device(&self, dev_eui: DevEui) -> bool {
        let first = self.times.range((dev_eui, WallTime::UNIX_EPOCH)..).next();
        first.is_some_and(|(other, _)| *other == dev_eui)
    }

    /// Returns whether an uplink of the device was received after `from` and before `to`.
    pub(crate) fn has_between(&self, dev_eui: DevEui, from: WallTime, to: WallTime) -> bool {
        self.times.range(..(dev_eui, to)).next_back().is_some_and(|last| *last > (dev_eui, from))
    }

    /// Finds the last buffered uplink with the bytes of this one, and returns its digest and time.
    pub(crate) fn last_occurrence(&self, id: FrameId) -> Option<(Digest, WallTime)> {
        let mut end = id;
        end.digest.0[8..].fill(u8::MAX);
        let (last, uplink) = self.frames.range(id..=end).next_back()?;
        Some((last.digest, uplink.received_at))
    }

    /// Adds an uplink, even to a full buffer: the node has taken it, so it must not be lost.
    pub(crate) fn insert(&mut self, id: FrameId, uplink: BufferedUplink) {
        self.last_arrival += 1;
        self.restore(id, BufferedUplink { arrival: self.last_arrival, ..uplink });
    }

    pub(super) fn take_overflow(&mut self) -> Vec<Overflow> {
        let mut overflow = Vec::new();
        let target =
            if self.is_full() { self.limit - self.limit / OVERFLOW_PARTS } else { self.limit };
        while self.bytes > target
            && let Some(&(_, id)) = self.movable.first()
            && let Some(BufferedUplink { primary, frame, .. }) = self.remove(&id)
        {
            overflow.push(Overflow { id, primary, frame });
        }
        overflow
    }

    /// Adds an uplink without giving it a new [`BufferPosition`].
    pub(super) fn restore(&mut self, id: FrameId, uplink: BufferedUplink) {
        self.remove(&id);
        self.bytes += uplink.frame.len() + FRAME_OVERHEAD;
        let at = (uplink.received_at, id);
        self.acked += usize::from(uplink.acked);
        if uplink.on_disk && !uplink.acked {
            self.movable.insert(at);
        }
        if let Some(request) = uplink.request.filter(|_| uplink.in_flight) {
            self.by_request.insert(request, id);
        } else {
            self.waiting.insert(at);
        }
        self.times.insert((id.dev_eui, uplink.received_at));
        self.positions.insert(BufferPosition(uplink.arrival, uplink.received_at, id));
        self.frames.insert(id, uplink);
        self.assert_consistent();
    }

    fn assert_consistent(&self) {
        let (frames, in_flight) = (self.frames.len(), self.by_request.len());
        debug_assert_eq!(frames, self.waiting.len() + in_flight, "a frame waits or is proposed");
        debug_assert_eq!(frames, self.positions.len(), "each frame has one position");
        debug_assert!(self.movable.len() + self.acked <= frames, "no acknowledged frame overflows");
        debug_assert!(self.busy.len() <= in_flight, "a device is busy only with a proposal");
        debug_assert_eq!(frames == 0, self.bytes == 0, "the bytes are those of the frames");
    }

    pub(crate) fn remove(&mut self, id: &FrameId) -> Option<BufferedUplink> {
        let uplink = self.frames.remove(id)?;
        self.bytes -= uplink.frame.len() + FRAME_OVERHEAD;
        let at = (uplink.received_at, *id);
        self.waiting.remove(&at);
        self.movable.remove(&at);
        self.acked -= usize::from(uplink.acked);
        self.positions.remove(&BufferPosition(uplink.arrival, uplink.received_at, *id));
        self.times.remove(&(id.dev_eui, uplink.received_at));
        if let Some(request) = uplink.request.filter(|_| uplink.in_flight) {
            self.by_request.remove(&request);
            self.busy.remove(&id.dev_eui);
        }
        self.assert_consistent();
        Some(uplink)
    }

    /// Allocates a token to track the write that stores this uplink on disk. Pass the token to
    /// `written` when the write is durable.
    pub(crate) fn token(&mut self, id: FrameId) -> u64 {
        self.last_token += 1;
        self.by_token.insert(self.last_token, id);
        self.last_token
    }

    /// Returns the uplinks in the buffer whose write has not ended.
    pub(super) fn unwritten(&self) -> impl Iterator<Item = &FrameId> {
        self.by_token.values().filter(|id| self.frames.contains_key(id))
    }

    /// Records that the disk write identified by `token` is durable.
    pub(super) fn written(&mut self, token: u64) -> Option<FrameId> {
        let id = self.by_token.remove(&token)?;
        let uplink = self.frames.get_mut(&id)?;
        uplink.on_disk = true;
        if !uplink.acked {
            self.movable.insert((uplink.received_at, id));
        }
        Some(id)
    }

    /// Records that the device might have received an acknowledgement for the uplink.
    pub(super) fn mark_acked(&mut self, id: &FrameId) {
        if let Some(uplink) = self.frames.get_mut(id).filter(|uplink| !uplink.acked) {
            uplink.acked = true;
            self.acked += 1;
            self.movable.remove(&(uplink.received_at, *id));
        }
    }

    /// Marks a proposal as no longer in flight, and returns the identifier of the proposed uplink.
    /// The uplink stays in the buffer and will be proposed again later, unless the caller calls
    /// `remove`. The time is its [`BufferedUplink::proposed_at`].
    pub(super) fn proposal_ended(
        &mut self,
        request: RequestId,
    ) -> Option<(FrameId, Option<Instant>)> {
        let id = self.by_request.remove(&request)?;
        let uplink = self.frames.get_mut(&id)?;
        uplink.in_flight = false;
        self.waiting.insert((uplink.received_at, id));
        self.busy.remove(&id.dev_eui);
        Some((id, uplink.proposed_at.take()))
    }

    /// Marks a buffered uplink as submitted to the Raft log and awaiting a reply.
    pub(crate) fn proposed(
        &mut self,
        now: Instant,
        id: &FrameId,
        request: RequestId,
        next_f_cnt: Option<u32>,
    ) {
        let Some(uplink) = self.frames.get_mut(id) else { return };
        (uplink.request, uplink.in_flight, uplink.next_f_cnt) = (Some(request), true, next_f_cnt);
        uplink.proposed_at = Some(now);
        self.waiting.remove(&(uplink.received_at, *id));
        self.by_request.insert(request, *id);
        self.busy.insert(id.dev_eui);
        self.assert_consistent();
    }

    /// Finds the next buffered uplink to submit to the Raft log. Each device has at most one
    /// proposal in flight, so that the device's uplinks reach the Raft log in order.
    ///
    /// * `is_due`: a predicate that returns whether an uplink is ready to be proposed now.
    pub(crate) fn next(
        &self,
        is_due: impl Fn(&FrameId, &BufferedUplink) -> bool,
    ) -> Option<FrameId> {
        if self.busy.len() >= self.window.size() {
            return None;
        }
        let mut first = self.waiting.iter().take(SCANNED_MAX).map(|(_, id)| *id);
        first.find(|id| {
            let uplink = self.frames.get(id);
            !self.busy.contains(&id.dev_eui) && uplink.is_some_and(|one| is_due(id, one))
        })
    }

    /// Changes what is proposed for an uplink. The copy on disk stays as it is.
    pub(super) fn replace_frame(&mut self, id: &FrameId, frame: Bytes) {
        if let Some(uplink) = self.frames.get_mut(id) {
            self.bytes = self.bytes - uplink.frame.len() + frame.len();
            uplink.frame = frame;
        }
    }

    /// Returns whether any buffered uplink still needs to be proposed or retried.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }
}

/// Delay before the node retries a failed proposal for a buffered uplink.
pub(super) const BUFFER_RETRY: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;

    fn id(device: u8, f_cnt: u32) -> FrameId {
        let dev_eui = DevEui::from_be_bytes([device; 8]);
        FrameId { dev_eui, session_epoch: SessionEpoch(1), f_cnt, digest: Digest([9; 16]) }
    }

    fn uplink(at: i64, bytes: usize) -> BufferedUplink {
        let frame = Bytes::from(vec![0; bytes]);
        BufferedUplink::new(WallTime::from_unix_secs(at), frame, NodeId(1), Instant::ZERO)
    }

    #[test]
    fn a_name_survives_its_bytes_and_keeps_its_order() {
        let names = [id(1, 7), id(1, 0x100), id(2, 1)];
        assert!(names.windows(2).all(|two| two[0].to_bytes() < two[1].to_bytes()));
        assert!(names.iter().all(|one| FrameId::from_bytes(&one.to_bytes()) == Some(*one)));
        assert_eq!(FrameId::from_bytes(&[0; 31]), None);
    }

    #[test]
    fn the_oldest_uplinks_overflow_that_are_written_and_not_acknowledged() {
        let mut buffer = UplinkBuffer::new(2 * (100 + FRAME_OVERHEAD));
        for f_cnt in 0..5 {
            buffer.insert(id(1, f_cnt), uplink(i64::from(f_cnt), 100));
        }
        assert!(buffer.is_full() && buffer.take_overflow().is_empty());
        for f_cnt in [0, 2, 3, 4] {
            let token = buffer.token(id(1, f_cnt));
            buffer.written(token);
        }
        buffer.mark_acked(&id(1, 0));
        let overflow: Vec<_> = buffer.take_overflow().iter().map(|one| one.id.f_cnt).collect();
        assert_eq!((overflow, buffer.is_full()), (vec![2, 3, 4], false));
        let BufferStats { frames, acked, since, .. } = buffer.stats();
        assert_eq!((frames, acked, since), (2, 1, Some(WallTime::from_unix_secs(0))));
        for f_cnt in [0, 1] {
            assert!(buffer.remove(&id(1, f_cnt)).is_some());
        }
        assert_eq!((buffer.bytes, buffer.acked, buffer.has_waiting()), (0, 0, false));
    }

    #[test]
    fn a_reader_gets_restored_uplinks_by_age_and_misses_no_new_one_with_an_old_time() {
        let mut buffer = UplinkBuffer::new(BUFFER_BYTES_DEFAULT);
        buffer.restore(id(1, 1), uplink(20, 10));
        buffer.restore(id(1, 9), uplink(10, 10));
        let (last, _) = buffer.after(None).last().unwrap();
        assert_eq!(last.2, id(1, 1));
        buffer.remove(&id(1, 1));
        buffer.insert(id(1, 0), uplink(5, 10));
        assert_eq!(buffer.after(Some(last)).map(|(at, _)| at.2).collect::<Vec<_>>(), [id(1, 0)]);
        assert_eq!(buffer.positions.len(), 2);
    }

    #[test]
    fn frames_are_proposed_by_age_and_one_at_a_time_for_each_device() {
        let mut buffer = UplinkBuffer::new(BUFFER_BYTES_DEFAULT);
        for (device, f_cnt, at) in [(1, 5, 10), (1, 6, 11), (2, 1, 12)] {
            buffer.insert(id(device, f_cnt), uplink(at, 10));
        }
        let request = RequestId([1; 16]);
        assert_eq!(buffer.next(|_, _| true), Some(id(1, 5)));
        buffer.proposed(Instant::ZERO, &id(1, 5), request, None);
        assert_eq!(buffer.next(|_, _| true), Some(id(2, 1)));
        assert_eq!(buffer.next(|_, uplink| uplink.late), None);
        assert_eq!(buffer.proposal_ended(request), Some((id(1, 5), Some(Instant::ZERO))));
        assert_eq!(buffer.proposal_ended(request), None);
        buffer.remove(&id(1, 5));
        assert_eq!(buffer.next(|_, _| true), Some(id(1, 6)));
        assert!(!buffer.is_newest(&id(1, 5)) && buffer.is_newest(&id(1, 6)));
    }
}
