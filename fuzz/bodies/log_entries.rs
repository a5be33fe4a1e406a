//! Applies any log entry that can be decoded, and checks what must hold for every command.
//!
//! The input is a list of entries, each behind a flag and its length in two bytes. If the flag is
//! even, the entry is only tried, and the next one meets the state before it. The corpus has a
//! command of each kind, which a test of `store` keeps so. `commands` knows fewer kinds, and
//! predicts their outcome.

use store::{Entry, Reply, SnapshotBuilder, State, decode_entry};

use super::commands::check::untouched;

/// Runs the fuzz target on one input.
pub fn run(mut bytes: &[u8]) {
    let mut state = State::new();
    while let Some(([flag, low, high], rest)) = bytes.split_first_chunk()
        && let Some((entry, rest)) = rest.split_at_checked(u16::from_le_bytes([*low, *high]).into())
    {
        bytes = rest;
        let Ok(entry) = decode_entry(entry) else { continue };
        // No node proposes a NaN, with which a state would not equal itself.
        if entry != entry.clone() {
            continue;
        }
        let after = applied(&state, &entry);
        if flag % 2 == 1 {
            state = after;
        } else {
            check_snapshot(&after);
        }
    }
    check_snapshot(&state);
}

fn applied(before: &State, entry: &Entry) -> State {
    let index = before.applied_index() + 1;
    let (mut after, mut idle) = (before.clone(), before.clone());
    let Ok(outcome) = after.apply(index, entry) else { return idle };
    if outcome.replies.iter().all(|(_, reply)| matches!(reply, Reply::Refused(_))) {
        idle.apply(index, &Entry { proposals: Vec::new(), ..*entry }).expect("an empty entry");
        untouched(&idle, &after);
    }
    after
}

fn check_snapshot(state: &State) {
    state.assert_consistent();
    let mut builder = SnapshotBuilder::new();
    for chunk in state.snapshot() {
        builder.feed(&chunk).expect("our own snapshot");
    }
    builder.finish().expect("a snapshot of the same state");
}
