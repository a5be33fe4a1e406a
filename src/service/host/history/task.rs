//! Starts the history's task, and binds it to the node's world, disk and peer links.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use clock::{Instant, Now};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use store::EventRecord;

use crate::env::disk::Disk;
use crate::env::world::HistoryStep;
use crate::event_loop::load::Load;
use crate::history::environment::Environment;
use crate::history::handle::HistoryHandle;
use crate::history::mailbox::Mailbox;
use crate::history::settings::Settings;
use crate::history::worker::Worker;
use crate::peer::Peers;
use crate::peer::message::Notification;
use crate::storage::backfill::Backfill;
use crate::storage::{HistoryMedium, StorageError, read_records};

struct Bound {
    peers: Peers,
    disk: Arc<dyn Disk>,
    backfill: Arc<Backfill>,
    load: Arc<Load>,
}

/// Starts the task, unless `settings` is `None`. It opens its file when the cluster has a history.
pub(crate) fn spawn(
    (raft_id, settings): (u64, Option<Settings>),
    peers: &Peers,
    disk: &Arc<dyn Disk>,
    backfill: &Arc<Backfill>,
    load: &Arc<Load>,
) -> HistoryHandle {
    let Some(settings) = settings else { return HistoryHandle::default() };
    let (backfill, load) = (Arc::clone(backfill), Arc::clone(load));
    let bound = Bound { peers: peers.clone(), disk: disk.clone(), backfill, load };
    let world = peers.world();
    let (handle, task) = prepare(Box::new(bound), world.history_file(), (raft_id, settings));
    world.run_history(task);
    handle
}

fn prepare(
    environment: Box<dyn Environment>,
    medium: Option<Arc<dyn HistoryMedium>>,
    member: (u64, Settings),
) -> (HistoryHandle, BoxFuture<'static, ()>) {
    let mailbox = Arc::new(Mailbox::default());
    let worker = Worker::new(environment, medium, member, Arc::clone(&mailbox));
    (HistoryHandle(Some(mailbox)), worker.run().boxed())
}

impl Environment for Bound {
    fn now(&self) -> Now {
        self.peers.world().now()
    }

    fn sleep_until(&self, at: Instant) -> BoxFuture<'_, ()> {
        self.peers.world().sleep_until(at).boxed()
    }

    fn incarnation(&self) -> u64 {
        u64::from_le_bytes(self.peers.world().seed().as_chunks().0[0])
    }

    fn usage(&self) -> BoxFuture<'_, (u32, Option<u64>)> {
        let load = self.load.percent(self.peers.now());
        let usage = self.peers.world().usage();
        usage.map(move |(memory, _)| (load, memory.map(|memory| memory.process_bytes))).boxed()
    }

    fn send(&self, to: u64, bytes: Bytes) -> bool {
        self.peers.link(to).is_some_and(|link| link.notify(&Notification::History(bytes.into())))
    }

    fn missing_events(&self) -> Vec<(u64, u64)> {
        self.backfill.ranges()
    }

    fn events(&self, from: u64, limit: usize) -> Result<Vec<EventRecord>, StorageError> {
        read_records(self.disk.database().events(from, limit))
    }

    fn free_bytes(&self) -> Option<u64> {
        self.disk.free_bytes()
    }

    fn synced(&self) -> BoxFuture<'_, io::Result<()>> {
        self.peers.world().history_synced().boxed()
    }

    fn stepped(&self, step: HistoryStep<'_>) {
        self.peers.world().history_stepped(step);
    }
}
