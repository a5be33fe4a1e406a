//! Merges the data of a node that gives up its cluster into the cluster that it joins.
//!
//! Both clusters may have served the same devices, most likely after a recovery or a restore. The
//! node restarts without serving, reads its storage, and sends frame counters, nonces, sessions and
//! the events that the other cluster lacks. Only then is the storage set aside. Every step can be
//! repeated, so after a crash the node begins again. `receive` is the other cluster's side.

mod known;
mod receive;

use clock::Duration;
use node::BUFFERED;
use store::limits::MERGE_ITEMS_MAX;
use store::{Command, Entry, EventRecord, Id, Proposal, RequestId, State};

use self::known::KnownEvents;
use crate::env::disk::Disk;
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::StateFile;
use crate::event_loop::handle::StartError;
use crate::event_loop::message::StopReason;
use crate::membership::bootstrap::{BootstrapError, Bootstrapped, RETRY_DELAY, intent_of};
use crate::membership::discovery::Problem;
use crate::membership::identity::PendingChange;
use crate::peer::Dialled;
use crate::peer::message::merge::{DataKey, MergeRequest};
use crate::peer::message::{Rejection, Request, Response, encode};
use crate::peer::rpc::PeerRpc;
use crate::recovery::lost_quorum::replay;
use crate::storage::{Batch, Op, StorageError, read_records};

/// Begins the reason why a node is not ready while it merges.
pub const MERGING: &str = "it brings its frame counters and events to";
/// Timeout for one step, which the other cluster must commit.
const STEP_MAX: Duration = Duration::from_secs(10);
/// A batch of devices is closed at this size. One device can have 65,536 used DevNonces.
const BATCH_BYTES: usize = 256 << 10;
/// Delay before asking again for events that the other node has applied but not stored yet.
const STORED_SOON: Duration = Duration::from_millis(20);

/// The reason why an attempt to merge has ended early.
enum Interrupted {
    Storage(StorageError),
    /// The other cluster has not finished its upgrade.
    Unsupported,
    /// Another attempt may succeed.
    Retry(String),
}

async fn request(
    other: &Dialled,
    cluster: Id,
    step: MergeRequest,
) -> Result<Response, Interrupted> {
    match other.link.request(&Request::Merge { cluster, step }, STEP_MAX).await {
        Ok(Response::No(Rejection::Refused(_))) => Err(Interrupted::Unsupported),
        Ok(Response::No(Rejection::Because(why))) => Err(Interrupted::Retry(why)),
        Ok(Response::No(_)) => {
            Err(Interrupted::Retry("it is not ready, or has no majority".into()))
        }
        Ok(response) => Ok(response),
        Err(error) => Err(Interrupted::Retry(error.to_string())),
    }
}

fn unexpected() -> Interrupted {
    Interrupted::Retry("it does not answer as it should".to_owned())
}

/// Performs the merge that `cluster join` has asked for before the restart, if there is one.
///
/// * Errors: [`StopReason::Rejoin`] when the merge is done, or the storage fails.
pub(crate) async fn run_pending(
    disk: &dyn Disk,
    rpc: &PeerRpc,
    bootstrapped: &Bootstrapped,
) -> Result<(), StartError> {
    let world = rpc.peers.world();
    let Some(PendingChange::Merge { target, from, to }) = intent_of(world)? else { return Ok(()) };
    if from != bootstrapped.identity.cluster {
        return Ok(());
    }
    let mut state = replay(disk).await?;
    let stored = state.next_event();
    let frames = disk.database().local_records(&[BUFFERED, &from.0].concat())?;
    let buffered = accept_buffered(&mut state, &frames);
    let data_key = DataKey(*bootstrapped.data_key);
    let mut merge = Merge {
        disk,
        rpc,
        target: &target,
        to,
        next: state.first_event(),
        state,
        data_key,
        stored,
        buffered,
        known: KnownEvents::default(),
        has_sent_devices: false,
        merged: 0,
        left_behind: 0,
    };
    if merge.run().await? {
        let drops = frames.into_iter().map(|(key, _)| Op::DropLocalRecord { key });
        disk.commit(drops.collect::<Batch>()).await?;
    }
    rpc.discovery.advise(Problem::Waiting, None);
    let intent = PendingChange::Join { target, from: Some(from), to: Some(to), admission: None };
    world
        .write_state_file(StateFile::Intent, Some(&intent.encode()))
        .map_err(BootstrapError::StateFile)?;
    Err(StartError::Ended(StopReason::Rejoin))
}

