//! A replicated store that takes reads and writes on any member, with or without a majority.
//!
//! A [`Table`] is divided into partitions by the [`Subject`] of its rows, and rendezvous hashing
//! gives each partition its *holders* ([`Layout`]). Of two rows with one [`Key`], the one with the
//! higher [`Stamp`] wins. A member stores whatever it writes, holder or not. Holders pull what they
//! lack from whoever has it, and a member drops a row only when all holders have it on disk.
//!
//! [`EventualStore`] is one member. It reads no clock and draws no random number, and reaches its
//! file through [`Storage`]. Because those calls block, it does not belong on a node's loop.
//!
//! * `write`, `counter`, `read`: what callers ask for.
//! * `summary`, `pull`, `hints`: how copies become level.
//! * `housekeeping`: what is removed, and when that is safe.
//! * `local`: this member's rows, in pages under a hash tree, and their salvage after damage.
//!
//! Sources: DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store" (2007); Lamport,
//! "Time, Clocks, and the Ordering of Events in a Distributed System" (1978).

mod counter;
mod hints;
mod housekeeping;
mod layout;
mod local;
mod machine;
mod message;
mod page;
mod pull;
mod read;
mod row;
mod status;
mod storage;
mod summary;
mod table;
#[cfg(test)]
mod tests;
pub mod varint;
mod write;

pub use counter::Counts;
pub use layout::{CopyKind, FactorError, Layout, Member, Shortage};
pub use local::{Change, ReadFirst, Salvage};
pub use machine::{Config, Effect, EventualStore, KeepAll, Rules};
pub use message::{MESSAGE_BYTES_MAX, MessageError};
pub use page::VALUE_BYTES_MAX;
pub use read::{Answer, FILTER_BYTES_MAX, Query, READ_ROWS_MAX, ReadError};
pub use row::{Digest, Key, Row, Span, Stamp, Subject};
pub use status::{Stats, Status, TableStatus, Transfer};
pub use storage::{Entry, MemoryStorage, Storage, StorageError, Update};
pub use table::{Table, TableId};
pub use write::{Receipt, WriteError};

/// The raft id of a member. It is never used again.
pub type MemberId = u64;
/// The caller's number for a read or a write. It comes back in the [`Effect`] with the result.
pub type CallId = u64;
