//! Members with their stores, recorders and roll-ups, on links that deliver at once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use clock::{Duration, Instant, Now, WallTime};
use eventual_store::{
    Answer, Config, Effect, Entry, EventualStore, Layout, Member, MemoryStorage, Query, Storage,
    StorageError, Table, Update,
};

use super::tenant_of;
use crate::tables::{self, Settings};
use crate::{
    Graph, HistoryRules, Logged, Owner, Place, Recorder, Registry, Resolution, RollUps, Series,
};

#[derive(Clone, Default)]
struct File(Arc<Mutex<MemoryStorage>>);

impl Storage for File {
    fn first(&self, from: &[u8], to: &[u8]) -> Result<Option<Entry>, StorageError> {
        self.0.lock().unwrap().first(from, to)
    }

    fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<Entry>, StorageError> {
        self.0.lock().unwrap().last(from, to)
    }

    fn commit(&mut self, updates: &[Update]) -> Result<(), StorageError> {
        self.0.lock().unwrap().commit(updates)
    }
}

/// All devices are registered but this one. Gateways belong to the tenant 0.
pub(super) struct Deleted(pub(super) Option<Owner>);

impl Registry for Deleted {
    fn is_gone(&self, owner: Owner) -> bool {
        self.0 == Some(owner)
    }

    fn place(&self, owner: Owner) -> Option<Place> {
        if let Owner::Device(_, number) = owner {
            return Some(Place { tenant: tenant_of(number), application: Some(tenant_of(number)) });
        }
        matches!(owner, Owner::Gateway(..)).then_some(Place { tenant: [0; 16], application: None })
    }
}

pub(super) struct Running {
    pub(super) store: EventualStore,
    recorder: Recorder,
    roll_ups: RollUps,
}

pub(super) struct Members {
    pub(super) now: Now,
    pub(super) running: BTreeMap<u64, Running>,
    tables: Vec<Table>,
    layout: Layout,
    files: BTreeMap<u64, File>,
    log: Vec<Logged>,
    starts: u64,
}

impl Members {
    pub(super) fn new(members: u64, partitions: u8, wall: WallTime) -> Self {
        let all = (1..=members).map(|id| (id, Member::default())).collect();
        let mut new = Self {
            now: Now { instant: Instant::ZERO, wall },
            running: BTreeMap::new(),
            tables: tables::all(&Settings { partitions, ..Settings::default() }),
            layout: Layout { epoch: 1, factor: 2, members: all },
            files: BTreeMap::new(),
            log: Vec::new(),
            starts: 0,
        };
        (1..=members).for_each(|id| new.start(id));
        new.run(1);
        new
    }

    /// Starts a member, which reads the log again from its bookmark.
    pub(super) fn start(&mut self, member: u64) {
        self.starts += 1;
        let (tables, layout) = (self.tables.clone(), self.layout.clone());
        let config = Config { member, incarnation: self.starts << 40, tables, layout };
        let file = Box::new(self.files.entry(member).or_default().clone());
        let rules = Box::new(HistoryRules(Deleted(None)));
        let mut store = EventualStore::open(self.now, config, file, rules).unwrap();
        let (mut recorder, bookmark) = (Recorder::default(), store.bookmark());
        for event in self.log.iter().filter(|event| event.sequence >= bookmark) {
            recorder.record(&mut store, self.now, event, false).unwrap();
        }
        for (id, other) in &mut self.running {
            other.store.handle_link(self.now, member, true);
            store.handle_link(self.now, *id, true);
        }
        let mut roll_ups = RollUps::new(self.now.instant, &self.tables);
        roll_ups.keeps_latest = true;
        self.running.insert(member, Running { store, recorder, roll_ups });
    }

    /// Ends a member. The rows that it has not flushed are lost.
    pub(super) fn kill(&mut self, member: u64) {
        self.running.remove(&member);
        self.running.values_mut().for_each(|one| one.store.handle_link(self.now, member, false));
    }

    pub(super) fn remove(&mut self, member: u64) {
        self.kill(member);
        self.layout.epoch += 1;
        self.layout.members.remove(&member);
        for one in self.running.values_mut() {
            one.store.handle_layout(self.now, self.layout.clone());
        }
    }

    pub(super) fn store(&mut self, member: u64) -> &mut EventualStore {
        &mut self.running.get_mut(&member).unwrap().store
    }

    pub(super) fn apply(&mut self, event: Logged) {
        for one in self.running.values_mut() {
            one.recorder.record(&mut one.store, self.now, &event, true).unwrap();
        }
        self.log.push(event);
    }

    /// Performs all effects. Returns the answer to a read, if there was one.
    fn settle(&mut self) -> Option<Answer> {
        let (mut answer, mut ids) = (None, VecDeque::from_iter(self.running.keys().copied()));
        let now = self.now;
        while let Some(id) = ids.pop_front() {
            while let Some(effect) = self.store(id).poll_effect() {
                match effect {
                    Effect::Send { to, bytes } if self.running.contains_key(&to) => {
                        self.store(to).handle_message(now, id, &bytes).unwrap();
                        ids.push_back(to);
                    }
                    Effect::Sync => self.store(id).handle_synced(now),
                    Effect::Read(_, result) => answer = Some(result.unwrap()),
                    Effect::Send { .. } | Effect::Written(..) => {}
                    Effect::Damaged(error) => panic!("{error}"),
                }
            }
        }
        answer
    }

    pub(super) fn run(&mut self, secs: u64) {
        let end = self.now.instant + Duration::from_secs(secs);
        while self.now.instant < end {
            self.settle();
            let due = |one: &Running| {
                one.store.poll_timeout().unwrap().0.min(one.roll_ups.poll_timeout())
            };
            let at = self.running.values().map(due).fold(end, Instant::min);
            self.pass(at.since(self.now.instant));
        }
        self.settle();
    }

    /// Lets time pass in one step, as for processes that stand still.
    pub(super) fn pass(&mut self, time: Duration) {
        self.now =
            Now { instant: self.now.instant + time, wall: self.now.wall.saturating_add(time) };
        for one in self.running.values_mut() {
            one.store.handle_timeout(self.now);
            one.roll_ups.handle_timeout(&mut one.store, self.now);
        }
        self.settle();
    }

    pub(super) fn read(&mut self, member: u64, query: Query) -> Answer {
        let now = self.now;
        self.store(member).read(now, 0, query).unwrap();
        self.settle().unwrap()
    }

    pub(super) fn graph(
        &mut self,
        member: u64,
        owner: Owner,
        by: Resolution,
        from: WallTime,
    ) -> Series {
        let mut graph = Graph::new(self.now.wall, owner, by, (from, self.now.wall)).unwrap();
        while let Some(query) = graph.query() {
            graph.take(self.read(member, query));
        }
        graph.finish()
    }

    /// Returns the rows and the bytes of a table, over all members.
    pub(super) fn size(&self, name: &str) -> (u64, u64) {
        let tables = self.running.values().flat_map(|one| one.store.status().tables);
        let named = tables.filter(|table| table.table.name == name);
        named.fold((0, 0), |(rows, bytes), table| (rows + table.rows, bytes + table.bytes))
    }
}
