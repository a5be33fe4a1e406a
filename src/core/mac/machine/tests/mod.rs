//! Tests the MAC state machine through its public methods. Each test feeds uplinks to the state
//! machine, and checks the resulting downlinks and Raft proposals. The [`world`] module provides a
//! mock Raft log, which updates device sessions with the same functions that production code uses.

mod backlogs;
mod band;
mod cases;
mod chaos;
mod decoding;
mod dedup;
mod downlinks;
mod durability;
mod duty_cycle;
mod entrance;
mod foreign_gateways;
mod forward;
mod joins;
mod mesh;
mod mic_1_1;
mod missing_metadata;
mod no_quorum;
mod outside_joins;
mod restarts;
mod second_window;
mod slow_gateways;
mod traces;
mod uplinks;
mod world;
