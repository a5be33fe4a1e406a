//! Observes a recovered cluster that serves the devices beside the cluster under test.
//!
//! Its Raft log is another one, so the checkers of the log hear nothing of it. They learn what it
//! accepts, reserves and buffers, because its promises to devices must hold after it has returned.

use std::time::Duration;

use bytes::Bytes;
use host::raft::{Content, Entry};
use host::storage::Op;
use store::{Reply, RequestId, State};

use super::applied::{ApplyRecorder, written_frame};
use crate::node_world::{ApplyObserver, WriteObserver};
use crate::oracle::{Acceptance, Fact, FrameStep};
use crate::world::record::Record;

/// Added to the recovered cluster's log indexes, to keep them apart from those of the other log.
const INDEXES_FROM: u64 = 1 << 32;

/// Watches the state machine and the storage of the recovered node.
#[derive(Debug)]
pub(crate) struct RecoveryObserver {
    node: String,
    record: Record,
    recorder: ApplyRecorder,
}

impl RecoveryObserver {
    pub(crate) fn new(node: &str, record: &Record) -> Self {
        Self {
            node: node.to_owned(),
            record: record.clone(),
            recorder: ApplyRecorder::new(node, record),
        }
    }
}

impl ApplyObserver for RecoveryObserver {
    fn applied(&self, entry: &Entry, replies: &[(RequestId, Reply)], state: &State) {
        let Content::Command(bytes) = &entry.content else { return };
        let Ok(decoded) = store::decode_entry(bytes) else { return };
        for (proposal, (_, reply)) in decoded.proposals.iter().zip(replies) {
            let command = &proposal.command;
            self.recorder.report_accepted(command, reply, state);
            self.recorder.report_ranges(INDEXES_FROM + entry.index, command, reply, state);
            self.record.logs(|all| all.commit_recovered(command, reply, state));
        }
    }

    fn restored(&self, state: &State) {
        self.record.note_cluster(state);
        // A recovery also applies the uncommitted end of the node's log.
        let log = self.record.logs(|all| all.of(&self.node));
        for reading in log.replay(u64::MAX).unwrap_or_default().permits.uplinks.values() {
            let session = state.device(reading.device).and_then(|one| one.sessions.current());
            if session.is_some_and(|session| session.uplink.last == Some(reading.f_cnt)) {
                let (uplink, proposer) = (reading.into(), 0);
                let (late, is_behind, has_ended) = (false, false, false);
                let decision = Acceptance { uplink, proposer, late, is_behind, has_ended };
                let (node, step) = (self.node.clone(), FrameStep::Accepted(decision));
                self.record.observe(Fact::Frame { node, step });
            }
        }
    }
}

impl WriteObserver for RecoveryObserver {
    fn logged(&self, _: u64, _: &Bytes) {}

    fn snapshot(&self) {}

    fn writes(&self, op: &Op) {
        written_frame(&self.node, &self.record, op);
    }

    fn refused(&self, _: &Op) {}

    fn waits(&self, _: Duration) {}
}