/// Applies the joins and uplinks that the node had buffered to its copy of the state, and returns
/// their events. Their own cluster will never commit them.
fn accept_buffered(state: &mut State, frames: &[(bytes::Bytes, bytes::Bytes)]) -> Vec<EventRecord> {
    let mut uplinks: Vec<_> = frames
        .iter()
        .flat_map(|(key, value)| node::buffered_uplinks(key, value))
        .map(|(_, uplink)| uplink)
        .collect();
    uplinks.sort_by_key(|uplink| uplink.received_at);
    let joins = frames.iter().filter_map(|(key, value)| node::buffered_join(key, value));
    let joins = joins.map(|local| (local.join.received_at, Command::AcceptLocalJoin(local)));
    let uplinks = uplinks.into_iter().map(|mut uplink| {
        uplink.late = true;
        (uplink.received_at, Command::AcceptUplink(Box::new(uplink)))
    });
    let queues = frames.iter().filter_map(|(key, value)| node::buffered_queue(key, value));
    let queues = queues
        .filter_map(|one| Some((one.items.last()?.created_at, Command::AcceptLocalQueue(one))));
    let mut records = Vec::new();
    for (number, (wall, command)) in (0_u128..).zip(joins.chain(uplinks).chain(queues)) {
        let proposals = vec![Proposal::new(RequestId(number.to_be_bytes()), command)];
        let entry = Entry { wall, elapsed_micros: 0, proposals };
        let applied = state.apply(state.applied_index() + 1, &entry);
        records.extend(applied.expect("the index rises, and no feature level is asked for").events);
    }
    records
}

/// The progress of a merge.
struct Merge<'a> {
    disk: &'a dyn Disk,
    rpc: &'a PeerRpc,
    target: &'a str,
    to: Id,
    state: State,
    data_key: DataKey,
    /// The events below this sequence number are on disk, the others in `buffered`.
    stored: u64,
    buffered: Vec<EventRecord>,
    known: KnownEvents,
    has_sent_devices: bool,
    /// Sequence number of the first event that has not been dealt with.
    next: u64,
    merged: u64,
    /// Events of devices that an unrelated cluster does not know.
    left_behind: u64,
}

