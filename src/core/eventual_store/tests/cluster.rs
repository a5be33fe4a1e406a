//! Members on one simulated clock, with links that lose, repeat and delay messages.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};

use super::disk::Disk;
use super::{Rng, START, all_of};
use crate::{
    Answer, CallId, Config, Effect, EventualStore, KeepAll, Key, Layout, MESSAGE_BYTES_MAX, Member,
    MemberId, MessageError, Query, ReadError, Receipt, Row, Rules, Salvage, Span, Status,
    Storage as _, Table, TableId, WriteError,
};

pub(super) struct Node {
    pub(super) store: Option<EventualStore>,
    pub(super) disk: Disk,
    /// The latest layout that it was given.
    pub(super) layout: Layout,
    pub(super) skew_secs: i64,
    pub(super) incarnation: u64,
    /// How often its file was made anew.
    pub(super) new_files: u64,
    /// The clock floor when it was last admitted, or its file was damaged.
    admitted_at: u64,
}

enum Event {
    Message { from: MemberId, bytes: Bytes },
    Synced { incarnation: u64, commits: usize },
    Layout(Layout),
}

pub(super) struct Cluster {
    pub(super) rng: Rng,
    pub(super) now: Instant,
    pub(super) tables: Vec<Table>,
    pub(super) layout: Layout,
    pub(super) nodes: BTreeMap<MemberId, Node>,
    /// The directions in which no message passes.
    pub(super) cuts: BTreeSet<(MemberId, MemberId)>,
    /// Chance in percent for a message to be lost, and for it or a sync to be late.
    pub(super) trouble: u64,
    pub(super) rules: fn() -> Box<dyn Rules>,
    pub(super) written: BTreeMap<CallId, Result<Receipt, WriteError>>,
    pub(super) answers: BTreeMap<CallId, Result<Answer, ReadError>>,
    pub(super) bytes_sent: usize,
    /// What a member that has lost its file, or is admitted, is told about the Lamport clock.
    pub(super) clock_floor: u64,
    events: BTreeMap<(Instant, u64), (MemberId, Event)>,
    serial: u64,
}

impl Cluster {
    /// Starts the members `1..=members`, and lets them meet.
    pub(super) fn new(seed: u64, members: u64, factor: u8, tables: &[Table]) -> Self {
        let all = (1..=members).map(|id| (id, Member::default())).collect();
        let mut cluster = Self {
            rng: Rng::new(seed),
            now: Instant::ZERO,
            tables: tables.to_vec(),
            layout: Layout { epoch: 1, factor, members: all },
            nodes: BTreeMap::new(),
            cuts: BTreeSet::new(),
            trouble: 0,
            rules: || Box::new(KeepAll),
            written: BTreeMap::new(),
            answers: BTreeMap::new(),
            bytes_sent: 0,
            clock_floor: 0,
            events: BTreeMap::new(),
            serial: 0,
        };
        (1..=members).for_each(|id| cluster.start(id));
        cluster.run(1);
        cluster
    }

    pub(super) fn node(&mut self, id: MemberId) -> &mut Node {
        self.nodes.get_mut(&id).unwrap()
    }

    pub(super) fn store(&self, id: MemberId) -> &EventualStore {
        self.nodes[&id].store.as_ref().unwrap()
    }

    pub(super) fn status(&self, id: MemberId) -> Status {
        self.store(id).status()
    }

    pub(super) fn running(&self) -> Vec<MemberId> {
        self.nodes.iter().filter(|(_, node)| node.store.is_some()).map(|(id, _)| *id).collect()
    }

    pub(super) const fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    fn now_at(&self, id: MemberId) -> Now {
        let wall = WallTime::from_unix_secs(i64::from(START) + self.nodes[&id].skew_secs);
        Now { instant: self.now, wall: wall.saturating_add(self.now.since(Instant::ZERO)) }
    }

    /// Returns the true time in seconds.
    pub(super) fn time(&self) -> u32 {
        START + u32::try_from(self.now.as_micros() / 1_000_000).unwrap()
    }

