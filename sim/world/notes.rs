//! Simulates operators who use the history: they write, delete and read notes on random nodes, also
//! while the cluster is split, and change the replication factor and the kinds of copy.

use std::ops::Range;
use std::time::Duration;

use api::ops::{self, NoteSubject};
use api::wire::{CopyType, Coverage};
use api::{ApiError, Outcome};

use super::World;
use super::machine::Machine;
use super::operator::Operator;
use super::record::Record;
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::oracle::{Fact, HistoryFact, NoteAck, NoteRead, Trust};
use crate::rng::Rng;
use crate::runtime::sleep_virtual;
use crate::sometimes;

/// How many devices get notes. With few of them, writes meet.
const DEVICES: usize = 4;
/// The share of calls that write, and the share of writes that delete.
const WRITES: f64 = 0.5;
const DELETES: f64 = 0.3;
/// The tables whose kind of copy is changed.
const TABLES: [&str; 4] = ["notes", "frames", "gateway_*", "*"];
const KINDS: [Option<CopyType>; 5] = [
    Some(CopyType::Ram),
    Some(CopyType::Disc),
    Some(CopyType::DiscOnly),
    Some(CopyType::None),
    None,
];
const FACTORS: [u8; 4] = [1, 2, 2, 3];

/// One operator.
struct Clerk {
    name: String,
    rng: Rng,
    machines: Vec<Machine>,
    subjects: Vec<NoteSubject>,
    record: Record,
}

impl World {
    /// Returns the devices and the gateway that get notes.
    pub(super) fn note_subjects(&self) -> Vec<NoteSubject> {
        let devices = self.devices.iter().take(DEVICES);
        let devices = devices.map(|(_, eui, _)| NoteSubject::Device(eui.to_string()));
        devices.chain([NoteSubject::Gateway(self.gateways[0].1.to_string())]).collect()
    }

    /// Starts the operators, who begin no call after the time `end`.
    pub(super) fn start_history_operators(&self, end: Duration) {
        let history = &self.scenario.history;
        if !history.enabled {
            return;
        }
        let clerk = |name: String| Clerk {
            rng: self.seed.stream(&name),
            name,
            machines: self.machines.clone(),
            subjects: self.note_subjects(),
            record: self.record.clone(),
        };
        let until = |range: &Range<Duration>| self.seed.stream("writes until").between(range);
        let writes_end =
            history.writes_until.as_ref().map_or(end, |at| virtual_now() + until(&at.0));
        for number in 1..=history.operators {
            let pause = history.every.0.clone();
            madsim::task::spawn(clerk(format!("notes{number}")).use_notes(pause, writes_end, end));
        }
        if let Some(pause) = &history.change_every {
            madsim::task::spawn(clerk("copies".to_owned()).change_copies(pause.0.clone(), end));
        }
    }
}

impl Clerk {
    fn any_machine(&mut self) -> Machine {
        self.machines[self.rng.index(self.machines.len())].clone()
    }

    async fn use_notes(mut self, pause: Range<Duration>, writes_end: Duration, end: Duration) {
        for round in 1.. {
            sleep_virtual(self.rng.between(&pause)).await;
            if virtual_now() >= end {
                return;
            }
            let subject = self.subjects[self.rng.index(self.subjects.len())].clone();
            let machine = self.any_machine();
            let (writes, deletes) = (self.rng.chance(WRITES), self.rng.chance(DELETES));
            if writes && virtual_now() < writes_end {
                let text = (!deletes).then(|| format!("{}.{round}", self.name));
                self.write(&machine, subject, text).await;
            } else {
                read_note(&machine, subject, &self.record).await;
            }
        }
    }

    async fn write(&self, machine: &Machine, subject: NoteSubject, text: Option<String>) {
        let operation = match text.clone() {
            Some(text) => ops::SetNote(subject, text).into(),
            None => ops::DeleteNote(subject).into(),
        };
        let since = virtual_now();
        match (at(machine, &self.record).try_call(operation).await, text) {
            (Ok(Outcome::Note(details)), Some(text)) => {
                let ack = NoteAck { text, since, is_apart: details.coverage.may_be_outdated };
                self.record.observe(Fact::History(HistoryFact::Acknowledged(ack)))
            }
            (Ok(_), _) => {}
            (Err(error), _) => note_error(machine, &error, &self.record),
        }
    }

    async fn change_copies(mut self, pause: Range<Duration>, end: Duration) {
        loop {
            sleep_virtual(self.rng.between(&pause)).await;
            if virtual_now() >= end {
                return;
            }
            let (operation, mark) = if self.rng.chance(0.4) {
                let factor = FACTORS[self.rng.index(FACTORS.len())];
                (ops::SetReplicationFactor(factor).into(), Mark::FactorChanged)
            } else {
                let table = TABLES[self.rng.index(TABLES.len())].to_owned();
                let kind = KINDS[self.rng.index(KINDS.len())];
                let member = self.any_machine().member_name();
                (ops::SetCopy { table, member, kind }.into(), Mark::CopyChanged)
            };
            let reply = at(&self.any_machine(), &self.record).call(operation).await;
            self.record.note("oper", &format!("{}: {:?}", mark.name(), reply.as_ref().map(drop)));
            sometimes!(self.record, mark, reply.is_ok());
        }
    }
}

fn at(machine: &Machine, record: &Record) -> Operator {
    Operator::new(std::slice::from_ref(machine), record)
}

/// Notes a call that has failed. Notes need no majority, so the lack of one is no excuse.
fn note_error(machine: &Machine, error: &ApiError, record: &Record) {
    let text = format!("{} refuses a call on a note: {error}", machine.name());
    if matches!(error, ApiError::Unavailable(api::Unavailable::NoQuorum)) {
        record.violate("S18", text);
    } else {
        record.note("oper", &text);
    }
}

/// Returns what an answer says about itself.
pub(super) const fn trust_of(coverage: &Coverage) -> Trust {
    match (coverage.incomplete, coverage.may_be_outdated) {
        (true, _) => Trust::Incomplete,
        (false, true) => Trust::MayBeOutdated,
        (false, false) => Trust::Whole,
    }
}

/// Reads a note on a node, and tells the checkers. Returns what the answer says about itself.
pub(super) async fn read_note(
    machine: &Machine,
    subject: NoteSubject,
    record: &Record,
) -> Option<Trust> {
    let (NoteSubject::Device(object) | NoteSubject::Gateway(object)) = subject.clone();
    let since = virtual_now();
    let reply = at(machine, record).try_call(ops::GetNote(subject).into()).await;
    let reply = reply.inspect_err(|error| note_error(machine, error, record));
    let Ok(Outcome::Note(details)) = reply else { return None };
    let (text, trust) = (details.note.map(|note| note.text), trust_of(&details.coverage));
    sometimes!(record, Mark::NoteOutdated, trust == Trust::MayBeOutdated);
    sometimes!(record, Mark::NoteIncomplete, trust == Trust::Incomplete);
    let conflicts: Vec<_> = details.conflicts.into_iter().map(|note| note.text).collect();
    sometimes!(record, Mark::NoteConflict, !conflicts.is_empty());
    let read = NoteRead { node: machine.name().to_owned(), object, since, text, conflicts, trust };
    record.fact("oper", &format!("{read:?}"), Fact::History(HistoryFact::NoteRead(read)));
    Some(trust)
}
