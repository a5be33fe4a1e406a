//! Simulates the machines of a cluster, with their network, disks and clocks.
//!
//! * The module [`runtime`] runs the nodes' tasks and timers on madsim.
//! * The modules [`net`], [`disk`] and [`clocks`] simulate the hardware of the nodes.
//! * The module [`rng`] gives each simulated node, disk and link its own random generator, derived
//!   from the seed of the run.
//! * The module [`node_world`] implements the `World` trait, which gives a node access to the
//!   simulated hardware.

#[cfg(not(madsim))]
compile_error!("this crate needs `--cfg madsim`: unset RUSTFLAGS, or add the flag to it");

#[cfg(madsim)]
pub mod clocks;
#[cfg(madsim)]
pub mod disk;
#[cfg(madsim)]
pub mod net;
#[cfg(madsim)]
pub mod node_world;
#[cfg(madsim)]
pub mod rng;
#[cfg(madsim)]
pub mod runtime;
#[cfg(all(madsim, test))]
mod speed_tests;