impl Merge<'_> {
    /// Tries until the other cluster has everything. Returns false if it cannot take anything.
    async fn run(&mut self) -> Result<bool, StorageError> {
        loop {
            match self.attempt().await {
                Ok(()) => break,
                Err(Interrupted::Storage(error)) => return Err(error),
                Err(Interrupted::Unsupported) => {
                    tracing::warn!(
                        set_aside = %self.state.inventory(),
                        "the other cluster has not finished its upgrade: no frame counters, \
                         sessions or events come along"
                    );
                    return Ok(false);
                }
                Err(Interrupted::Retry(why)) => self.explain(&why),
            }
            Runtime::sleep(RETRY_DELAY).await;
        }
        tracing::warn!(
            events_merged = self.merged,
            events_of_unknown_devices = self.left_behind,
            queued_downlinks = self.state.devices().map(|one| one.queue.len()).sum::<usize>(),
            set_aside = %self.state.inventory(),
            "frame counters, nonces, sessions and events are merged into the other cluster; \
             registrations and queued downlinks stay in the data that is set aside"
        );
        Ok(true)
    }

    fn explain(&self, why: &str) {
        let text = format!(
            "{MERGING} {}, and waits: {why}. If that cluster is gone for good, stop this node, \
             delete the file `intent` in its data folder, and start it again",
            self.target
        );
        self.rpc.peers.note("merge".to_owned(), |_| tracing::warn!("not joined yet: {text}"));
        self.rpc.discovery.advise(Problem::Waiting, Some(text));
    }

    fn report(&self, progress: &str) {
        let text = format!("{MERGING} {}: {progress}", self.target);
        self.rpc.discovery.advise(Problem::Waiting, Some(text));
    }

    async fn attempt(&mut self) -> Result<(), Interrupted> {
        let other = self.rpc.peers.dial(self.target, None).await.map_err(Interrupted::Retry)?;
        // The counters go first: until they have arrived, devices ignore the other cluster.
        if !self.has_sent_devices {
            self.send_devices(&other).await?;
            self.has_sent_devices = true;
        }
        let ours = self.state.cluster().map(|one| (one.id, one.parent.as_ref().map(|of| of.id)));
        let (id, parent) = ours.unwrap_or_default();
        let origin = other.hello.origin;
        let is_related =
            parent == Some(self.to) || origin == Some(id) || parent.is_some() && parent == origin;
        let mut merges = self.learn_events(&other).await?;
        while self.next < self.state.next_event() {
            let mut records = self.read_events().map_err(Interrupted::Storage)?;
            let until =
                records.last().map_or(self.stored.max(self.next + 1), |record| record.sequence + 1);
            records.retain(|record| self.known.lacks(record, &self.state));
            if records.is_empty() {
                Runtime::sleep(Duration::ZERO).await;
            } else {
                // The other cluster may be in the middle of an upgrade.
                records.iter_mut().for_each(EventRecord::spell_out);
                let sent = records.len() as u64;
                let step = MergeRequest::Events { merges, is_related, records };
                let Response::Merged(taken) = request(&other, self.to, step).await? else {
                    return Err(unexpected());
                };
                self.merged += taken;
                self.left_behind += sent.saturating_sub(taken);
                merges = self.learn_events(&other).await?;
            }
            self.next = until;
            self.report(&format!("{}% of the events", until * 100 / self.state.next_event()));
        }
        Ok(())
    }

    async fn send_devices(&self, other: &Dialled) -> Result<(), Interrupted> {
        for some in self.state.multicast_f_cnts_to_merge().chunks(MERGE_ITEMS_MAX) {
            let step = MergeRequest::MulticastFCnts(some.to_vec());
            if request(other, self.to, step).await? != Response::Yes {
                return Err(unexpected());
            }
        }
        let mut all = self.state.devices_to_merge().peekable();
        let mut sent = 0;
        while all.peek().is_some() {
            self.report(&format!(
                "{} of {} devices",
                sent / 1_000 * 1_000,
                self.state.device_count()
            ));
            let (mut devices, mut bytes) = (Vec::new(), 0);
            while devices.len() < MERGE_ITEMS_MAX
                && bytes < BATCH_BYTES
                && let Some(device) = all.next()
            {
                bytes += encode(&device).len();
                devices.push(device);
            }
            sent += devices.len();
            let step = MergeRequest::Devices { data_key: self.data_key.clone(), devices };
            if request(other, self.to, step).await? != Response::Yes {
                return Err(unexpected());
            }
        }
        Ok(())
    }

    /// Learns of the events that the other cluster has written since the last call. Returns the
    /// number of merges that these include.
    async fn learn_events(&mut self, other: &Dialled) -> Result<u64, Interrupted> {
        let mut goal = None;
        loop {
            let step = MergeRequest::Fingerprints { from: self.known.until() };
            let Response::Fingerprints(page) = request(other, self.to, step).await? else {
                return Err(unexpected());
            };
            let (merges, end) = *goal.get_or_insert((page.merges, page.bounds.1));
            self.known.add(&page);
            if page.until >= end {
                return Ok(merges);
            }
            self.report(&format!("{}% of the other events are read", page.until * 100 / end));
            if page.fingerprints.is_empty() {
                Runtime::sleep(STORED_SOON).await;
            }
        }
    }

    fn read_events(&self) -> Result<Vec<EventRecord>, StorageError> {
        if self.next >= self.stored {
            let at = self.buffered.partition_point(|record| record.sequence < self.next);
            return Ok(self.buffered[at..].iter().take(MERGE_ITEMS_MAX).cloned().collect());
        }
        let mut records =
            read_records(self.disk.database().sound_events(self.next, MERGE_ITEMS_MAX))?;
        records.retain(|record| record.sequence < self.stored);
        Ok(records)
    }
}
