//! Members under random faults, in phases. After each phase the faults end, and the holders must
//! have equal roots within 60 s, and be alone with their rows within 120 s.
//!
//! In some phases one member is the *victim*: it may lose its file or a bit of it, run out of
//! room, keep tables in RAM, or be thrown out. The factor is then at least 2, and what only the
//! victim has confirmed may be lost.
//!
//! `TERN_SEEDS=FIRST..END` runs other seeds than the usual ones.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::cluster::Cluster;
use super::oracle::{Floor, Oracle};
use super::{COUNTS, FRAMES, NOTES, START, all_of, key, note};
use crate::{
    CallId, CopyKind, Counts, Key, Layout, MemberId, Row, Stamp, Subject, Table, WriteError,
};

const TABLES: [Table; 3] = [NOTES, FRAMES, COUNTS];
const MEMBERS_MAX: usize = 6;
/// Seeds that have found a bug. In 4093 a member is killed while a table moves to its file.
const PINNED_SEEDS: [u64; 1] = [4093];

/// What one member has been given, beside notes.
#[derive(Default)]
struct Source {
    /// Like a log, these can be read again from the member's bookmark.
    frames: Vec<Key>,
    /// What its running incarnation has counted in this phase.
    counted: (u64, i64),
    /// The highest count of a confirmed write that it must know of.
    clock: u64,
}

struct Swarm {
    cluster: Cluster,
    notes: Oracle,
    victim: Option<MemberId>,
    /// Whether its file has a turned bit, or has given up rows for room.
    is_victim_spoilt: bool,
    sources: BTreeMap<MemberId, Source>,
    writes: BTreeMap<CallId, (Key, BTreeSet<MemberId>)>,
    /// What was confirmed, and what was at rest, when each read began.
    reads: BTreeMap<CallId, (Floor, Floor)>,
    /// The frames that must be found, and those that may be.
    frames: (BTreeSet<Key>, BTreeSet<Key>),
    /// The sum at the last rest, and what was counted since.
    counted: (i64, i64),
    /// Which kinds of step this seed leaves out.
    skipped: u64,
}

fn has_two_copies(layout: &Layout) -> bool {
    TABLES.iter().all(|table| layout.holders(table, 0).len() >= 2)
}

impl Swarm {
    fn new(seed: u64) -> Self {
        let mut cluster = Cluster::new(seed, 2 + seed % 4, 2, &TABLES);
        let skipped = cluster.rng.word() & cluster.rng.word();
        Self {
            cluster,
            notes: Oracle::default(),
            victim: None,
            is_victim_spoilt: false,
            sources: BTreeMap::new(),
            writes: BTreeMap::new(),
            reads: BTreeMap::new(),
            frames: Default::default(),
            counted: (0, 0),
            skipped,
        }
    }

    fn members(&self) -> Vec<MemberId> {
        self.cluster.layout.members.keys().copied().collect()
    }

    fn phase(&mut self) {
        let members = self.members();
        let may_lose = has_two_copies(&self.cluster.layout) && self.cluster.rng.percent(60);
        self.victim = may_lose.then(|| self.cluster.rng.pick(&members));
        self.cluster.trouble = self.cluster.rng.pick(&[0, 3, 25]);
        let pace = self.cluster.rng.pick(&[30, 500, 2_500]);
        for _ in 0..60 {
            let members = self.members();
            let id = self.cluster.rng.pick(&members);
            let since = self.cluster.layout.members[&id].since;
            let store = self.cluster.nodes[&id].store.as_ref();
            if self.cluster.rng.percent(25) {
                self.fault(id);
            } else if store.is_some_and(|store| store.layout().epoch >= since) {
                self.call(id);
            }
            let pause = self.cluster.rng.below(pace);
            self.cluster.run_millis(pause);
            self.collect();
        }
        // Long enough for tombstones to go, if they wrongly could.
        if self.cluster.rng.percent(25) {
            self.cluster.trouble = self.cluster.trouble.min(3);
            self.cluster.run(90);
        }
        self.recover();
        self.audit();
    }

    fn call(&mut self, id: MemberId) {
        let (call, cluster) = (self.cluster.next_serial(), &mut self.cluster);
        match cluster.rng.below(10) {
            0..4 => self.write(id, call),
            4..7 => {
                if cluster.with(id, |store, now| store.read(now, call, all_of(&NOTES))).is_ok() {
                    let floors = (self.notes.confirmed.clone(), self.notes.at_rest.clone());
                    self.reads.insert(call, floors);
                }
            }
            7..9 => {
                for _ in 0..cluster.rng.below(8) {
                    let age = cluster.rng.pick(&[0, 0, 0, 40, 600]);
                    let age = u32::try_from(cluster.rng.below(age + 1)).unwrap();
                    let frame = key(cluster.time() - age, cluster.next_serial());
                    self.sources.entry(id).or_default().frames.push(frame);
                    self.frames.1.insert(frame);
                    self.frames.0.extend((self.victim != Some(id)).then_some(frame));
                }
                self.replay(id);
            }
            _ => {
                let (cell, one) = ((COUNTS.id, START, Subject(1, 1)), Counts::from_iter([(0, 1)]));
                if cluster.with(id, |store, now| store.count(now, cell, &one)).is_err() {
                    return assert_eq!(self.victim, Some(id));
                }
                let counted = &mut self.sources.entry(id).or_default().counted;
                let incarnation = cluster.nodes[&id].incarnation;
                *counted = (incarnation, if counted.0 == incarnation { counted.1 + 1 } else { 1 });
                self.counted.1 += 1;
            }
        }
    }

