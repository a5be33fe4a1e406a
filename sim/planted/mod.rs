//! Tests that each planted bug changes the behaviour of a node. A planted bug is a deliberate
//! defect, used to verify that the simulator's checkers detect it. Each test performs the same few
//! steps on a correct node and on a node with a planted bug, and compares the results.
//!
//! The command `cargo sim sabotage` tests whether the checkers detect the planted bugs. The tests
//! in this folder only check that each planted bug has an effect. They need no full simulation, so
//! they run in a few milliseconds. Some planted bugs need no test here, because their effect is
//! obvious in any simulation.

mod bench;
mod clients;
mod disk;
mod downlinks;
mod frames;
mod secrets;
mod tasks;

use planted_bugs::Bug;

/// Runs the closure `look` twice: first normally, then with the deliberate defect `bug` enabled.
/// Returns both results.
fn both<T>(bug: Bug, look: impl Fn() -> T) -> (T, T) {
    let healthy = look();
    let _planted = planted_bugs::plant(bug);
    (healthy, look())
}