    /// Gives a running member an input, and performs its effects.
    pub(super) fn with<T>(
        &mut self,
        id: MemberId,
        input: impl FnOnce(&mut EventualStore, Now) -> T,
    ) -> T {
        let now = self.now_at(id);
        let result = input(self.node(id).store.as_mut().unwrap(), now);
        while let Some(effect) = self.node(id).store.as_mut().unwrap().poll_effect() {
            match effect {
                Effect::Send { to, bytes } => self.send(id, to, &bytes),
                Effect::Sync => {
                    let Node { incarnation, ref disk, .. } = self.nodes[&id];
                    let commits = disk.image().unsynced.len();
                    self.schedule(id, Event::Synced { incarnation, commits });
                }
                Effect::Written(call, result) => {
                    assert!(self.written.insert(call, result).is_none())
                }
                Effect::Read(call, result) => assert!(self.answers.insert(call, result).is_none()),
                Effect::Damaged(_) => self.salvage_file(id),
            }
        }
        result
    }

    fn send(&mut self, from: MemberId, to: MemberId, bytes: &Bytes) {
        assert!(bytes.len() <= MESSAGE_BYTES_MAX && from != to);
        self.bytes_sent += bytes.len();
        for _ in 0..1 + u8::from(self.rng.percent(self.trouble)) {
            if !self.cuts.contains(&(from, to)) && !self.rng.percent(self.trouble) {
                self.schedule(to, Event::Message { from, bytes: bytes.clone() });
            }
        }
    }

    fn schedule(&mut self, id: MemberId, event: Event) {
        let is_late = self.rng.percent(self.trouble);
        let longest = if matches!(event, Event::Layout(_)) { 20_000 } else { 4_000 };
        let delay = Duration::from_millis(1 + self.rng.below(if is_late { longest } else { 10 }));
        let serial = self.next_serial();
        self.events.insert((self.now + delay, serial), (id, event));
    }

    pub(super) fn run(&mut self, secs: u64) {
        self.run_millis(secs * 1_000);
    }

    pub(super) fn run_millis(&mut self, millis: u64) {
        let end = self.now + Duration::from_millis(millis);
        for _ in 0..1_000_000 {
            let stores = self.nodes.iter().filter_map(|(id, one)| Some((*id, one.store.as_ref()?)));
            let timer =
                stores.filter_map(|(id, one)| Some((one.poll_timeout()?.0, Some(id)))).min();
            let event = self.events.keys().next().map(|(at, _)| (*at, None));
            let Some((at, timer)) = timer.into_iter().chain(event).min().filter(|one| one.0 <= end)
            else {
                self.now = end;
                return;
            };
            self.now = self.now.max(at);
            match timer {
                Some(id) => self.with(id, EventualStore::handle_timeout),
                None => self.deliver(),
            }
        }
        panic!("time stands still at {}", self.now);
    }

    fn deliver(&mut self) {
        let (_, (id, event)) = self.events.pop_first().unwrap();
        let Some(node) = self.nodes.get_mut(&id) else { return };
        match event {
            Event::Layout(layout) => self.tell_layout(id, layout),
            Event::Message { from, bytes } if node.store.is_some() => {
                let result = self.with(id, |store, now| store.handle_message(now, from, &bytes));
                assert!(matches!(result, Ok(()) | Err(MessageError::NotMember)), "{result:?}");
            }
            Event::Synced { incarnation, commits }
                if node.store.is_some() && node.incarnation == incarnation =>
            {
                node.disk.sync(commits);
                self.with(id, EventualStore::handle_synced);
            }
            Event::Message { .. } | Event::Synced { .. } => {}
        }
    }

    /// Starts a member on its disk, or a new one on an empty disk.
    pub(super) fn start(&mut self, member: MemberId) {
        let (incarnation, layout) = (self.rng.word(), self.layout.clone());
        let disk = Disk::default();
        let new = Node {
            store: None,
            disk,
            layout,
            skew_secs: 0,
            incarnation,
            new_files: 0,
            admitted_at: 0,
        };
        let node = self.nodes.entry(member).or_insert(new);
        node.incarnation = incarnation;
        let (file, layout) = (Box::new(node.disk.clone()), node.layout.clone());
        let floor =
            if node.disk.entries().is_empty() { self.clock_floor } else { node.admitted_at };
        let config = Config { member, incarnation, tables: self.tables.clone(), layout };
        match EventualStore::open(self.now_at(member), config, file, (self.rules)()) {
            Ok(store) => self.node(member).store = Some(store),
            Err(_) => return self.salvage_file(member),
        }
        self.with(member, |store, _| store.raise_clock(floor));
        self.report_links();
    }