    fn write(&mut self, id: MemberId, call: CallId) {
        let at = note(self.cluster.rng.below(12));
        let value = Bytes::from(call.to_le_bytes().repeat(self.cluster.rng.pick(&[1, 1, 200])));
        let value = self.cluster.rng.percent(70).then_some(value);
        let stamp = self.cluster.with(id, |store, now| store.write(now, call, at, value.clone()));
        let stamp: Stamp = stamp.unwrap();
        assert!(stamp.count > self.sources.entry(id).or_default().clock, "the clock has gone back");
        self.cluster.clock_floor = self.cluster.clock_floor.max(stamp.count);
        self.notes.issue(Row { key: at.1, stamp, value });
        let asked = self.cluster.store(id).layout().members.keys().copied().collect();
        self.writes.insert(call, (at.1, asked));
    }

    fn replay(&mut self, id: MemberId) {
        let frames = &self.sources.entry(id).or_default().frames;
        self.cluster.with(id, |store, now| {
            for frame in &frames[usize::try_from(store.bookmark()).unwrap()..] {
                let value = vec![1; if frame.subject.0.is_multiple_of(3) { 1_500 } else { 8 }];
                let result = store.put(now, (FRAMES.id, *frame), 1, value.into());
                assert!(matches!(result, Ok(()) | Err(WriteError::Expired)), "{result:?}");
            }
            store.set_bookmark(now, frames.len() as u64);
        });
    }

    fn collect(&mut self) {
        for (call, result) in core::mem::take(&mut self.cluster.written) {
            let (key, asked) = self.writes.remove(&call).unwrap();
            let Ok(receipt) = result else { continue };
            if receipt.copies.iter().any(|id| Some(*id) != self.victim) {
                self.notes.confirm(key, receipt.stamp);
            }
            for id in asked.difference(&receipt.missing) {
                let source = self.sources.entry(*id).or_default();
                source.clock = source.clock.max(receipt.stamp.count);
            }
        }
        for (call, result) in core::mem::take(&mut self.cluster.answers) {
            let (confirmed, at_rest) = self.reads.remove(&call).unwrap();
            match result {
                Ok(answer) if answer.is_incomplete => self.notes.check(&answer.rows, &Floor::new()),
                Ok(answer) if answer.may_be_outdated() => self.notes.check(&answer.rows, &at_rest),
                Ok(answer) => self.notes.check(&answer.rows, &confirmed),
                Err(_) => assert!(self.victim.is_some()),
            }
        }
    }

    fn fault(&mut self, id: MemberId) {
        let (members, cluster) = (self.members(), &mut self.cluster);
        let (kind, other) = (cluster.rng.below(20), cluster.rng.pick(&members));
        let is_running = cluster.nodes[&id].store.is_some();
        match kind {
            _ if !is_running => cluster.start(id),
            _ if self.skipped >> kind & 1 == 1 => {}
            0 => cluster.kill(id),
            1 => cluster.cut_power(id),
            2 | 3 => {
                cluster.cut_power(id);
                cluster.start(id);
            }
            4 => cluster.isolate(id),
            5 => drop(cluster.cuts.insert((id, other))),
            6 | 7 => cluster.heal(),
            8 => cluster.node(id).skew_secs = cluster.rng.pick(&[-3_600, 0, 3_600]),
            9..13 => self.harm_victim(),
            _ => self.change_layout(id, kind),
        }
    }

    fn harm_victim(&mut self) {
        let (members, cluster) = (self.members(), &mut self.cluster);
        let Some(victim) = self.victim.filter(|victim| members.contains(victim)) else { return };
        let disk = cluster.nodes[&victim].disk.clone();
        match cluster.rng.below(7) {
            0 | 2 => cluster.lose_file(victim),
            3 => {
                let image = &mut *disk.image();
                image.capacity = image.capacity.xor(Some(0));
                self.is_victim_spoilt = true;
            }
            4 => {
                let mut entries = disk.entries();
                if !entries.is_empty() && disk.image().capacity.is_none() {
                    disk.rot(entries.swap_remove(cluster.rng.index(entries.len())));
                    self.is_victim_spoilt = true;
                }
            }
            1 => {
                let table = cluster.rng.pick(&TABLES).id;
                cluster.change(|layout| {
                    layout.members.get_mut(&victim).unwrap().copies.insert(table, CopyKind::Ram);
                });
            }
            _ => cluster.change(|layout| drop(layout.members.remove(&victim))),
        }
    }

