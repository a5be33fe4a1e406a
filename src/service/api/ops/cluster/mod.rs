//! The cluster and its nodes: status, membership, upgrades and backups.

pub(super) mod backup;
pub(super) mod db;
mod elias_answers;
pub(super) mod eliasdb;
pub(super) mod members;
pub(super) mod membership;
pub(super) mod node;
pub(super) mod servers;
pub(super) mod status;
pub(super) mod upgrade;
