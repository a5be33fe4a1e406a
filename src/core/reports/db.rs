//! The API's data types for tables and their copies. They are not part of ChirpStack's API.
//!
//! Members send [`HistoryReport`] to each other as JSON. A new field therefore needs a default, and
//! a released field keeps its name.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where a member keeps a table.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum CopyType {
    /// In memory alone. After a restart the member copies the table from the others.
    Ram,
    /// On disk and in memory.
    Disc,
    /// On disk alone.
    DiscOnly,
    /// Nowhere: the member asks the others.
    #[default]
    None,
}

/// The tables of the cluster and their copies, as collected by the responding node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DbInfo {
    /// Name of the node that handled the request.
    pub name: String,
    /// Raft id of the node that handled the request.
    pub node_id: u64,
    /// Whether the responding node is currently in contact with a majority of the voters.
    pub quorum: bool,
    /// The Raft term of the responding node.
    pub term: u64,
    /// Index of the last log entry that the responding node has applied.
    pub applied_index: u64,
    /// On how many members each row of the history lies; 0 while the cluster keeps no history.
    pub replication_factor: u32,
    /// A number that rises with each change of members, factor or copies.
    pub epoch: u64,
    /// Why rows have fewer copies than they should, or why there is no history.
    pub warnings: Vec<String>,
    /// All members, sorted by raft id.
    pub members: Vec<DbMember>,
    /// `schema`, the other replicated tables, and then the tables of the history.
    pub tables: Vec<DbTable>,
}

/// One member in [`DbInfo`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DbMember {
    /// Name of the member.
    pub name: String,
    /// Raft id of the member.
    pub node_id: u64,
    /// Whether the responding node is in contact with the member.
    pub running: bool,
    /// Whether the member votes.
    pub votes: bool,
    /// Why the member has sent no report; empty if it has sent one.
    pub error: String,
    /// Version of Tern that the member runs; empty without a report.
    pub version: String,
    /// The member's data folder; empty if it is not known.
    pub directory: String,
    /// The member's part of the history; null without a report, or if it keeps no history.
    pub history: Option<HistoryReport>,
}

/// One table in [`DbInfo`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DbTable {
    /// Name of the table.
    pub name: String,
    /// Whether the table passes the log, so that each member has all of it. Such a table lies
    /// where `schema` does. The others are the tables of the history.
    pub replicated: bool,
    /// One item for each member, in the order of `members`.
    pub copies: Vec<DbCopy>,
}

/// One member's copy of one table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DbCopy {
    /// Name of the member.
    pub member: String,
    /// Raft id of the member.
    pub node_id: u64,
    /// The kind of copy that the member has or is getting.
    pub kind: CopyType,
    /// The kinds that this table can have on this member. A change can still be refused.
    pub choices: Vec<CopyType>,
    /// Rows on the member, or null if it has not told. Of a replicated table, the number that the
    /// responding node has.
    pub rows: Option<u64>,
    /// Size of these rows; null for a replicated table, or if the member has not told.
    pub bytes: Option<u64>,
    /// What is still to be done until the copy is of its kind and whole; empty if nothing is.
    pub progress: String,
}

/// What a member reports about its part of the history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HistoryReport {
    /// The replication factor that the member works with.
    pub replication_factor: u32,
    /// The last `epoch` of the cluster that the member has seen.
    pub epoch: u64,
    /// The member's Lamport clock.
    pub clock: u64,
    /// Whether the member has all that the members in its reach had at their last summaries.
    pub level: bool,
    /// Whether the member's last write found its disk full.
    pub disk_full: bool,
    /// Why the member has no file for its history, although it has a disk; otherwise empty.
    pub file_error: String,
    /// Why rows have fewer copies than they should, in EliasDB's words; empty if they have enough.
    pub shortage: String,
    /// Rows on the member, with tombstones.
    pub rows: u64,
    /// Size of these rows, without what the file adds.
    pub bytes: u64,
    /// What the member's periodic task has done since the start.
    pub housekeeping: Housekeeping,
    /// Rows of this member that their holders have not confirmed yet, by holder.
    pub transfers: Vec<HistoryTransfer>,
    /// The member's part of each table.
    pub tables: Vec<HistoryTable>,
}

/// What a member's periodic task has done since the member started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Housekeeping {
    /// Rounds so far; one begins every 5 s.
    pub rounds: u64,
    /// Milliseconds since the last round began; null before the first.
    pub last_round_age_ms: Option<u64>,
    /// Rows that the member has fetched from others.
    pub rows_fetched: u64,
    /// Rows that the member has given to holders that lacked them in a read.
    pub rows_repaired: u64,
    /// Rows that the member has dropped because their holders have them.
    pub rows_released: u64,
    /// Rows that the member has dropped for their age or for room.
    pub rows_expired: u64,
    /// Rows that the member has removed because their device or gateway is deleted.
    pub rows_erased: u64,
}

/// The rows of one member that wait for another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HistoryTransfer {
    /// Name of the member that is to get the rows.
    pub to: String,
    /// Raft id of that member.
    pub node_id: u64,
    /// The tables of the rows.
    pub tables: Vec<String>,
    /// The partitions with such rows. While frames arrive, there are always some.
    pub partitions: u64,
    /// Those of the partitions that the holder has not confirmed even once since `epoch` rose.
    pub unconfirmed: u64,
}

/// A member's part of one table of the history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HistoryTable {
    /// Name of the table.
    pub name: String,
    /// Rows on the member, with tombstones.
    pub rows: u64,
    /// Size of these rows.
    pub bytes: u64,
    /// How many bytes of the table the member can keep in memory.
    pub memory_bytes_max: u64,
    /// While the kind of copy changes: how many of `bytes` are moved; otherwise null.
    pub moved_bytes: Option<u64>,
    /// The partitions that the member holds.
    pub held: u64,
    /// Those of them of which it has no whole copy yet.
    pub unfilled: u64,
    /// The partitions that another holder has not confirmed even once since `epoch` rose.
    pub unconfirmed: u64,
}

/// A request to change the kind of a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["kind"]))]
pub struct CopyRequest {
    /// `ram`, `disc`, `disc_only` or `none`; Mnesia's `ram_copies`, `disc_copies`,
    /// `disc_only_copies` or `remote`; or `default` for the kind with which the table began.
    pub kind: String,
}

/// The result of a request to change the kind of a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CopyChange {
    /// Name of the member.
    pub member: String,
    /// Raft id of the member.
    pub node_id: u64,
    /// The tables that the request has named.
    pub tables: Vec<String>,
    /// The kind of copy that the first of them has or is getting.
    pub kind: CopyType,
    /// False if each of them had this kind already.
    pub changed: bool,
    /// What the change puts at risk, one sentence each.
    pub warnings: Vec<String>,
}

/// A request to change the replication factor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["factor"]))]
pub struct ReplicationRequest {
    /// On how many members each row of the history lies: from 1 to the number of members.
    pub factor: u8,
}
