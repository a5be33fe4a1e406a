//! The commands that install, run, diagnose, measure and reset a node.

pub(crate) mod bench;
pub(crate) mod doctor;
pub(crate) mod install;
pub(crate) mod names;
pub(crate) mod reset;
pub(crate) mod serve;
