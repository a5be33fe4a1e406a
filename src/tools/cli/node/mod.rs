//! The commands that install, run, diagnose and measure a node.

pub(crate) mod bench;
pub(crate) mod doctor;
pub(crate) mod install;
pub(crate) mod names;
pub(crate) mod serve;
pub(crate) mod signals;
