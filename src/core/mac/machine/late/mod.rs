//! Frames that a gateway delivers late, and the time that each uplink gets.

pub(super) mod event_times;
pub(super) mod gateway_clocks;
pub(super) mod late_copies;
pub(super) mod overtaken;