    fn change_layout(&mut self, id: MemberId, kind: u64) {
        let cluster = &mut self.cluster;
        let mut layout = cluster.layout.clone();
        let (count, own) = (layout.members.len(), layout.members.get_mut(&id).unwrap());
        match kind {
            13 | 14 if count < MEMBERS_MAX => {
                let new = cluster.nodes.keys().max().unwrap() + 1;
                let mut gone = cluster.nodes.keys().filter(|id| !layout.members.contains_key(id));
                let returning = gone.find(|id| Some(**id) != self.victim).copied();
                return cluster.admit(returning.unwrap_or(new));
            }
            15 => own.is_drained = !own.is_drained,
            16 | 17 => layout.factor = cluster.rng.pick(&[1, 2, 2, 3]),
            _ => {
                let kind = cluster.rng.pick(&[CopyKind::Disc, CopyKind::DiscOnly, CopyKind::None]);
                own.copies.insert(cluster.rng.pick(&TABLES).id, kind);
            }
        }
        // Each partition keeps a holder, also if the victim is thrown out.
        let has_holder = TABLES.iter().all(|table| !layout.holders(table, 0).is_empty());
        if has_holder && (self.victim.is_none() || has_two_copies(&layout)) {
            cluster.change(|next| *next = Layout { epoch: next.epoch, ..layout });
        }
    }

    fn recover(&mut self) {
        self.cluster.trouble = 0;
        if let Some(victim) = self.victim.filter(|_| core::mem::take(&mut self.is_victim_spoilt)) {
            self.cluster.lose_file(victim);
        }
        self.cluster.change(|layout| {
            let members = layout.members.values_mut();
            members.for_each(|member| member.copies.retain(|_, kind| *kind != CopyKind::Ram));
        });
        for id in self.members() {
            if self.cluster.nodes[&id].store.is_none() {
                self.cluster.start(id);
            }
            self.replay(id);
        }
        self.cluster.heal();
        self.cluster.run(10);
        self.cluster.reach(50, Cluster::is_converged);
        self.cluster.reach(60, Cluster::is_at_rest);
        self.collect();
        // The drained members have nothing left, and leave.
        if self.cluster.layout.members.values().any(|member| member.is_drained) {
            self.cluster.change(|layout| layout.members.retain(|_, member| !member.is_drained));
            self.cluster.rest();
        }
    }

    /// Reads the rows that the members store, and not their digests.
    fn stored(&mut self, table: &Table) -> Vec<Row> {
        let mut all = Vec::new();
        for partition in 0..table.partitions {
            let holders = self.cluster.layout.holders(table, partition);
            let rows = self.cluster.own_rows(holders[0], table, partition);
            for id in self.members() {
                let expected = if holders.contains(&id) { &rows[..] } else { &[] };
                assert!(self.cluster.own_rows(id, table, partition) == expected, "rows of {id}");
                assert_eq!(
                    self.cluster.store(id).root(table.id, partition, 0).rows,
                    expected.len() as u64
                );
            }
            all.extend(rows);
        }
        all
    }

    fn audit(&mut self) {
        let notes = self.stored(&NOTES);
        self.notes.rest(&notes);
        let frames: BTreeSet<_> = self.stored(&FRAMES).iter().map(|row| row.key).collect();
        assert!(frames.is_superset(&self.frames.0), "frames are lost");
        assert!(frames.is_subset(&self.frames.1), "nobody has written these frames");
        self.frames.0 = frames;
        let sum: i64 =
            Counts::sum(&self.stored(&COUNTS)).unwrap().values().map(|one| one.get(0)).sum();
        let mut sure = self.counted.0;
        for (id, source) in &mut self.sources {
            let (incarnation, counted) = core::mem::take(&mut source.counted);
            let is_safe =
                self.victim != Some(*id) && self.cluster.nodes[id].incarnation == incarnation;
            sure += if is_safe { counted } else { 0 };
        }
        assert!((sure..=self.counted.1).contains(&sum), "{sum}, not {sure} to {}", self.counted.1);
        self.counted.0 = sum;
    }
}

/// Names the seed if its run fails.
struct Seed(u64);

impl Drop for Seed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("again with TERN_SEEDS={}..{}", self.0, self.0 + 1);
        }
    }
}

#[test]
fn the_last_write_wins_and_copies_converge_under_random_faults() {
    let asked = std::env::var("TERN_SEEDS").ok();
    let seeds = asked.as_deref().unwrap_or("0..12");
    let (first, end) = seeds.split_once("..").expect("TERN_SEEDS is FIRST..END");
    let pinned = PINNED_SEEDS.into_iter().filter(|_| asked.is_none());
    for seed in (first.parse().unwrap()..end.parse().unwrap()).chain(pinned).map(Seed) {
        let mut swarm = Swarm::new(seed.0);
        (0..4).for_each(|_| swarm.phase());
        // If a pull overtakes the order to forget a tombstone, it stays for another minute.
        let are_gone = (0..3).any(|_| {
            swarm.cluster.run(80);
            swarm.cluster.rest();
            swarm.audit();
            swarm.stored(&NOTES).iter().all(|row| row.value.is_some())
        });
        assert!(are_gone, "tombstones stay");
    }
}