    /// Ends a member's process. What it has written is still in the cache of its system.
    pub(super) fn kill(&mut self, id: MemberId) {
        self.node(id).store = None;
        self.report_links();
    }

    pub(super) fn cut_power(&mut self, id: MemberId) {
        let disk = self.nodes[&id].disk.clone();
        let unsynced = disk.image().unsynced.len();
        disk.sync(self.rng.index(unsynced + 1));
        disk.lose_unsynced();
        self.kill(id);
    }

    pub(super) fn lose_file(&mut self, id: MemberId) {
        self.replace_file(id, Disk::default());
    }

    fn salvage_file(&mut self, member: MemberId) {
        let Node { disk: damaged, layout, incarnation, .. } = &self.nodes[&member];
        let (tables, layout) = (self.tables.clone(), layout.clone());
        let config = Config { member, incarnation: *incarnation, tables, layout };
        let (mut salvage, mut new) =
            (Salvage::new(self.now_at(member).wall, config), Disk::default());
        while !salvage.is_done() {
            new.commit(&salvage.step(&mut |from, to| damaged.first(from, to))).unwrap();
            new.sync(1);
        }
        self.node(member).admitted_at = self.clock_floor;
        self.replace_file(member, new);
    }

    fn replace_file(&mut self, id: MemberId, disk: Disk) {
        self.kill(id);
        self.node(id).disk = disk;
        self.node(id).new_files += 1;
        self.start(id);
    }

    /// Tells each member whom it can reach.
    pub(super) fn report_links(&mut self) {
        for id in self.running() {
            for other in self.nodes.keys().copied().collect::<Vec<_>>() {
                let is_cut = self.cuts.contains(&(id, other)) || self.cuts.contains(&(other, id));
                let is_up = !is_cut && self.nodes[&other].store.is_some();
                if other != id && self.nodes[&id].store.is_some() {
                    self.with(id, |store, now| store.handle_link(now, other, is_up));
                }
            }
        }
    }

    pub(super) fn isolate(&mut self, id: MemberId) {
        self.cuts.extend(self.nodes.keys().flat_map(|other| [(id, *other), (*other, id)]));
        self.report_links();
    }

    pub(super) fn heal(&mut self) {
        self.cuts.clear();
        self.report_links();
    }

    /// Makes the next layout. Its first member knows it at once, like a leader, the others later.
    pub(super) fn change(&mut self, change: impl FnOnce(&mut Layout)) {
        let before: Vec<_> = self.layout.members.keys().copied().collect();
        self.layout.epoch += 1;
        change(&mut self.layout);
        let leader = before.into_iter().find(|id| self.layout.members.contains_key(id));
        self.tell_layout(leader.unwrap(), self.layout.clone());
        for id in self.layout.members.keys().copied().collect::<Vec<_>>() {
            self.schedule(id, Event::Layout(self.layout.clone()));
        }
    }

    fn tell_layout(&mut self, id: MemberId, layout: Layout) {
        if layout.epoch > self.nodes[&id].layout.epoch {
            self.node(id).layout = layout.clone();
        }
        if self.nodes[&id].store.is_some() {
            self.with(id, |store, now| store.handle_layout(now, layout));
        }
    }

    /// Adds a member to the layout, or one that was taken out.
    pub(super) fn admit(&mut self, id: MemberId) {
        self.change(|layout| {
            layout.members.insert(id, Member { since: layout.epoch, ..Member::default() });
        });
        if self.nodes.get(&id).is_none_or(|node| node.store.is_none()) {
            self.start(id);
        }
        let floor = self.clock_floor;
        self.node(id).admitted_at = floor;
        self.with(id, |store, _| store.raise_clock(floor));
    }

