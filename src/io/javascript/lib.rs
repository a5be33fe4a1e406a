//! Runs the scripts of payload codecs with QuickJS.
//!
//! Some built-in functions escape the engine's count of instructions, so a script runs in a child
//! process that can be killed. [`Pool`] is the parent's side, and [`serve`] the child's.

mod engine;
mod pool;
mod process;
#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
mod seccomp;
mod suspensions;
mod worker;

pub use pool::Pool;
pub use worker::{WORKER_ARGUMENT, serve};
