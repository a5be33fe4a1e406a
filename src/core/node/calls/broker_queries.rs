//! The operator's queries to the broker that wait for the brokers of other nodes.

use std::collections::BTreeMap;

use broker::{AdminResponse, QueryError};
use futures_channel::oneshot::{self, Receiver, Sender};

/// The broker's answer to an operator.
pub type BrokerAnswer = Result<AdminResponse, QueryError>;

/// The broker bounds the number of open queries, and answers each.
#[derive(Debug, Default)]
pub(crate) struct BrokerQueries {
    last_number: u64,
    callers: BTreeMap<u64, Sender<BrokerAnswer>>,
}

impl BrokerQueries {
    /// Returns the number under which the broker knows the query, and where its answer arrives.
    pub(crate) fn open(&mut self) -> (u64, Receiver<BrokerAnswer>) {
        let (caller, answer) = oneshot::channel();
        self.last_number += 1;
        self.callers.insert(self.last_number, caller);
        (self.last_number, answer)
    }

    pub(crate) fn answer(&mut self, number: u64, answer: BrokerAnswer) {
        if let Some(caller) = self.callers.remove(&number) {
            caller.send(answer).ok();
        }
    }
}
