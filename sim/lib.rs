//! The simulator runs complete Tern nodes on simulated machines in a simulated network. The same
//! seed always produces the same simulation, with the same failures.
//!
//! * The crate `environment` simulates the network, disks, clocks and random number generators.
//! * The crate `scenario` reads scenario files. The module [`plan`] uses the seed to choose the
//!   faults of a simulation. The module [`partition`] computes which network links a partition
//!   cuts.
//! * The module [`oracle`] defines the events (`Fact` values) that the simulator records. The
//!   module [`invariants`] checks the recorded events against the server's guarantees. The module
//!   [`marks`] counts how often a simulation reaches hard-to-trigger situations, and
//!   [`measures`] what its faults cost.
//! * The module [`linearizability`] checks that the API's responses are linearizable.
//! * The module [`world`] runs one simulation with nodes, gateways, devices, clients, an operator
//!   and faults.
//! * The module [`picture`] draws a simulation as an HTML page.
//! * The module [`cli`] contains the command `cargo sim`. `cargo sim` runs simulations and can
//!   compare two runs of the same seed. It also tests the checkers by planting bugs in the nodes.
//!
//! To get started, run `cargo sim scenarios/first_light.toml --seed 7`.

#[cfg(not(madsim))]
compile_error!(
    "the simulator was built without `--cfg madsim` and would run in real time. \
     An exported RUSTFLAGS replaces the flags of .cargo/config.toml: unset it, or add \
     `--cfg madsim` to it"
);

pub mod cli;
#[cfg(madsim)]
mod handle;
#[cfg(madsim)]
pub mod invariants;
#[cfg(madsim)]
pub mod linearizability;
#[cfg(madsim)]
pub mod marks;
#[cfg(madsim)]
pub mod measures;
#[cfg(madsim)]
pub mod oracle;
#[cfg(madsim)]
pub mod partition;
#[cfg(madsim)]
pub mod picture;
#[cfg(madsim)]
pub mod plan;
#[cfg(madsim)]
#[cfg(test)]
mod planted;
#[cfg(madsim)]
pub mod trace;
#[cfg(madsim)]
pub mod world;

#[cfg(madsim)]
pub use environment::{clocks, disk, net, node_world, rng, runtime};