    pub(super) fn write(
        &mut self,
        id: MemberId,
        at: (TableId, Key),
        value: Option<Bytes>,
    ) -> Receipt {
        let call = self.next_serial();
        self.with(id, |store, now| store.write(now, call, at, value)).unwrap();
        while !self.written.contains_key(&call) {
            self.run_millis(5);
        }
        self.written.remove(&call).unwrap().unwrap()
    }

    pub(super) fn put(&mut self, id: MemberId, at: (TableId, Key), bytes: usize) {
        self.with(id, |store, now| store.put(now, at, 1, vec![7; bytes].into())).unwrap();
    }

    pub(super) fn read(&mut self, id: MemberId, query: Query) -> Answer {
        let call = self.next_serial();
        self.with(id, |store, now| store.read(now, call, query)).unwrap();
        while !self.answers.contains_key(&call) {
            self.run_millis(5);
        }
        self.answers.remove(&call).unwrap().unwrap()
    }

    /// Reads on until there is no rest. The answer has all rows, and the flags of any part.
    pub(super) fn read_on(&mut self, id: MemberId, query: &Query) -> Answer {
        let mut whole = self.read(id, query.clone());
        while let Some(span) = whole.rest {
            let next = self.read(id, Query { span, ..query.clone() });
            whole.rows.extend(next.rows);
            whole.missing.extend(next.missing);
            (whole.rest, whole.is_incomplete) =
                (next.rest, whole.is_incomplete | next.is_incomplete);
        }
        whole
    }

    pub(super) fn values(&mut self, id: MemberId, table: &Table) -> Vec<Option<Bytes>> {
        self.read_on(id, &all_of(table)).rows.into_iter().map(|row| row.value).collect()
    }

    /// Returns what a member itself has of a partition, with tombstones.
    pub(super) fn own_rows(&mut self, id: MemberId, table: &Table, partition: u8) -> Vec<Row> {
        let (mut rows, mut rest) = (Vec::new(), Some(Span::ALL));
        while let Some(span) = rest {
            let found = self.with(id, |store, now| store.scan(now, (table.id, partition), span));
            let (more, left) = found.unwrap_or_default();
            rows.extend(more);
            rest = left;
        }
        rows
    }

    pub(super) fn holders(&self, table: &Table, key: Key) -> Vec<MemberId> {
        self.layout.holders(table, table.partition(key.subject))
    }

    fn partitions(&self) -> impl Iterator<Item = (&Table, u8)> {
        self.tables.iter().flat_map(|table| (0..table.partitions).map(move |one| (table, one)))
    }

    /// Returns whether all holders have equal roots.
    pub(super) fn is_converged(&self) -> bool {
        self.partitions().all(|(table, partition)| {
            let holders = self.layout.holders(table, partition);
            let root = |id: &MemberId| self.store(*id).root(table.id, partition, 0);
            holders.iter().all(|holder| root(holder) == root(&holders[0]))
        })
    }

    /// Returns whether only holders have rows, and nothing is under way.
    pub(super) fn is_at_rest(&self) -> bool {
        let members = || self.layout.members.keys().copied();
        let is_done = |status: Status| {
            let mut tables = status.tables.iter();
            status.transfers.is_empty()
                && tables.all(|table| table.unfilled == 0 && table.moved_bytes.is_none())
        };
        self.is_converged()
            && self.partitions().all(|(table, partition)| {
                let holders = self.layout.holders(table, partition);
                let is_empty = |id| self.store(id).root(table.id, partition, 0).rows == 0;
                members().all(|id| holders.contains(&id) || is_empty(id))
            })
            && members()
                .all(|id| *self.store(id).layout() == self.layout && is_done(self.status(id)))
    }

    /// Runs until `is_reached`, for at most `secs` simulated seconds.
    #[track_caller]
    pub(super) fn reach(&mut self, secs: u64, is_reached: impl Fn(&Self) -> bool) {
        for _ in 0..secs {
            self.run(1);
            if is_reached(self) {
                return;
            }
        }
        panic!("not reached in {secs} s");
    }

    #[track_caller]
    pub(super) fn rest(&mut self) {
        self.reach(120, Self::is_at_rest);
    }
}
