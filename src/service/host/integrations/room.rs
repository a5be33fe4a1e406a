//! Tells the cluster when this node has no room for more spared events, and when it has again.
//!
//! The storage file reuses the room of deleted events, but does not give it back. So the limit is
//! what is spared when the disk gets full, and not what would make it less full.

use store::{Command, NodeId, State};

/// With less free space, the spared events stop growing. It leaves room for snapshots, for the
/// history and for frames that wait.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// Returns the command that is due, if one is.
///
/// * `free_bytes`: `None` if it is not known.
pub(super) fn limit(state: &State, node: NodeId, free_bytes: Option<u64>) -> Option<Command> {
    let (free, spared) = (free_bytes.unwrap_or(u64::MAX), state.spared_bytes());
    match state.limits_spared_bytes(node) {
        true => (free >= 2 * FREE_BYTES_MIN).then_some(Command::LimitSparedBytes(node, None)),
        false => (free < FREE_BYTES_MIN && spared > 0)
            .then_some(Command::LimitSparedBytes(node, Some(spared))),
    }
}
